//! Reads the frames of an open connection, and hands complete commands to the tasks of their channels.
//!
//! Owns: which channels are open, the methods of the connection itself, and how long a client may be silent. Only the time
//! in which the node waits for bytes counts, so a client that is held back is never taken for dead.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io;
use std::sync::Arc;

use highwater_amqp_wire::{Code, Exception, Frame, FrameKind, Method};
use highwater_routing::limit::Limit;
use highwater_runtime::clock::Clock;
use highwater_service::messaging::Connection;
use highwater_service::{Budget, Guest};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::assembly::{Assembler, Expected};
use crate::backlog::Backlog;
use crate::channel::{self, Command, Queued};
use crate::connection::End;
use crate::input::Input;
use crate::limits::BACKLOG_BYTES_MAX;
use crate::link::{Link, abandoned};
use crate::login;

pub(crate) struct Dispatcher {
    link: Arc<Link>,
    connection: Connection,
    guest: Guest,
    channels: BTreeMap<u16, OpenChannel>,
    assembler: Assembler,
    backlog: Backlog,
    tasks: JoinSet<()>,
}

struct OpenChannel {
    commands: mpsc::Sender<Queued>,
    expected: Expected,
}

impl Dispatcher {
    pub(crate) fn new(link: Arc<Link>, connection: Connection, guest: Guest) -> Self {
        let (assembler, backlog) = (Assembler::default(), Backlog::new(&link.session));
        Self { link, connection, guest, channels: BTreeMap::new(), assembler, backlog, tasks: JoinSet::new() }
    }

    /// Handles frames until the connection ends.
    pub(crate) async fn run(&mut self, input: &mut Input) -> Result<Infallible, End> {
        let clock = Clock::system();
        loop {
            while let Some(frame) = input.next(self.link.terms.frame_max)? {
                self.frame(frame).await?;
            }
            let Some(waited) = self.assembler.longest_wait() else {
                self.hear(input).await?;
                continue;
            };
            let (limit, began) = (self.link.front.client_timeout, clock.instant());
            timeout(limit.saturating_sub(waited), self.hear(input)).await.map_err(|_| {
                let text = format!("the body of a message did not arrive within {limit:?} (limits.message_timeout)");
                Exception::new(Code::ResourceError, text)
            })??;
            self.assembler.add_wait(clock.instant() - began);
        }
    }

    /// Lets the channels finish the commands that they have, and ends the connection in the service.
    pub(crate) async fn finish(mut self) {
        self.channels.clear();
        tokio::select! {
            biased;
            () = async { while self.tasks.join_next().await.is_some() {} } => {}
            () = self.link.until_abandoned() => self.finish_abandoned().await,
        }
        self.connection.close().await;
    }

    /// Waits until the messages of a blocked client that has left are stored. Drops them if too many connections wait like
    /// this, because the consumers that would make room need places too.
    async fn finish_abandoned(&mut self) {
        // The client may need the names of its exclusive queues again.
        self.connection.clone().close().await;
        let place = self.link.session.budget(Budget::AbandonedConnections).try_acquire(1);
        if place.is_none() {
            tracing::warn!(
                "dropped the unconfirmed messages of a blocked AMQP client that has left, because too many such \
                 connections wait for room; free disk space, and use confirms"
            );
            self.link.fail(abandoned());
            self.tasks.abort_all();
        }
        while self.tasks.join_next().await.is_some() {}
    }

    /// Waits for bytes, until the client has missed two heartbeats.
    async fn hear(&self, input: &mut Input) -> io::Result<()> {
        let Some(interval) = self.link.terms.heartbeat else { return input.fill().await };
        timeout(interval * 5 / 2, input.fill()).await.map_err(|_| {
            io::Error::new(io::ErrorKind::TimedOut, format!("missed heartbeats from client, timeout: {interval:?}"))
        })?
    }

