//! A client of AMQP 1.0 with one session, which waits for the answer to each step. A method returns `None` when the node has
//! ended the link, the session or the connection.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use highwater_amqp_wire::Output;
use highwater_amqp_wire::amqp10::{
    Attach, Begin, Disposition, Flow, Frame, LinkFlow, Open, PLAIN_HEADER, Performative, Role, SASL_HEADER, State,
    Terminus, Transfer,
};
use highwater_net::Stream;
use highwater_routing::amqp10::{Payload, Value, put_composite, put_descriptor, section};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;

const PATIENCE: Duration = Duration::from_secs(120);
const FRAME_MAX: u32 = 128 << 10;
const WINDOW: u32 = 1 << 30;
const DECLARE: u64 = 0x31;
const DISCHARGE: u64 = 0x32;

pub(crate) struct Session {
    stream: Stream,
    received: Vec<u8>,
    /// The handles, by whether the client receives and by the address. The coordinator has none.
    handles: BTreeMap<(bool, Option<String>), u32>,
    delivery_counts: BTreeMap<u32, u32>,
    next_delivery: u32,
    frames_sent: u32,
    frames_received: u32,
}

impl Session {
    /// Logs in, but does not open the connection.
    pub(crate) async fn log_in(stream: Stream, login: &str) -> Option<Self> {
        let mut session = Self {
            stream,
            received: Vec::new(),
            handles: BTreeMap::new(),
            delivery_counts: BTreeMap::new(),
            next_delivery: 0,
            frames_sent: 0,
            frames_received: 0,
        };
        session.write(|out| out.header(SASL_HEADER)).await?;
        let response = Some(login.to_owned().into());
        session.send(Performative::SaslInit { mechanism: "PLAIN".into(), response }).await?;
        session
            .until(|it| if let Performative::SaslOutcome(code) = it { Some(code == 0) } else { None })
            .await?
            .then_some(session)
    }

    /// Resolves when the server has ended the connection or the session.
    pub(crate) async fn ended(&mut self) {
        while self.next().await.is_some() {}
    }

    pub(crate) async fn begin(stream: Stream, login: &str, client_id: Option<&str>) -> Option<Self> {
        let mut session = Self::log_in(stream, login).await?;
        session.write(|out| out.header(PLAIN_HEADER)).await?;
        let desired_capabilities = client_id.iter().map(|_| "sole-connection-for-container".to_owned()).collect();
        let open = Open { container: client_id.unwrap_or("test").to_owned(), desired_capabilities, ..Open::default() };
        session.send(Performative::Open(Box::new(open))).await?;
        let begin = Begin { incoming_window: WINDOW, outgoing_window: WINDOW, ..Begin::default() };
        session.send(Performative::Begin(begin)).await?;
        session.until(|it| matches!(it, Performative::Begin(_)).then_some(())).await?;
        Some(session)
    }

    /// Sends a message with one data section, and returns its outcome.
    pub(crate) async fn publish(&mut self, address: &str, body: &str, transaction: Option<&Bytes>) -> Option<State> {
        let mut message = Vec::new();
        put_descriptor(&mut message, section::DATA);
        Value::Binary(body.as_bytes()).put(&mut message);
        self.transfer(Some(address), message, transaction.map(|id| State::Transactional(id.clone(), None))).await
    }

    /// Returns the id and the body of a delivery, if the queue has a message.
    pub(crate) async fn take(&mut self, address: &str) -> Option<Option<(u32, String)>> {
        let handle = self.link(Role::Receiver, Some(address)).await?;
        let count = self.delivery_counts.entry(handle).and_modify(|count| *count += 1).or_default();
        let link = LinkFlow { handle, delivery_count: Some(*count), credit: Some(1), drain: true };
        let flow = Flow {
            next_incoming_id: Some(self.frames_received),
            incoming_window: WINDOW,
            next_outgoing_id: self.frames_sent,
            outgoing_window: WINDOW,
            link: Some(link),
            echo: false,
        };
        self.send(Performative::Flow(flow)).await?;
        let drained = LinkFlow { delivery_count: link.delivery_count.map(|count| count + 1), credit: Some(0), ..link };
        let mut id = None;
        let mut message = Vec::new();
        loop {
            match self.next().await? {
                (Performative::Flow(flow), _) if flow.link == Some(drained) => return Some(None),
                (Performative::Transfer(transfer), payload) => {
                    id = id.or(transfer.delivery_id);
                    message.extend(payload);
                    if !transfer.has_more {
                        return Some(Some((id.unwrap(), body_of(&message))));
                    }
                }
                _ => {}
            }
        }
    }

    pub(crate) async fn declare(&mut self) -> Option<Bytes> {
        let mut message = Vec::new();
        put_descriptor(&mut message, section::VALUE);
        put_composite(&mut message, DECLARE, |_| ());
        let State::Declared(id) = self.transfer(None, message, None).await? else { return None };
        Some(id)
    }

