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
use highwater_service::messaging::{Channel, Connection};
use highwater_service::{Budget, Guest};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::amqp10::Sessions;
use crate::assembly::Expected;
use crate::backlog::Backlog;
use crate::channel::{self, Command, Queued};
use crate::connection::End;
use crate::handshake::Version;
use crate::incomplete::Incomplete;
use crate::input::Input;
use crate::limits::BACKLOG_BYTES_MAX;
use crate::login;
use crate::shared::{Shared, abandoned};

pub(crate) struct Dispatcher {
    pub(crate) shared: Arc<Shared>,
    pub(crate) connection: Connection,
    pub(crate) guest: Guest,
    channels: BTreeMap<u16, OpenChannel>,
    /// In place of the channels, for AMQP 1.0.
    pub(crate) sessions: Sessions,
    pub(crate) incomplete: Incomplete,
    pub(crate) backlog: Backlog,
    pub(crate) tasks: JoinSet<()>,
}

struct OpenChannel {
    commands: mpsc::Sender<Queued>,
    expected: Expected,
}

impl Dispatcher {
    pub(crate) fn new(shared: Arc<Shared>, connection: Connection, guest: Guest) -> Self {
        Self {
            backlog: Backlog::new(&shared.session),
            shared,
            connection,
            guest,
            channels: BTreeMap::new(),
            sessions: Sessions::default(),
            incomplete: Incomplete::default(),
            tasks: JoinSet::new(),
        }
    }

    /// Handles frames until the connection ends.
    pub(crate) async fn run(&mut self, input: &mut Input, version: Version) -> Result<Infallible, End> {
        let clock = Clock::system();
        loop {
            match version {
                Version::Amqp091 => self.take_frames(input).await?,
                Version::Amqp10 { .. } => self.take_performatives(input).await?,
            }
            let Some(waited) = self.incomplete.longest_wait() else {
                self.hear(input).await?;
                continue;
            };
            let limit = self.shared.front.client_timeout;
            let began = clock.instant();
            timeout(limit.saturating_sub(waited), self.hear(input)).await.map_err(|_| {
                let text = format!("the body of a message did not arrive within {limit:?} (limits.message_timeout)");
                Exception::new(Code::ResourceError, text)
            })??;
            self.incomplete.add_wait(clock.instant() - began);
        }
    }

    async fn take_frames(&mut self, input: &mut Input) -> Result<(), End> {
        let frame_max = self.shared.terms.frame_max;
        while let Some(frame) = input.next(|rest| Frame::take(rest, frame_max))? {
            self.frame(frame).await?;
        }
        Ok(())
    }

    /// Lets the channels finish the commands that they have, and ends the connection in the service.
    pub(crate) async fn finish(mut self) {
        self.channels.clear();
        self.sessions = Sessions::default();
        tokio::select! {
            biased;
            () = async { while self.tasks.join_next().await.is_some() {} } => {}
            () = self.shared.until_abandoned() => self.finish_abandoned().await,
        }
        self.connection.close().await;
    }

    /// Waits until the messages of a blocked client that has left are stored. Drops them if too many connections wait like
    /// this, because the consumers that would make room need places too.
    async fn finish_abandoned(&mut self) {
        // The client may need the names of its exclusive queues again.
        self.connection.clone().close().await;
        let place = self.shared.session.budget(Budget::AbandonedConnections).try_acquire(1);
        if place.is_none() {
            tracing::warn!(
                "dropped the unconfirmed messages of a blocked AMQP client that has left, because too many such \
                 connections wait for room; free disk space, and use confirms"
            );
            self.shared.fail(abandoned());
            self.tasks.abort_all();
        }
        while self.tasks.join_next().await.is_some() {}
    }

    /// Waits for bytes, until the client has missed two heartbeats.
    async fn hear(&self, input: &mut Input) -> io::Result<()> {
        let Some(interval) = self.shared.terms.heartbeat else { return input.fill().await };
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
                (method, Some(channel)) => self.incomplete.method(&mut channel.expected, method)?,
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
                self.incomplete.content(&self.shared, &mut channel.expected, frame).await?
            }
        };
        if let Some(command) = command {
            self.hand_over(frame.channel, command).await?;
        }
        Ok(())
    }

    async fn hand_over(&mut self, number: u16, command: Command) -> Result<(), Exception> {
        let is_last = matches!(command, Command::Method(Method::ChannelClose { .. } | Method::ChannelCloseOk));
        let covered = if let Command::Publish(received) = &command { received.memory.as_slice() } else { &[] };
        let place = self.backlog.place(command.size(), covered).await?;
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
        let opened = self.open_channel(number, self.channels.len()).await?;
        let (commands, inbox) = mpsc::channel(BACKLOG_BYTES_MAX);
        self.tasks.spawn(channel::serve(Arc::clone(&self.shared), self.connection.clone(), opened, number, inbox));
        self.channels.insert(number, OpenChannel { commands, expected: Expected::Method });
        self.hand_over(number, Command::Method(Method::ChannelOpen)).await
    }

    /// Opens a channel in the service, if the limits allow one beside so many others.
    pub(crate) async fn open_channel(&mut self, number: u16, others: usize) -> Result<Channel, Exception> {
        let limit = usize::from(self.shared.terms.channel_max);
        if others >= limit {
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
        Ok(opened)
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
        login::renew(&self.guest, &self.shared.session, secret).await?;
        self.shared.charge_request().await?;
        self.shared.room().await?;
        self.shared.outbox.send(0, &Method::ConnectionUpdateSecretOk);
        Ok(())
    }
}
