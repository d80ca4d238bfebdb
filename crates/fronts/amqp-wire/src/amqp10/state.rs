//! The states of deliveries, and the messages that control transactions.

use bytes::Bytes;
use highwater_routing::amqp10::{Invalid, Value, put_composite};

use super::Error;
use super::fields::{Fields, Map, Read, code};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum State {
    /// A part has arrived. This is no outcome.
    Received,
    Accepted,
    Rejected(Option<Box<Error>>),
    Released,
    Modified {
        is_failed: bool,
        is_undeliverable_here: bool,
        annotations: Map,
    },
    /// The transaction with this id has begun.
    Declared(Bytes),
    /// The outcome counts when the transaction with this id is committed.
    Transactional(Bytes, Option<Box<State>>),
}

impl State {
    pub fn rejected(error: Error) -> Self {
        Self::Rejected(Some(Box::new(error)))
    }

    pub(super) fn read(value: Value<'_>) -> Read<Option<Self>> {
        let Some((code, mut fields)) = Fields::of(value, "state")? else { return Ok(None) };
        Ok(Some(match code {
            code::RECEIVED => Self::Received,
            code::ACCEPTED => Self::Accepted,
            code::REJECTED => Self::Rejected(Error::read(fields.value())?.map(Box::new)),
            code::RELEASED => Self::Released,
            code::MODIFIED => Self::Modified {
                is_failed: fields.flag("delivery-failed")?,
                is_undeliverable_here: fields.flag("undeliverable-here")?,
                annotations: fields.map("message-annotations")?,
            },
            code::DECLARED => Self::Declared(transaction_id(&mut fields)?),
            code::TRANSACTIONAL => {
                Self::Transactional(transaction_id(&mut fields)?, Self::read(fields.value())?.map(Box::new))
            }
            _ => return Err(Invalid::Field("state")),
        }))
    }

    pub(super) fn put(&self, out: &mut Vec<u8>) {
        match self {
            Self::Received => put_composite(out, code::RECEIVED, |fields| _ = fields.add(0_u32).add(0_u64)),
            Self::Accepted => put_composite(out, code::ACCEPTED, |_| ()),
            Self::Rejected(error) => {
                put_composite(out, code::REJECTED, |it| _ = it.add_some(error.as_deref(), Error::put))
            }
            Self::Released => put_composite(out, code::RELEASED, |_| ()),
            Self::Modified { is_failed, is_undeliverable_here, annotations } => {
                put_composite(out, code::MODIFIED, |fields| {
                    fields.add(*is_failed).add(*is_undeliverable_here).add(annotations.value());
                });
            }
            Self::Declared(id) => put_composite(out, code::DECLARED, |fields| _ = fields.add(&**id)),
            Self::Transactional(id, outcome) => put_composite(out, code::TRANSACTIONAL, |fields| {
                fields.add(&**id).add_some(outcome.as_deref(), Self::put);
            }),
        }
    }
}

/// The body of a message to a transaction coordinator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Control {
    Declare { is_distributed: bool },
    Discharge { id: Bytes, is_rollback: bool },
}

impl Control {
    /// # Errors
    /// When the checked value is neither of the two.
    pub fn read(value: Value<'_>) -> Read<Self> {
        match Fields::of(value, "body")? {
            Some((code::DECLARE, mut fields)) => Ok(Self::Declare { is_distributed: fields.value() != Value::Null }),
            Some((code::DISCHARGE, mut fields)) => {
                Ok(Self::Discharge { id: transaction_id(&mut fields)?, is_rollback: fields.flag("fail")? })
            }
            _ => Err(Invalid::Other("a coordinator takes only declare and discharge")),
        }
    }

    pub fn put(&self, out: &mut Vec<u8>) {
        match self {
            Self::Declare { is_distributed } => {
                put_composite(out, code::DECLARE, |fields| _ = fields.add(is_distributed.then_some(true)));
            }
            Self::Discharge { id, is_rollback } => {
                put_composite(out, code::DISCHARGE, |fields| _ = fields.add(&**id).add(*is_rollback));
            }
        }
    }
}

fn transaction_id(fields: &mut Fields<'_>) -> Read<Bytes> {
    fields.binary("txn-id")?.ok_or(Invalid::Field("txn-id"))
}
