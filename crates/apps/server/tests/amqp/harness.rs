//! A client that sends single frames, and the methods that many tests need.

use std::time::Duration;

use bytes::Bytes;
use highwater_amqp_wire::{ContentHeader, Frame, FrameKind, Method, MethodId, Output, PROTOCOL_HEADER};
use highwater_net::{Port, Stream, Tls, Trust};
use highwater_routing::message::Message;
use highwater_routing::table::{Table, Value};
use highwater_server::Server;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;

pub(crate) use crate::kafka::harness::{Fixture, TIMEOUT};

pub(crate) const FRAME_MAX: u32 = 128 << 10;
pub(crate) const CLOSE_CHANNEL: Method = Method::ChannelClose { code: 200, text: String::new(), cause: MethodId(0, 0) };
pub(crate) const CLOSE: Method = Method::ConnectionClose { code: 200, text: String::new(), cause: MethodId(0, 0) };

pub(crate) struct Client {
    stream: Stream,
    /// The longest wait for the server to send something.
    patience: Duration,
    received: Vec<u8>,
    frame_max: u32,
    /// The channel on which methods are sent and expected, apart from those of the connection.
    pub(crate) channel: u16,
    pub(crate) heartbeats: usize,
}

impl Client {
    pub(crate) async fn connect(fixture: &Fixture, tls: &Tls) -> Self {
        Self::connect_to(&fixture.server, tls).await
    }

    pub(crate) async fn connect_to(server: &Server, tls: &Tls) -> Self {
        let address = server.address_of("amqp").unwrap().to_string();
        let connector = tls.connector(Port { name: "amqp", alpn: None, trust: Trust::Clients });
        Self::over(connector.connect(&address).await.unwrap(), TIMEOUT)
    }

    pub(crate) fn over(stream: Stream, patience: Duration) -> Self {
        Self { stream, patience, received: Vec::new(), frame_max: FRAME_MAX, channel: 1, heartbeats: 0 }
    }

    /// Connects and sends a login, but does not wait for the answer.
    pub(crate) async fn logging_in(fixture: &Fixture, mechanism: &str, response: &str) -> Self {
        let mut client = Self::connect(fixture, &Tls::default()).await;
        client.log_in(mechanism, response).await;
        client
    }

    pub(crate) async fn guest(fixture: &Fixture) -> Self {
        Self::logging_in(fixture, "PLAIN", "\0guest\0guest").await
    }

    /// Returns a guest whose channel 1 is open.
    pub(crate) async fn open(fixture: &Fixture) -> Self {
        Self::guest(fixture).await.opened(0, 0, 0).await
    }

    /// Does the same for a server of another fixture.
    pub(crate) async fn open_at(server: &Server) -> Self {
        let mut client = Self::connect_to(server, &Tls::default()).await;
        client.log_in("PLAIN", "\0guest\0guest").await;
        client.opened(0, 0, 0).await
    }

    /// Sends a login, and returns the mechanisms that the server has offered.
    pub(crate) async fn log_in(&mut self, mechanism: &str, response: &str) -> Bytes {
        self.write(PROTOCOL_HEADER).await;
        let Method::ConnectionStart { mechanisms, .. } = self.next().await else { panic!("no connection.start") };
        let capabilities = ["authentication_failure_close", "connection.blocked", "consumer_cancel_notify"];
        let capabilities = capabilities.map(|name| (name, Value::Bool(true)));
        let properties =
            Table::from([("capabilities", Value::Table(capabilities.into())), ("connection_name", "test".into())]);
        let (mechanism, response) = (mechanism.to_owned(), response.to_owned().into());
        self.send(Method::ConnectionStartOk { properties, mechanism, response, locale: "en_US".into() }).await;
        mechanisms
    }

    pub(crate) async fn tune(&mut self, channel_max: u16, frame_max: u32, heartbeat: u16) {
        assert_eq!(
            self.next().await,
            Method::ConnectionTune { channel_max: 2_047, frame_max: FRAME_MAX, heartbeat: 60 }
        );
        self.send(Method::ConnectionTuneOk { channel_max, frame_max, heartbeat }).await;
        self.frame_max = if frame_max == 0 { FRAME_MAX } else { frame_max };
    }