    pub(crate) async fn settle(&mut self, id: u32, outcome: State, transaction: &Bytes) -> Option<()> {
        let state = Some(State::Transactional(transaction.clone(), Some(Box::new(outcome))));
        let disposition = Disposition { role: Role::Receiver, first: id, last: id, is_settled: true, state };
        self.send(Performative::Disposition(disposition)).await
    }

    pub(crate) async fn commit(&mut self, transaction: &Bytes) -> Option<State> {
        let mut message = Vec::new();
        put_descriptor(&mut message, section::VALUE);
        put_composite(&mut message, DISCHARGE, |fields| _ = fields.add(&**transaction).add(false));
        self.transfer(None, message, None).await
    }

    async fn link(&mut self, role: Role, address: Option<&str>) -> Option<u32> {
        let key = (role == Role::Receiver, address.map(str::to_owned));
        if let Some(handle) = self.handles.get(&key) {
            return Some(*handle);
        }
        let handle = u32::try_from(self.handles.len()).unwrap();
        let node = Terminus { address: key.1.clone(), is_coordinator: address.is_none(), ..Terminus::default() };
        let mut attach = Attach { name: handle.to_string(), handle, role, ..Attach::default() };
        if role == Role::Receiver {
            attach.source = Some(node);
            attach.target = Some(Terminus::default());
        } else {
            attach.source = Some(Terminus::default());
            attach.target = Some(node);
            attach.initial_delivery_count = Some(0);
        }
        self.send(Performative::Attach(Box::new(attach))).await?;
        self.until(|it| match it {
            Performative::Attach(attach) if role == Role::Receiver => attach.source.map(drop),
            Performative::Flow(flow) if role == Role::Sender => flow.link.filter(|it| it.handle == handle).map(drop),
            _ => None,
        })
        .await?;
        self.handles.insert(key, handle);
        Some(handle)
    }

    async fn transfer(&mut self, address: Option<&str>, message: Vec<u8>, state: Option<State>) -> Option<State> {
        let handle = self.link(Role::Sender, address).await?;
        let id = self.next_delivery;
        self.next_delivery += 1;
        let transfer = Transfer { handle, delivery_id: Some(id), state, ..Transfer::default() };
        let mut unsent = Payload { head: message, body: Bytes::new(), footer: Vec::new() }.into();
        loop {
            self.write(|out| out.transfer(0, &transfer, &mut unsent, FRAME_MAX)).await?;
            self.frames_sent += 1;
            if unsent.is_empty() {
                break;
            }
        }
        self.until(|it| match it {
            Performative::Disposition(Disposition { role: Role::Receiver, last, state, .. }) if last == id => state,
            _ => None,
        })
        .await
    }

    async fn send(&mut self, performative: Performative) -> Option<()> {
        self.write(|out| out.performative(0, &performative)).await
    }

    async fn write(&mut self, write: impl FnOnce(&mut Output)) -> Option<()> {
        let mut out = Output::default();
        write(&mut out);
        self.stream.write_all(&out.pieces().collect::<Vec<_>>().concat()).await.ok()?;
        self.stream.flush().await.ok()
    }

    async fn until<T>(&mut self, wanted: impl Fn(Performative) -> Option<T>) -> Option<T> {
        loop {
            if let Some(found) = wanted(self.next().await?.0) {
                return Some(found);
            }
        }
    }

    async fn next(&mut self) -> Option<(Performative, Vec<u8>)> {
        loop {
            let mut rest = self.received.as_slice();
            let mut found = None;
            if rest.len() >= PLAIN_HEADER.len() && rest.starts_with(b"AMQP") {
                rest = &rest[PLAIN_HEADER.len()..];
            } else if let Some(frame) = Frame::take(&mut rest, u32::MAX).unwrap() {
                found = frame.performative().unwrap().map(|(performative, payload)| (performative, payload.to_vec()));
            } else {
                let read = timeout(PATIENCE, self.stream.read_buf(&mut self.received)).await;
                read.ok()?.ok().filter(|count| *count > 0)?;
                continue;
            }
            self.received.drain(..self.received.len() - rest.len());
            match &found {
                Some((Performative::Detach(_) | Performative::End(_) | Performative::Close(_), _)) => return None,
                Some((performative, _)) => {
                    self.frames_received += u32::from(matches!(performative, Performative::Transfer(_)));
                    return found;
                }
                None => {}
            }
        }
    }
}

fn body_of(mut message: &[u8]) -> String {
    let sections = std::iter::from_fn(|| Value::take(&mut message).ok());
    let Some(Value::Binary(body)) = sections.last().map(Value::plain) else { return String::new() };
    String::from_utf8(body.to_vec()).unwrap()
}
