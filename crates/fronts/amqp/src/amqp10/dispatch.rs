//! Puts the messages of a connection together from their frames, and hands commands to the tasks of their sessions.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;

use highwater_amqp_wire::amqp10::{Begin, Frame, Performative, Transfer};
use highwater_amqp_wire::{Code, Exception};
use tokio::sync::mpsc;

use super::session::{Command, Queued, Received, Session};
use crate::connection::End;
use crate::dispatch::Dispatcher;
use crate::incomplete::Account;
use crate::input::Input;
use crate::limits::{BACKLOG_BYTES_MAX, CHANNELS_MAX, FRAME_BYTES_MAX, MESSAGE_BYTES_MAX};

/// What an incomplete message takes beside its bytes.
const PARTIAL_BYTES: usize = 512;

#[derive(Default)]
pub(crate) struct Sessions {
    open: BTreeMap<u16, mpsc::Sender<Queued>>,
    /// Those that the client has ended, and whose tasks may still have to answer.
    ending: BTreeMap<u16, mpsc::Sender<Queued>>,
    /// The incomplete messages, by channel and handle.
    partial: BTreeMap<(u16, u32), (Received, Account)>,
}

impl Dispatcher {
    pub(crate) async fn take_performatives(&mut self, input: &mut Input) -> Result<(), End> {
        while let Some(frame) = input.next(|rest| Frame::take(rest, FRAME_BYTES_MAX))? {
            let Some((performative, payload)) = frame.performative()? else { continue };
            let number = frame.channel;
            match performative {
                Performative::Close(_) => {
                    for number in self.sessions.open.keys().copied().collect::<Vec<_>>() {
                        self.pass(number, Command::Close, 0).await?;
                    }
                    return Err(End::Requested);
                }
                Performative::Begin(begin) => Box::pin(self.begin(number, begin)).await?,
                _ if !self.sessions.open.contains_key(&number) => {
                    return Err(Exception::new(Code::ChannelError, format!("channel {number} has no session")).into());
                }
                Performative::Transfer(transfer) => self.transfer(number, transfer, payload).await?,
                other => self.pass_performative(number, other, frame.body.len()).await?,
            }
        }
        Ok(())
    }

    async fn begin(&mut self, number: u16, begin: Begin) -> Result<(), Exception> {
        if number >= CHANNELS_MAX || self.sessions.open.contains_key(&number) || begin.remote_channel.is_some() {
            let text = format!("no session can begin on channel {number}; use a free one below {CHANNELS_MAX}");
            return Err(Exception::new(Code::ChannelError, text));
        }
        // Both sides use the same number, so the earlier session has to send its last frame first.
        if let Some(earlier) = self.sessions.ending.remove(&number) {
            earlier.closed().await;
        }
        let channel = self.open_channel(number, self.sessions.open.len()).await?;
        let (commands, inbox) = mpsc::channel(BACKLOG_BYTES_MAX);
        let shared = Arc::clone(&self.shared);
        self.tasks.spawn(
            Session::new(shared, self.connection.clone(), self.guest.clone(), channel, number, inbox).serve(begin),
        );
        self.sessions.open.insert(number, commands);
        Ok(())
    }

    async fn pass_performative(
        &mut self,
        number: u16,
        performative: Performative,
        bytes: usize,
    ) -> Result<(), Exception> {
        let ended_links = match &performative {
            Performative::Detach(detach) => Some(detach.handle..=detach.handle),
            Performative::End(_) => Some(0..=u32::MAX),
            _ => None,
        };
        let is_end = matches!(performative, Performative::End(_));
        if let Some(handles) = ended_links {
            let keys = (number, *handles.start())..=(number, *handles.end());
            for (_, (received, account)) in self.sessions.partial.extract_if(keys, |_, _| true).collect::<Vec<_>>() {
                self.complete(
                    number,
                    Received { transfer: Transfer { is_aborted: true, ..received.transfer }, ..received },
                    account,
                )
                .await?;
            }
        }
        // Its decoded form has a few small parts more.
        self.pass(number, Command::Performative(performative), 2 * bytes).await?;
        if is_end && let Some(commands) = self.sessions.open.remove(&number) {
            self.sessions.ending.retain(|_, earlier| !earlier.is_closed());
            self.sessions.ending.insert(number, commands);
        }
        Ok(())
    }

    async fn transfer(&mut self, number: u16, transfer: Transfer, payload: &[u8]) -> Result<(), Exception> {
        let key = (number, transfer.handle);
        let is_last = !transfer.has_more || transfer.is_aborted;
        let (mut received, mut account) = match self.sessions.partial.entry(key) {
            Entry::Occupied(earlier) => {
                let (mut received, account) = earlier.remove();
                received.continue_with(transfer);
                (received, account)
            }
            Entry::Vacant(_) => (Received::new(transfer), Account::new(key.0, key.1)),
        };
        received.is_too_large |= received.message.len() + payload.len() > MESSAGE_BYTES_MAX;
        if received.is_too_large {
            // The session refuses it when its last frame has come.
            received.message = Vec::new();
        } else {
            received.message.extend_from_slice(payload);
        }
        if is_last {
            return self.complete(number, received, account).await;
        }
        let head_bytes = PARTIAL_BYTES + received.state_bytes();
        let announced = if received.frames == 1 { head_bytes + payload.len() } else { payload.len() };
        self.incomplete.announce(&mut account, if received.is_too_large { 0 } else { announced })?;
        self.incomplete.cover(&self.shared, &mut account, head_bytes + received.message.len()).await?;
        self.sessions.partial.insert(key, (received, account));
        Ok(())
    }

    async fn complete(&mut self, number: u16, mut received: Received, account: Account) -> Result<(), Exception> {
        received.memory = self.incomplete.release(account);
        let bytes = received.message.len() + received.state_bytes();
        self.pass(number, Command::Transfer(received), bytes).await
    }

    async fn pass(&mut self, number: u16, command: Command, bytes: usize) -> Result<(), Exception> {
        let covered = if let Command::Transfer(received) = &command { received.memory.as_slice() } else { &[] };
        let place = self.backlog.place(size_of::<Queued>() + bytes, covered).await?;
        if let Some(commands) = self.sessions.open.get(&number) {
            // The backlog is full before the queue is, and a session that has ended needs no commands.
            let _is_running = commands.try_send(Queued { command, _place: place });
        }
        Ok(())
    }
}