    /// Completes the handshake after a login, and opens channel 1.
    pub(crate) async fn opened(mut self, channel_max: u16, frame_max: u32, heartbeat: u16) -> Self {
        self.tune(channel_max, frame_max, heartbeat).await;
        assert_eq!(self.call(Method::ConnectionOpen { vhost: "/".into() }).await, Method::ConnectionOpenOk);
        self.open_channel(1).await;
        self
    }

    pub(crate) async fn open_channel(&mut self, number: u16) {
        self.channel = number;
        assert_eq!(self.call(Method::ChannelOpen).await, Method::ChannelOpenOk);
    }

    pub(crate) async fn write(&mut self, bytes: &[u8]) {
        timeout(TIMEOUT, self.stream.write_all(bytes)).await.expect("the server reads").unwrap();
        self.stream.flush().await.unwrap();
    }

    pub(crate) async fn send(&mut self, method: Method) {
        self.write(&encoded(self.channel_of(&method), &method)).await;
    }

    pub(crate) async fn call(&mut self, method: Method) -> Method {
        self.send(method).await;
        self.next().await
    }

    /// Sends frames, and returns the next method on any channel; `None` if the connection is closed.
    pub(crate) async fn exchange(&mut self, frames: &[u8]) -> Option<Method> {
        self.stream.write_all(frames).await.ok()?;
        Some(Method::decode(&self.frame(FrameKind::Method).await?.1).unwrap())
    }

    /// Publishes through the default exchange.
    pub(crate) async fn publish(&mut self, queue: &str, body: &[u8]) {
        self.write(&self.publication(queue, body)).await;
    }

    pub(crate) fn publication(&self, queue: &str, body: &[u8]) -> Vec<u8> {
        self.with_content(&publish(queue), body)
    }

    pub(crate) fn with_content(&self, method: &Method, body: &[u8]) -> Vec<u8> {
        let mut frames = Output::default();
        frames.method(self.channel, method);
        frames.content(self.channel, &Message { body: body.to_vec().into(), ..Message::default() }, self.frame_max);
        frames.pieces().collect::<Vec<_>>().concat()
    }

    /// Sends the method and the header of a message, and `frames` full frames of its body.
    pub(crate) async fn begin_message(&mut self, queue: &str, body_bytes: u64, frames: usize) {
        self.send(publish(queue)).await;
        self.write(&header(self.channel, body_bytes)).await;
        self.send_body(frames).await;
    }

    pub(crate) async fn send_body(&mut self, frames: usize) {
        self.write(&frame(3, self.channel, &vec![7; FRAME_MAX as usize]).repeat(frames)).await;
    }

    /// Declares a durable queue, and returns the number of its ready messages.
    pub(crate) async fn declare(&mut self, queue: &str) -> u32 {
        match self.call(declare(queue, Table::default())).await {
            Method::QueueDeclareOk { messages, .. } => messages,
            other => panic!("{other:?}"),
        }
    }

    pub(crate) async fn until_ready(&mut self, queue: &str, messages: u32) {
        timeout(TIMEOUT, async { while self.declare(queue).await != messages {} })
            .await
            .expect("the queue gets this length");
    }

    pub(crate) async fn consume(&mut self, queue: &str) {
        let (no_local, no_ack, is_exclusive, no_wait, arguments) = Default::default();
        let (queue, consumer) = (queue.to_owned(), "c".to_owned());
        let answer = self
            .call(Method::BasicConsume { queue, consumer, no_local, no_ack, is_exclusive, no_wait, arguments })
            .await;
        assert_eq!(answer, Method::BasicConsumeOk { consumer: "c".into() });
    }

    /// Returns the body of the next message from the server.
    pub(crate) async fn message(&mut self) -> Vec<u8> {
        let method = self.next().await;
        assert!(matches!(method, Method::BasicDeliver { .. } | Method::BasicGetOk { .. }), "{method:?}");
        self.body().await
    }

    pub(crate) async fn body(&mut self) -> Vec<u8> {
        let header = ContentHeader::decode(&self.frame(FrameKind::Header).await.unwrap().1).unwrap();
        let mut body = Vec::new();
        while (body.len() as u64) < header.body_bytes {
            body.append(&mut self.frame(FrameKind::Body).await.unwrap().1);
        }
        body
    }

