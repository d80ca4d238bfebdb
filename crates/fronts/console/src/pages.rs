//! The pages, by section.

mod access;
mod amqp;
mod audit;
mod clients;
mod dead;
mod find;
mod groups;
mod message;
mod messages;
mod mirrors;
mod nodes;
mod overview;
mod queue;
mod queues;
mod schedules;
mod tokens;
mod topics;
mod webhooks;

pub(super) use self::access::{Rules, Users};
pub(super) use self::amqp::{Bindings, Connections, Consumers, Exchange, Exchanges, NamedQueues, VirtualHosts};
pub(super) use self::audit::Audit;
pub(super) use self::clients::Clients;
pub(super) use self::dead::{DeadLetters, DeadQueues};
pub(super) use self::find::Find;
pub(super) use self::groups::{Group, Groups};
pub(super) use self::message::Message;
pub(super) use self::messages::Messages;
pub(super) use self::mirrors::Mirrors;
pub(super) use self::nodes::Nodes;
pub(super) use self::overview::Overview;
pub(super) use self::queue::Queue;
pub(super) use self::queues::Queues;
pub(super) use self::schedules::{Schedule, Schedules};
pub(super) use self::tokens::Tokens;
pub(super) use self::topics::{Topic, Topics};
pub(super) use self::webhooks::{Webhook, Webhooks};
