//! Translates the broker's words for queues into those of the history.

use highwater_groups::queue::command::SettleError;
use highwater_groups::queue::{AckToken, Acquired, DeathCause, EntryState, Outcome, Queue, QueueConfig, Settled};
use highwater_groups::queue::{Entry as QueueEntry, Order};
use highwater_tests::history::queue::{self, Cause, Entry, Lease, Message, Settings, Token};
use highwater_types::Offset;

use crate::history::Answer;

pub fn settings(config: &QueueConfig) -> Settings {
    let QueueConfig { lease_ms, attempts_max, order, .. } = *config;
    Settings { lease_ms, attempts_max, keeps_key_order: order == Order::Key }
}

fn token(AckToken { offset, nonce, serial }: AckToken) -> Token {
    Token { offset: offset.get(), leader: nonce.get(), serial: serial.get() }
}

pub fn leased(acquired: &Acquired) -> Answer {
    let lease = |lease: &highwater_groups::queue::Lease| Lease { token: token(lease.token), attempt: lease.attempt };
    Answer::Leased { leases: acquired.leases.iter().map(lease).collect() }
}

pub fn outcomes(outcomes: &[(AckToken, Outcome)]) -> Vec<(Token, queue::Outcome)> {
    let translate = |outcome: &Outcome| match outcome {
        Outcome::Ack | Outcome::AckWithResult(_) | Outcome::Vanished | Outcome::Cancel => queue::Outcome::Ack,
        Outcome::Release | Outcome::Requeue | Outcome::Unsent | Outcome::Postpone { failure: None, .. } => {
            queue::Outcome::Release
        }
        Outcome::Fail { .. } | Outcome::Lost { .. } | Outcome::Hide { ms: 0 } | Outcome::Postpone { .. } => {
            queue::Outcome::Fail
        }
        Outcome::Reject { .. } => queue::Outcome::Reject,
        Outcome::Extend { lease_ms } | Outcome::Hide { ms: lease_ms } => queue::Outcome::Extend(*lease_ms),
    };
    outcomes.iter().map(|(at, outcome)| (token(*at), translate(outcome))).collect()
}

pub fn settled(results: &[Result<Settled, SettleError>]) -> Answer {
    let translate = |result: &Result<Settled, SettleError>| match result {
        Err(_) => queue::Settled::Refused,
        Ok(Settled::Acked) => queue::Settled::Acked,
        Ok(Settled::AlreadyDone) => queue::Settled::AlreadyDone,
        Ok(Settled::Released) => queue::Settled::Released,
        Ok(Settled::WillRetry { attempts, .. }) => queue::Settled::WillRetry(*attempts),
        Ok(Settled::Dead { cause }) => queue::Settled::Dead(cause_of(*cause)),
        Ok(Settled::Extended { .. }) => queue::Settled::Extended,
    };
    Answer::Settled { results: results.iter().map(translate).collect() }
}

/// Returns what a queue knows about a message.
pub fn message(queue: &Queue, offset: u64) -> Message {
    let at = Offset::new(offset).unwrap();
    let entry = |entry: &QueueEntry| Entry {
        cause: if let EntryState::Dead { cause, .. } = entry.state { Some(cause_of(cause)) } else { None },
        attempts: entry.attempts,
        is_redriven: entry.is_redriven,
        journal: entry.journal.iter().map(|attempt| attempt.number).collect(),
    };
    Message { offset, is_done: queue.is_done(at), entry: queue.entry(at).map(entry) }
}

fn cause_of(cause: DeathCause) -> Cause {
    match cause {
        DeathCause::AttemptsSpent => Cause::AttemptsSpent,
        DeathCause::Rejected => Cause::Rejected,
        DeathCause::Expired => Cause::Expired,
    }
}