    async fn frame(&mut self, frame: Frame<'_>) -> Result<(), End> {
        let command = match (frame.kind, frame.channel) {
            (FrameKind::Heartbeat, 0) => None,
            (FrameKind::Method, 0) => return Box::pin(self.connection_method(Method::decode(frame.payload)?)).await,
            (kind @ FrameKind::Heartbeat, number) | (kind, number @ 0) => {
                let text = format!("type {}, which channel {number} cannot carry", kind as u8);
                return Err(Exception::new(Code::UnexpectedFrame, text).into());
            }
            (FrameKind::Method, number) => match (Method::decode(frame.payload)?, self.channels.get_mut(&number)) {
                (Method::ChannelOpen, _) => {
                    return self.open(number).await.map_err(|error| error.caused_by(Method::ChannelOpen.id()).into());
                }
                (method, Some(channel)) => self.assembler.method(number, &mut channel.expected, method)?,
                // Both sides have closed the channel at the same time.
                (Method::ChannelCloseOk, None) => None,
                (method, None) => {
                    return Err(Exception::new(Code::ChannelError, "expected 'channel.open'")
                        .caused_by(method.id())
                        .into());
                }
            },
            (FrameKind::Header | FrameKind::Body, number) => {
                let channel = self.channels.get_mut(&number).ok_or_else(|| Expected::Method.violated())?;
                self.assembler.content(&self.link, &mut channel.expected, frame).await?
            }
        };
        if let Some(command) = command {
            self.hand_over(frame.channel, command).await?;
        }
        Ok(())
    }

    async fn hand_over(&mut self, number: u16, command: Command) -> Result<(), Exception> {
        let is_last = matches!(command, Command::Method(Method::ChannelClose { .. } | Method::ChannelCloseOk));
        let place = self.backlog.place(&command).await?;
        if let Some(channel) = self.channels.get(&number) {
            // The backlog is full before the queue is, and a channel that has ended needs no commands.
            let _is_running = channel.commands.try_send(Queued { command, _place: place });
        }
        if is_last {
            self.channels.remove(&number);
        }
        Ok(())
    }

    async fn open(&mut self, number: u16) -> Result<(), Exception> {
        if self.channels.contains_key(&number) {
            return Err(Exception::new(Code::ChannelError, "second 'channel.open' seen"));
        }
        let limit = usize::from(self.link.terms.channel_max);
        if self.channels.len() >= limit {
            let text = format!("number of channels opened ({limit}) has reached the negotiated channel_max ({limit})");
            return Err(Exception::new(Code::NotAllowed, text));
        }
        while self.tasks.try_join_next().is_some() {}
        // The tasks of channels that are still closing count too.
        if self.tasks.len() >= limit {
            self.tasks.join_next().await;
        }
        let opened = self.connection.open_channel(number)?;
        self.connection.check_limit(Limit::Channels).await?;
        let (commands, inbox) = mpsc::channel(BACKLOG_BYTES_MAX);
        self.tasks.spawn(channel::serve(Arc::clone(&self.link), self.connection.clone(), opened, number, inbox));
        self.channels.insert(number, OpenChannel { commands, expected: Expected::Method });
        self.hand_over(number, Command::Method(Method::ChannelOpen)).await
    }

    async fn connection_method(&self, method: Method) -> Result<(), End> {
        let result = match &method {
            Method::ConnectionClose { .. } => return Err(End::Requested),
            Method::ConnectionUpdateSecret { secret, .. } => self.update_secret(secret).await,
            _ => Err(Exception::new(Code::ChannelError, "unexpected method in connection state running")),
        };
        Ok(result.map_err(|error| error.caused_by(method.id()))?)
    }

    async fn update_secret(&self, secret: &[u8]) -> Result<(), Exception> {
        login::renew(&self.guest, &self.link.session, secret).await?;
        self.link.charge_request().await?;
        self.link.room().await?;
        self.link.outbox.send(0, &Method::ConnectionUpdateSecretOk);
        Ok(())
    }
}
