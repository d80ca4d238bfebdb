//! Serves one connection: reads commands, has them carried out in order, and writes answers and the messages of channels.
//!
//! Invariant: a client that goes away interrupts only a blocked read. So a transaction that has begun is carried out.

use std::collections::VecDeque;
use std::future::{pending, poll_fn};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::Poll;
use std::time::Duration;

use highwater_runtime::Seldom;
use highwater_runtime::admission::ByteBudget;
use highwater_runtime::clock::Clock;
use highwater_runtime::shutdown::Shutdown;
use highwater_service::Budget;
use highwater_service::front::Connection;
use tokio::time::{Sleep, sleep, timeout};

use crate::codec::{Command, Decoder, Malformed};
use crate::error::{Error, Result};
use crate::front::Redis;
use crate::limits::{COMMAND, FREE_BYTES, GUEST_COMMAND, MEMORY_TIMEOUT};
use crate::peer::Peer;
use crate::wire::Wire;

/// The time that a client gets to read its last answers.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);
/// The interval at which a command that has no memory tries again.
const MEMORY_PAUSE: Duration = Duration::from_millis(20);

struct Served {
    front: Arc<Redis>,
    wire: Wire,
    decoder: Decoder,
    peer: Peer,
    closing: Shutdown,
    /// Resolves when the node stops or is cut off, or the login ends.
    ending: Option<Seldom<()>>,
    /// The number of logins that `ending` was made for.
    logins: u64,
    /// Runs while a command is incomplete.
    command_timer: Option<Pin<Box<Sleep>>>,
}

pub(crate) async fn serve(front: Arc<Redis>, Connection { stream, peer: address, guest, closing, .. }: Connection) {
    let enrolment = front.roster.enrol(address, Clock::system().instant());
    let peer = Peer::new(guest, enrolment);
    let (wire, decoder) = (Wire::new(stream), Decoder::default());
    let mut served =
        Served { front, wire, decoder, peer, closing, ending: None, logins: u64::MAX, command_timer: None };
    if let Err(error) = served.run().await {
        let (peer, reason) = (address.map(tracing::field::display), &error.text);
        match served.front.logged.is_first(address.map(|address| address.ip())) {
            true => tracing::warn!(peer, ?reason, "closed a Redis connection (this is logged once for each address)"),
            false => tracing::debug!(peer, ?reason, "closed a Redis connection"),
        }
        served.peer.reply.error(&error);
    }
    served.send();
    let Served { mut wire, peer, .. } = served;
    drop(peer);
    let close = async {
        poll_fn(|context| if (wire.write(context), wire.is_flushed()).1 { Poll::Ready(()) } else { Poll::Pending })
            .await;
        wire.close().await;
    };
    let _slow = timeout(CLOSE_TIMEOUT, close).await;
}

impl Served {
    async fn run(&mut self) -> Result<()> {
        let (mut commands, mut fault) = (VecDeque::new(), None);
        loop {
            self.follow_login();
            if commands.is_empty() && fault.is_none() {
                fault = self.decode(&mut commands).err();
            }
            let is_over =
                self.peer.has_quit || (self.wire.is_broken || self.ending.is_none()) && !self.peer.is_in_exec();
            if is_over {
                return Ok(());
            }
            if !commands.is_empty() && self.wire.has_room() {
                self.carry_out(&mut commands).await;
                // The commands of a pipeline may never have to wait.
                tokio::task::coop::consume_budget().await;
                continue;
            }
            if commands.is_empty() {
                if let Some(Malformed(reason)) = fault {
                    return Err(Error::new(format!("ERR Protocol error: {reason}")));
                }
                self.peer.write_notices(FREE_BYTES.saturating_sub(self.wire.unsent_bytes()))?;
            }
            self.send();
            if commands.is_empty() && self.wire.is_input_over && self.wire.is_flushed() {
                return Ok(());
            }
            self.wait(commands.is_empty()).await?;
        }
    }

    fn follow_login(&mut self) {
        if std::mem::replace(&mut self.logins, self.peer.logins) == self.peer.logins {
            return;
        }
        self.wire.forget_input_permit();
        let (closing, turned_away) = (self.closing.requested(), self.peer.guest.turned_away());
        let ended = self.peer.session.as_ref().map_or_else(|| Box::pin(pending()) as _, |session| session.ended());
        self.ending = Some(Seldom::new(async move {
            tokio::select! {
                () = closing => {}
                () = turned_away => {}
                () = ended => {}
            }
        }));
    }

