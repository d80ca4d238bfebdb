//! The task of a session: carries out its commands in order, and sends what the service has for it.
//!
//! Owns: the links, and the ending of the session. An error of one link or message ends no other.

mod attach;
mod inbound;
mod links;
mod outbound;
mod settle;
mod source;
mod transactions;
mod wire;

use std::collections::{BTreeMap, VecDeque};
use std::panic::AssertUnwindSafe;
use std::pin::pin;
use std::sync::Arc;

use futures_util::FutureExt;
use highwater_amqp_wire::amqp10::{Begin, Error, Flow, Performative, Role, State, Transfer, condition};
use highwater_amqp_wire::{Code, Exception};
use highwater_routing::refusal::Refusal;
use highwater_runtime::admission::BytePermit;
use highwater_service::Guest;
use highwater_service::messaging::{Channel, Connection, Event};
use tokio::sync::mpsc;

use self::inbound::Unconfirmed;
use self::links::Link;
use self::settle::Unsettled;
use self::transactions::Transactions;
use self::wire::Wire;
use crate::backlog::Place;
use crate::channel::{COMMANDS_PER_TURN, keeping_up, next_event};
use crate::shared::Shared;

/// Something that a client asks of a session.
pub(super) enum Command {
    Performative(Performative),
    Transfer(Received),
    /// The client closes the connection.
    Close,
}

/// A command with its part of the connection's backlog.
pub(super) struct Queued {
    pub(super) command: Command,
    pub(super) _place: Place,
}

/// A message from a client, as far as it has arrived.
pub(super) struct Received {
    /// The first transfer, with what later ones have added.
    pub(super) transfer: Transfer,
    pub(super) frames: u32,
    pub(super) message: Vec<u8>,
    /// True if its bytes are discarded.
    pub(super) is_too_large: bool,
    /// What it holds of the node's budgets for incomplete messages.
    pub(super) memory: Vec<Arc<BytePermit>>,
}

impl Received {
    pub(super) fn new(mut transfer: Transfer) -> Self {
        transfer.state = transfer.state.and_then(transaction_only);
        Self { transfer, frames: 1, message: Vec::new(), is_too_large: false, memory: Vec::new() }
    }

    pub(super) fn continue_with(&mut self, next: Transfer) {
        self.frames = self.frames.wrapping_add(1);
        self.transfer.is_settled |= next.is_settled;
        self.transfer.is_aborted |= next.is_aborted;
        self.transfer.state = self.transfer.state.take().or_else(|| transaction_only(next.state?));
    }

    /// Returns the memory of its state.
    pub(super) fn state_bytes(&self) -> usize {
        if let Some(State::Transactional(id, _)) = &self.transfer.state { id.len() } else { 0 }
    }
}

/// No other state of a transfer means anything, because links are not resumed.
fn transaction_only(state: State) -> Option<State> {
    if let State::Transactional(id, _) = state { Some(State::Transactional(id, None)) } else { None }
}

/// The reason why a session ends.
enum Stop {
    /// The client has ended it.
    Requested,
    /// The client has closed the connection.
    Closed,
    /// The client is gone, or the node closes the connection.
    Lost,
    Session(Error),
    Connection(Exception),
}

impl From<Exception> for Stop {
    fn from(exception: Exception) -> Self {
        Self::Connection(exception)
    }
}

/// What the channel as a whole is refused ends the connection, because clients recover from that.
impl From<Refusal> for Stop {
    fn from(refusal: Refusal) -> Self {
        Self::Connection(refusal.into())
    }
}

type Step<T = ()> = Result<T, Stop>;

pub(super) struct Session {
    shared: Arc<Shared>,
    connection: Connection,
    guest: Guest,
    channel: Channel,
    inbox: mpsc::Receiver<Queued>,
    wire: Wire,
    /// By their handles, which are the same on both sides.
    links: BTreeMap<u32, Link>,
    /// The handles of the consumers, by their tags.
    consumers: BTreeMap<Arc<str>, u32>,
    /// The messages of the client that wait for their queues, in order.
    unconfirmed: VecDeque<Unconfirmed>,
    unsettled: Unsettled,
    transactions: Transactions,
}

impl Session {
    pub(super) fn new(
        shared: Arc<Shared>,
        connection: Connection,
        guest: Guest,
        channel: Channel,
        number: u16,
        inbox: mpsc::Receiver<Queued>,
    ) -> Box<Self> {
        Box::new(Self {
            wire: Wire::new(Arc::clone(&shared.outbox), number, shared.terms.frame_max),
            shared,
            connection,
            guest,
            channel,
            inbox,
            links: BTreeMap::new(),
            consumers: BTreeMap::new(),
            unconfirmed: VecDeque::new(),
            unsettled: Unsettled::default(),
            transactions: Transactions::default(),
        })
    }

    /// Serves the session until it ends.
    pub(super) async fn serve(self: Box<Self>, begin: Begin) {
        let shared = Arc::clone(&self.shared);
        // Without an answer, the client would wait for ever on a connection that looks healthy.
        if AssertUnwindSafe(self.run(begin)).catch_unwind().await.is_err() {
            shared.fail(Exception::new(Code::InternalError, "a session failed; see the log of the node"));
        }
    }

