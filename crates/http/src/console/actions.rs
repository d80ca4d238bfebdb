//! The actions, by what they change.

mod access;
mod groups;
mod nodes;
mod queues;
mod topics;
mod webhooks;

pub(super) use self::access::{ChangeRule, CreateUser, DeleteUser, SetPassword, SetRoles};
pub(super) use self::groups::Seek;
pub(super) use self::nodes::{Balance, Drain, MovePartition};
pub(super) use self::queues::{MoveDeadLetters, Pause};
pub(super) use self::topics::{AddPartitions, ChangeSetting, CreateTopic, DeleteTopic, SendMessage};
pub(super) use self::webhooks::{DeleteWebhook, TestWebhook};