    /// Decodes the commands that have arrived; before a login only one, because the next may exceed the bounds of a guest.
    fn decode(&mut self, commands: &mut VecDeque<Command>) -> Result<(), Malformed> {
        let is_guest = self.peer.session.is_none();
        while let Some(command) =
            self.decoder.next(&mut self.wire.input, if is_guest { GUEST_COMMAND } else { COMMAND })?
        {
            commands.push_back(command);
            self.command_timer = None;
            if is_guest {
                break;
            }
        }
        Ok(())
    }

    fn send(&mut self) {
        let Self { front, peer: Peer { reply, session, .. }, wire, .. } = self;
        wire.send(reply, || front.resources.reader_memory.share_of(session.as_ref().and_then(|it| it.holder())));
    }

    /// Carries out the first commands, and writes earlier answers meanwhile.
    async fn carry_out(&mut self, commands: &mut VecDeque<Command>) {
        if self.peer.reply.bytes.len() >= FREE_BYTES
            || !self.peer.reply.permits.is_empty()
            || self.peer.may_block(commands)
        {
            self.send();
        }
        let (is_blocked, Self { peer, wire, ending, .. }) = (Arc::clone(&self.peer.is_blocked), self);
        let mut step = pin!(peer.step(commands));
        poll_fn(|context| {
            let stepped = step.as_mut().poll(context);
            wire.write(context);
            if stepped.is_ready() || !is_blocked.load(Ordering::Relaxed) {
                return stepped;
            }
            while !wire.is_input_over && wire.input.len() < FREE_BYTES && wire.poll_read(context).is_ready() {}
            let is_gone = wire.is_input_over || wire.is_broken;
            ending.take_if(|ending| is_gone || Pin::new(ending).poll(context).is_ready());
            if ending.is_some() { Poll::Pending } else { Poll::Ready(()) }
        })
        .await;
    }

    /// Waits until there is something to do. With `wants_input`, all commands that have arrived are carried out.
    async fn wait(&mut self, wants_input: bool) -> Result<()> {
        let Self { front, wire, peer, ending, command_timer, .. } = self;
        let (limit, reads) = (front.resources.client_timeout, wants_input && !wire.is_input_over);
        let was_stalled = !wire.has_room() || wire.unsent_bytes() >= FREE_BYTES;
        if reads && !wire.input.is_empty() {
            command_timer.get_or_insert_with(|| Box::pin(sleep(limit)));
        }
        let budget =
            || front.resources.budgets.share(Budget::LargeMessages, peer.session.as_ref().and_then(|it| it.holder()));
        if reads && !wire.cover_input(peer.queued_bytes(), budget) {
            Box::pin(until_covered(wire, peer.queued_bytes(), budget())).await?;
        }
        let mut notices = pin!(async {
            match &peer.subscriber {
                Some(subscriber) if was_stalled => subscriber.broken().await,
                Some(subscriber) if wants_input => subscriber.filled().await,
                _ => pending().await,
            }
        });
        let mut write_timer = None;
        poll_fn(|context| {
            if wire.write(context) && (was_stalled || !reads) || reads && wire.poll_read(context).is_ready() {
                return Poll::Ready(Ok(()));
            }
            if ending.take_if(|ending| Pin::new(ending).poll(context).is_ready()).is_some() {
                return Poll::Ready(Ok(()));
            }
            if notices.as_mut().poll(context).is_ready() {
                return Poll::Ready(if was_stalled { Err(peer.loss()) } else { Ok(()) });
            }
            let mut has_run_out = |timer: &mut Pin<Box<Sleep>>| timer.as_mut().poll(context).is_ready();
            if !wire.is_flushed() && has_run_out(write_timer.get_or_insert_with(|| Box::pin(sleep(limit)))) {
                return Poll::Ready(Err(Error::new(format!("ERR the client has not read its answers for {limit:?}"))));
            }
            match command_timer.as_mut().filter(|_| reads).is_some_and(has_run_out) {
                true => {
                    Poll::Ready(Err(Error::new(format!("ERR the rest of a command has not arrived within {limit:?}"))))
                }
                false => Poll::Pending,
            }
        })
        .await
    }
}

/// Waits for memory for the input. Connections that hold a part may wait for each other, so one that waits too long gives up.
async fn until_covered(wire: &mut Wire, other: usize, budget: ByteBudget) -> Result<()> {
    let covered = async {
        while !wire.cover_input(other, || budget.clone()) {
            sleep(MEMORY_PAUSE).await;
        }
    };
    timeout(MEMORY_TIMEOUT, covered)
        .await
        .map_err(|_| "TRYAGAIN there is no memory for this command; send fewer large ones at once".into())
}