    async fn run(mut self: Box<Self>, begin: Begin) {
        let Err(stop) = self.work(begin).await;
        if matches!(stop, Stop::Requested | Stop::Closed) {
            Box::pin(self.leave()).await;
        }
        self.wire.flush();
        let Self { shared, channel, mut inbox, mut wire, .. } = *self;
        let error = match stop {
            Stop::Session(error) => Some(Box::new(error)),
            Stop::Requested => None,
            Stop::Closed | Stop::Lost => return channel.close().await,
            Stop::Connection(exception) => {
                shared.fail(exception);
                drop(inbox);
                return channel.close().await;
            }
        };
        let awaits_end = error.is_some();
        let closed = async {
            // First, so that a client that sees the session ended finds its unsettled messages in their queues.
            channel.close().await;
            wire.send(&Performative::End(error));
        };
        let discarded = async {
            let is_end = |queued: Queued| matches!(queued.command, Command::Performative(Performative::End(_)));
            while awaits_end && inbox.recv().await.is_some_and(|queued| !is_end(queued)) {}
        };
        tokio::join!(closed, discarded);
    }

    async fn work(&mut self, begin: Begin) -> Step<std::convert::Infallible> {
        self.channel.select_confirms()?;
        self.room().await?;
        self.wire.begin(begin);
        loop {
            tokio::select! {
                queued = self.inbox.recv() => self.take_turn(queued.ok_or(Stop::Lost)?).await?,
                event = next_event(&mut self.channel, &self.shared.outbox) => self.send_events(event).await?,
            }
            self.wire.flush();
        }
    }

    /// Carries out the commands that have gathered, so that the service gets them together.
    async fn take_turn(&mut self, first: Queued) -> Step {
        let mut next = Some(first);
        let mut count = 0;
        while let Some(queued) = next {
            // Any command may cause an answer.
            if !self.shared.outbox.takes_deliveries() {
                self.room().await?;
            }
            self.carry_out(queued.command).await?;
            count += 1;
            next = if count < COMMANDS_PER_TURN { self.inbox.try_recv().ok() } else { None };
        }
        self.confirm_settlements().await?;
        if count == COMMANDS_PER_TURN {
            self.wire.flush();
            tokio::task::yield_now().await;
        }
        Ok(())
    }

    async fn carry_out(&mut self, command: Command) -> Step {
        let performative = match command {
            Command::Transfer(received) => return self.receive(received).await,
            Command::Close => return Err(Stop::Closed),
            Command::Performative(performative) => performative,
        };
        match performative {
            Performative::Flow(flow) => self.flow(flow),
            Performative::Disposition(disposition) if disposition.role == Role::Receiver => self.settle(disposition),
            // The node has settled what the client sends.
            Performative::Disposition(_) => Ok(()),
            // On the heap, so that an idle session needs little memory.
            Performative::Attach(attach) => Box::pin(self.attach(*attach)).await,
            Performative::Detach(detach) => Box::pin(self.detach(detach)).await,
            Performative::End(_) => Err(Stop::Requested),
            _ => Err(Exception::new(Code::CommandInvalid, "the connection is open already").into()),
        }
    }

    fn flow(&mut self, flow: Flow) -> Step {
        self.wire.take_window(&flow);
        let mut state = None;
        if let Some(asked) = flow.link {
            state = match self.links.get_mut(&asked.handle).ok_or_else(|| unattached(asked.handle))? {
                Link::Inbound(link) => Some(link.take_flow(asked)),
                Link::Outbound(link) => Some(link.take_flow(asked, &mut self.channel, &mut self.wire)),
                Link::Detached => return Ok(()),
            };
        }
        if flow.echo {
            self.wire.send_flow(state);
        }
        self.channel.suspend_deliveries(self.wire.is_waiting());
        Ok(())
    }

    /// Sends `first`, and the events that are ready as far as there is room.
    async fn send_events(&mut self, first: Event) -> Step {
        let mut next = Some(first);
        while let Some(event) = next {
            for (handle, error) in self.send_event(event)? {
                Box::pin(self.fail_link(handle, error)).await;
            }
            next = if self.shared.outbox.takes_deliveries() { self.channel.try_event() } else { None };
        }
        Ok(())
    }

    /// Returns the links that have to be detached, with the reasons.
    fn send_event(&mut self, event: Event) -> Step<Vec<(u32, Error)>> {
        let handle_of = |tag: &Arc<str>| self.consumers.get(tag).copied();
        let failed = match event {
            Event::Deliver { consumer, delivery } => handle_of(&consumer).and_then(|it| self.deliver(it, delivery)),
            Event::Confirm { sequence, outcome, .. } => return Ok(self.confirm(sequence, &outcome)),
            Event::Drained(consumer) => {
                if let Some(Link::Outbound(link)) = handle_of(&consumer).and_then(|it| self.links.get_mut(&it)) {
                    link.end_drain(&mut self.wire);
                }
                None
            }
            Event::Cancelled(consumer) => {
                handle_of(&consumer).map(|it| (it, Error::new(condition::RESOURCE_DELETED, "the queue was deleted")))
            }
            Event::TimedOut(consumer, refusal) => handle_of(&consumer).map(|it| (it, refusal.into())),
            Event::Failed(refusal) => return Err(refusal.into()),
            Event::Return(_) => None,
        };
        Ok(Vec::from_iter(failed))
    }

    /// Sends deliveries and outcomes during a wait.
    async fn serve_until<T>(&mut self, wait: impl Future<Output = T>) -> Step<T> {
        let mut wait = pin!(wait);
        loop {
            self.wire.flush();
            tokio::select! {
                biased;
                done = &mut wait => return Ok(done),
                event = next_event(&mut self.channel, &self.shared.outbox) => self.send_events(event).await?,
            }
        }
    }

    async fn room(&mut self) -> Step {
        Ok(keeping_up(&mut self.channel, self.shared.room()).await?)
    }

    async fn charge_request(&mut self) -> Step {
        self.wire.flush();
        Ok(keeping_up(&mut self.channel, self.shared.charge_request()).await?)
    }
}

fn unattached(handle: u32) -> Stop {
    Stop::Session(Error::new(condition::UNATTACHED_HANDLE, format!("no link has the handle {handle}")))
}
