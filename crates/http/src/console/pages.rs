//! The pages, by section.

mod access;
mod audit;
mod dead;
mod groups;
mod messages;
mod nodes;
mod overview;
mod queues;
mod topics;
mod webhooks;

pub(super) use self::access::{Rules, Users};
pub(super) use self::audit::Audit;
pub(super) use self::dead::{DeadLetters, DeadQueues, reason_of};
pub(super) use self::groups::{Group, Groups};
pub(super) use self::messages::Messages;
pub(super) use self::nodes::Nodes;
pub(super) use self::overview::Overview;
pub(super) use self::queues::{Queue, Queues};
pub(super) use self::topics::{Topic, Topics};
pub(super) use self::webhooks::{Webhook, Webhooks};
