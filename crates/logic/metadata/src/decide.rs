//! Decisions: an image and a command result in records and a reply, or in a refusal.
//!
//! The functions are pure. They need the newest image: the committed one with all proposed records applied.
//!
//! Invariant: the reply describes the image after the records are replayed.

mod access;
mod access_keys;
mod accounts;
mod autopilot;
mod groups;
mod levels;
mod manual;
mod mirrors;
mod moves;
mod nodes;
mod quotas;
mod restore;
mod schedules;
mod shares;
mod sharing;
mod sqs;
mod streams;
mod subscriptions;
mod tiering;
mod tokens;
mod topics;
mod topology;
mod users;
mod webhooks;

use highwater_types::ProducerId;

pub(crate) use self::access::invalid as invalid_rule;
pub use self::nodes::removal;
use crate::command::{Command, CommandError, Context, Decision, Reply};
use crate::image::MetadataImage;
use crate::record::MetadataRecord;

/// Decides a command.
///
/// # Errors
/// [`CommandError`] when the command is refused; then nothing changes.
pub fn decide(image: &MetadataImage, command: &Command, context: &Context) -> Result<Decision, CommandError> {
    match (command, image.cluster()) {
        (Command::FormCluster { .. }, Some(cluster)) => return Err(CommandError::AlreadyFormed { cluster }),
        (Command::FormCluster { .. }, None) | (_, Some(_)) => {}
        (_, None) => return Err(CommandError::NotFormed),
    }
    let decision = carry_out(image, command, context)?;
    shares::check(image, &decision.records, context)?;
    if !matches!(command, Command::Mirror { .. } | Command::FormCluster { .. }) && image.mirrors().len() > 0 {
        mirrors::check_others(image, &decision.records)?;
    }
    Ok(restore::with_remains(image, decision, context))
}

fn carry_out(image: &MetadataImage, command: &Command, context: &Context) -> Result<Decision, CommandError> {
    match command {
        Command::FormCluster { cluster, nodes, feature_level } => {
            restore::form(image, nodes::formation(*cluster, nodes, *feature_level), context)
        }
        Command::RegisterNode(node) => nodes::register(image, node),
        Command::JoinNode(command) => nodes::join(image, command),
        Command::SetNodeState { node, state } => nodes::set_state(image, *node, *state),
        Command::ReplaceNode { node, by } => nodes::replace(image, *node, *by),
        Command::FenceNode { node } => nodes::set_fenced(image, *node, true),
        Command::UnfenceNode { node } => nodes::set_fenced(image, *node, false),
        Command::RemoveNode { node } => nodes::remove(image, *node),
        Command::CreateTopic(command) => topics::create(image, command, None, context),
        Command::CreateTopicOn(on) => topics::create(image, &on.command, Some(&on.nodes), context),
        Command::DeleteTopic { name } => topics::delete(image, name),
        Command::DeleteTopicWithId { topic } => {
            done(image.topic_by_id(*topic).map(|topic| topics::deletion(image, topic)).unwrap_or_default())
        }
        Command::AlterTopic(command) => topology::within_policies(image, topics::alter(image, command, None, context)?),
        Command::AlterTopicOn(on) => {
            topology::within_policies(image, topics::alter(image, &on.command, Some(&on.nodes), context)?)
        }
        Command::SetReplicas { name, replicas } => topics::set_replicas(image, name, *replicas),
        Command::MoveReplicas { partition, target } => moves::begin(image, *partition, target, &context.policy),
        Command::ResizePartition { partition, target } => moves::resize(image, *partition, target, context),
        Command::CancelMove { partition } => moves::cancel(image, *partition),
        Command::FinishMove { partition, generation } => moves::finish(image, *partition, *generation),
        Command::PreferLeader { partition, node } => moves::prefer(image, *partition, *node),
        Command::SetBalancing { is_on } => autopilot::set_balancing(image, *is_on),
        Command::SetAutopilot { is_on } => autopilot::set(image, *is_on, context),
        Command::SetStanding { node, standing } => autopilot::set_standing(image, *node, *standing),
        Command::GrowReplicas { topic } => topics::grow_replicas(image, *topic),
        Command::RaiseFeatureLevel => levels::raise(image, context),
        Command::SetUser { user, mode, node_secret } => users::set(image, user, *mode, node_secret, context),
        Command::EnsureNodeSecret { secret } => users::ensure_node_secret(image, secret, context),
        Command::RemoveUser { name } => users::remove(image, name),
        Command::SetRoles { name, roles } => users::set_roles(image, name, roles),
        Command::SetAdmin { name, is_admin } => users::set_admin(image, name, *is_admin),
        Command::Account(command) => accounts::decide(image, command, context),
        Command::AddRules { rules } => access::add(image, rules, context),
        Command::RemoveRules { rules } => access::remove(image, rules),
        Command::SetWebhook(webhook) => webhooks::set(image, webhook, context),
        Command::RotateWebhookSecret { name, secret, overlap_ms } => {
            webhooks::rotate(image, name, secret, *overlap_ms, context)
        }
        Command::RemoveWebhook { name } => webhooks::remove(image, name),
        Command::Schedule(command) => schedules::decide(image, command, context),
        Command::CreateAccessKey(key) => access_keys::create(image, key, context),
        Command::RemoveAccessKey { name } => access_keys::remove(image, name),
        Command::CreateToken(token) => tokens::create(image, token, context),
        Command::RemoveToken { name } => tokens::remove(image, name),
        Command::AlterQuota { entity, changes } => quotas::alter(image, entity, changes, context),
        Command::ConfigureGroup { group, change } => groups::configure(image, group, change, context),
        Command::Topology(request) => topology::decide(image, request, context),
        Command::NoteBucket(found) => tiering::note_bucket(image, *found, context),
        Command::Remains { topic, command } => restore::decide(image, *topic, command, context),
        Command::Mirror { name, command } => mirrors::decide(image, name, command, context),
        Command::Sqs(command) => sqs::decide(image, command, context),
        Command::AllocateProducerIds { count } => allocate_producer_ids(image, *count),
    }
}

fn allocate_producer_ids(image: &MetadataImage, count: u32) -> Result<Decision, CommandError> {
    let first = image.producer_id_next();
    let next = first.get().checked_add(i64::from(count)).ok_or(CommandError::ProducerIdsExhausted { count })?;
    Ok(Decision {
        records: vec![MetadataRecord::ProducerIdsReserved { next: ProducerId::new(next) }],
        reply: Reply::ProducerIds { first, count },
    })
}

fn done(records: Vec<MetadataRecord>) -> Result<Decision, CommandError> {
    Ok(Decision { records, reply: Reply::Done })
}

fn unchanged() -> Result<Decision, CommandError> {
    done(Vec::new())
}
