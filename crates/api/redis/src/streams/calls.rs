//! The calls to the leader of a stream, each with its rules and the type of its reply. All need feature level 18, and some
//! a later one.
//!
//! The replies were once one message, so their fields keep the numbers that they had there.

mod entries;
mod groups;
mod table;
mod values;

use futures_util::future::BoxFuture;
use highwater_api_core::Result;
use highwater_api_queues as queues;
use highwater_api_queues::{LeaderCall, Manner};
use highwater_types::wire::{self, DecodeError, Fields, Raw, Value};
use highwater_types::{FeatureLevel, message};

pub(super) use self::entries::*;
pub(super) use self::groups::*;
pub(crate) use self::table::register_calls;
pub(super) use self::values::*;
use super::leader::Leader;
use super::{Kind, leader};

/// The field of a reply to a queue's call that holds the reply of a stream.
const REPLY_FIELD: u32 = 14;

pub(super) trait StreamCall: Value + Send + Sync + 'static {
    /// See [`LeaderCall::PATH`].
    const PATH: &'static [u32];
    const RULES: Rules;

    type Reply: Value + Send;

    fn answer<'a>(&'a self, leader: &'a Leader<'_>) -> BoxFuture<'a, Result<Self::Reply>>;
}

/// What the two sides of a call have to know about it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Rules {
    pub(super) action: Action,
    /// The feature level that it needs beyond that of all streams, and what it is called in a refusal.
    pub(super) later_level: Option<(FeatureLevel, &'static str)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    Read,
    Wait,
    /// Changes the records or the key, which is not done to topics other than streams.
    ChangeStream,
    /// Takes messages, which a standby does not allow.
    Take,
    ChangeGroup,
    DeleteGroup,
    ReadValue,
    ChangeValue,
}

impl Action {
    pub(super) const fn only_reads(self) -> bool {
        matches!(self, Self::Read | Self::ReadValue)
    }

    /// Returns the topic of the key that the call needs; `None` if it may also go to a topic that is no stream.
    pub(super) const fn own_topic(self) -> Option<Kind> {
        match self {
            Self::ChangeStream => Some(Kind::Entries),
            Self::ReadValue | Self::ChangeValue => Some(Kind::Values),
            Self::Read | Self::Wait | Self::Take | Self::ChangeGroup | Self::DeleteGroup => None,
        }
    }

    pub(super) const fn manner(self) -> Manner {
        match self {
            Self::Read | Self::ReadValue => Manner::Repeatable,
            Self::Wait => Manner::Wait,
            Self::ChangeStream | Self::Take | Self::ChangeGroup | Self::DeleteGroup | Self::ChangeValue => {
                Manner::Change
            }
        }
    }
}

/// A call to a stream as it travels to the leader of a partition, like those of workers.
pub(super) struct OnStream<C>(pub(super) C);

impl<C: Value> Value for OnStream<C> {
    fn encode(&self, out: &mut Vec<u8>) {
        self.0.encode(out);
    }

    fn decode(raw: Raw<'_>) -> Result<Self, DecodeError> {
        C::decode(raw).map(Self)
    }
}

impl<C: StreamCall> LeaderCall for OnStream<C> {
    const PATH: &'static [u32] = C::PATH;
    const MANNER: Manner = C::RULES.action.manner();
    const IS_POLL: bool = true;

    type Reply = Enclosed<C::Reply>;

    fn answer<'a>(&'a self, leader: &'a queues::Leader<'_>) -> BoxFuture<'a, Result<Self::Reply>> {
        Box::pin(async move { leader::answer(leader, &self.0).await.map(Enclosed) })
    }
}

/// The reply of a stream as it travels back.
pub(super) struct Enclosed<R>(pub(super) R);

impl<R: Value> Value for Enclosed<R> {
    fn encode(&self, out: &mut Vec<u8>) {
        wire::put(REPLY_FIELD, &self.0, out);
    }

    fn decode(raw: Raw<'_>) -> Result<Self, DecodeError> {
        R::decode(Fields::of(raw)?.last(REPLY_FIELD)).map(Self)
    }
}

/// A reply that is a number.
#[derive(Debug, Default)]
pub(crate) struct Counted {
    pub(crate) count: u64,
}

message! { Counted { count = 1 } }

/// A reply that tells whether the call has had its effect.
#[derive(Debug, Default)]
pub(crate) struct Done {
    pub(crate) is_done: bool,
}

message! { Done { is_done = 1 } }

/// A reply with one answer for each item of the call.
#[derive(Debug)]
pub(crate) struct Flags {
    pub(crate) flags: Vec<bool>,
}

message! { Flags { flags = 7 } }
