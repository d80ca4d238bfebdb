//! The transaction coordinator of a session.

use std::collections::BTreeMap;

use bytes::Bytes;
use highwater_amqp_wire::amqp10::{Control, Error, State, condition};
use highwater_routing::amqp10::Sections;
use highwater_service::messaging::{Channel, Transaction, Uncommitted};

use super::{Session, Step};
use crate::limits::TRANSACTIONS_MAX;

#[derive(Default)]
pub(super) struct Transactions {
    open: BTreeMap<Bytes, Open>,
    last_id: u64,
}

struct Open {
    transaction: Transaction,
    /// The handle of the link on which it was declared.
    handle: u32,
    /// Why it can only be rolled back. A client may commit before it has seen that a message was refused.
    failure: Option<String>,
}

impl Transactions {
    pub(super) fn get(&mut self, id: &Bytes) -> Result<&mut Transaction, Error> {
        self.open.get_mut(id).map(|open| &mut open.transaction).ok_or_else(unknown)
    }

    pub(super) fn fail(&mut self, id: &Bytes, error: &Error) {
        if let Some(open) = self.open.get_mut(id) {
            open.failure.get_or_insert_with(|| error.description.clone());
        }
    }

    pub(super) fn abort_those_of(&mut self, handle: u32, channel: &mut Channel) {
        for (_, open) in self.open.extract_if(.., |_, open| open.handle == handle) {
            channel.abort(open.transaction);
        }
    }

    fn declare(&mut self, handle: u32) -> Result<State, Error> {
        if self.open.len() >= TRANSACTIONS_MAX {
            let text = format!("a session may have {TRANSACTIONS_MAX} open transactions; end one first");
            return Err(Error::new(condition::RESOURCE_LIMIT_EXCEEDED, text));
        }
        self.last_id += 1;
        let id = Bytes::copy_from_slice(&self.last_id.to_be_bytes());
        self.open.insert(id.clone(), Open { transaction: Transaction::default(), handle, failure: None });
        Ok(State::Declared(id))
    }
}

impl Session {
    /// Carries out a message to the coordinator, and returns its outcome.
    pub(super) async fn control(&mut self, handle: u32, message: &[u8]) -> Step<Result<State, Error>> {
        match Sections::of(message).and_then(|sections| Control::read(sections.value()?)) {
            Err(invalid) => Ok(Err(invalid.into())),
            Ok(Control::Declare { is_distributed: true }) => {
                Ok(Err(Error::new(condition::NOT_IMPLEMENTED, "distributed transactions are not supported")))
            }
            Ok(Control::Declare { .. }) => Ok(self.transactions.declare(handle)),
            Ok(Control::Discharge { id, is_rollback }) => self.discharge(&id, is_rollback).await,
        }
    }

    async fn discharge(&mut self, id: &Bytes, is_rollback: bool) -> Step<Result<State, Error>> {
        let Some(Open { transaction, failure, .. }) = self.transactions.open.remove(id) else {
            return Ok(Err(unknown()));
        };
        if is_rollback || failure.is_some() {
            self.channel.abort(transaction);
            return Ok(match failure {
                Some(reason) if !is_rollback => Err(rolled_back(format!("the transaction was rolled back: {reason}"))),
                _ => Ok(State::Accepted),
            });
        }
        self.wire.flush();
        match self.channel.commit_transaction(transaction).await {
            Ok(()) => Ok(Ok(State::Accepted)),
            Err(Uncommitted::RolledBack(refusal)) => Ok(Err(rolled_back(refusal.text))),
            // Clients take only a lost connection for an unknown outcome.
            Err(Uncommitted::Unknown(refusal)) => Err(refusal.into()),
        }
    }
}

/// Qpid JMS takes the condition `amqp:transaction:rollback` for an unknown outcome, and any other one for a rollback.
fn rolled_back(reason: String) -> Error {
    Error::new(condition::PRECONDITION_FAILED, reason)
}

fn unknown() -> Error {
    Error::new(condition::UNKNOWN_TRANSACTION, "the transaction has ended, or belongs to another session")
}
