//! The actions, by what they change.

mod access;
mod connections;
mod dead;
mod groups;
mod moves;
mod nodes;
mod policies;
mod queues;
mod replay;
mod routing;
mod schedules;
mod sns;
mod tenants;
mod tokens;
mod topics;
mod typed_message;
mod webhooks;

pub(super) use self::access::{ChangeRule, CreateUser, DeleteUser, SetPassword, SetRoles};
pub(super) use self::connections::CloseConnection;
pub(super) use self::dead::MoveDeadLetters;
pub(super) use self::groups::{DeleteGroup, Seek};
pub(super) use self::moves::{Balance, CancelMove, MovePartition, SetAutopilot, StopBalance};
pub(super) use self::nodes::Drain;
pub(super) use self::policies::{DeletePolicy, SetPolicy};
pub(super) use self::queues::{DeleteQueue, MoveMessage, Pause, PurgeQueue, SetQueue};
pub(super) use self::replay::{KeepHistory, ReplayQueue};
pub(super) use self::routing::{ChangeBinding, CreateSqsQueue, DeclareQueue, PublishToExchange};
pub(super) use self::schedules::{DeleteSchedule, PauseSchedule, SetSchedule};
pub(super) use self::sns::{CreateSnsTopic, DeleteSnsTopic};
pub(super) use self::tenants::LimitTenant;
pub(super) use self::tokens::{CreateToken, DeleteToken};
pub(super) use self::topics::{AddPartitions, ChangeSetting, CreateTopic, DeleteTopic, SendMessage};
pub(super) use self::typed_message::TypedMessage;
pub(super) use self::webhooks::{DeleteWebhook, TestWebhook};