    pub(crate) async fn next(&mut self) -> Method {
        let (channel, payload) = self.frame(FrameKind::Method).await.expect("the connection is open");
        let method = Method::decode(&payload).unwrap();
        assert_eq!(channel, self.channel_of(&method), "{method:?}");
        method
    }

    /// Checks that the server closes the channel, and agrees.
    pub(crate) async fn expect_channel_error(&mut self, expected: u16, part: &str) {
        let close = self.next().await;
        assert!(
            matches!(&close, Method::ChannelClose { code, text, .. } if *code == expected && text.contains(part)),
            "{part}: {close:?}"
        );
        self.send(Method::ChannelCloseOk).await;
    }

    /// Checks that the server closes the connection.
    pub(crate) async fn expect_error(mut self, expected: u16, part: &str) {
        let close = self.next().await;
        assert!(
            matches!(&close, Method::ConnectionClose { code, text, .. } if *code == expected && text.contains(part)),
            "{part}: {close:?}"
        );
        // On a busy machine, the server may have stopped waiting for this.
        let _ = self.stream.write_all(&encoded(0, &Method::ConnectionCloseOk)).await;
        assert!(self.is_closed().await);
    }

    /// Waits for the next method, and returns whether the socket is closed instead.
    pub(crate) async fn is_closed(&mut self) -> bool {
        self.frame(FrameKind::Method).await.is_none()
    }

    /// Returns everything that the server sends until it closes the socket.
    pub(crate) async fn rest(mut self) -> Vec<u8> {
        while self.read().await {}
        self.received
    }

    fn channel_of(&self, method: &Method) -> u16 {
        if method.id().0 == 10 { 0 } else { self.channel }
    }

    /// Returns the channel and the payload of the next frame, which must have this type. Other heartbeats are only counted.
    pub(crate) async fn frame(&mut self, expected: FrameKind) -> Option<(u16, Vec<u8>)> {
        loop {
            let mut rest = self.received.as_slice();
            let Some(Frame { kind, channel, payload }) = Frame::take(&mut rest, self.frame_max - 8).unwrap() else {
                self.read().await.then_some(())?;
                continue;
            };
            let payload = payload.to_vec();
            self.received = rest.to_vec();
            if kind == expected {
                return Some((channel, payload));
            }
            assert_eq!(kind, FrameKind::Heartbeat);
            self.heartbeats += 1;
        }
    }

    async fn read(&mut self) -> bool {
        self.received.reserve(64 << 10);
        matches!(
            timeout(self.patience, self.stream.read_buf(&mut self.received)).await.expect("the server answers"),
            Ok(1..)
        )
    }
}

pub(crate) fn frame(kind: u8, channel: u16, payload: &[u8]) -> Vec<u8> {
    [&[kind][..], &channel.to_be_bytes(), &(payload.len() as u32).to_be_bytes(), payload, b"\xCE"].concat()
}

/// Returns the header of a message without properties.
pub(crate) fn header(channel: u16, body_bytes: u64) -> Vec<u8> {
    frame(2, channel, &[&[0, 60, 0, 0][..], &body_bytes.to_be_bytes(), &[0, 0]].concat())
}

pub(crate) fn encoded(channel: u16, method: &Method) -> Vec<u8> {
    let mut frames = Output::default();
    frames.method(channel, method);
    frames.pieces().collect::<Vec<_>>().concat()
}

pub(crate) fn publish(queue: &str) -> Method {
    Method::BasicPublish { exchange: "".into(), key: queue.into(), is_mandatory: true, is_immediate: false }
}

pub(crate) fn get(queue: &str) -> Method {
    Method::BasicGet { queue: queue.to_owned(), no_ack: false }
}

pub(crate) fn declare(queue: &str, arguments: Table) -> Method {
    let (is_passive, is_exclusive, is_auto_delete, no_wait) = Default::default();
    Method::QueueDeclare {
        name: queue.to_owned(),
        is_passive,
        is_durable: true,
        is_exclusive,
        is_auto_delete,
        no_wait,
        arguments,
    }
}
