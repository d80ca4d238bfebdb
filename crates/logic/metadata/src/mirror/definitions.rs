//! The definitions that a standby takes from its source: users, permissions, exchanges, queues, and what belongs to them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use highwater_routing::topology::{Change, Destination, Home, Queue, QueueId, VhostSettings};
use highwater_types::TopicId;

use super::Mirror;
use crate::quota::Quota;
use crate::{MetadataImage, MetadataRecord, SqsQueue, record};

impl Mirror {
    /// Returns the records that give a standby the definitions of its source. Those of topics that are not copied are left out.
    pub fn definition_changes(&self, image: &MetadataImage, source: &MetadataImage) -> Vec<MetadataRecord> {
        let copies = image.mirrored_topics(&self.name).filter_map(|(topic, copy)| Some((copy.source_id?, topic.id)));
        let copies: BTreeMap<TopicId, TopicId> = copies.collect();
        let wanted = self.definitions(source).into_iter().filter_map(|record| for_copies(record, source, &copies));
        let wanted: Vec<_> = wanted.collect();
        let kept: BTreeSet<Bytes> = wanted.iter().map(bytes).collect();
        // These replace what has the same name. A part of the topology has to be deleted first.
        let replacing = wanted.iter().filter(|record| !matches!(record, MetadataRecord::Topology(_)));
        let replaced: BTreeSet<Bytes> = replacing.filter_map(inverse).map(|record| bytes(&record)).collect();
        let outdated = self.definitions(image).into_iter().rev().filter(|record| !kept.contains(&bytes(record)));
        let mut records: Vec<_> =
            outdated.filter_map(|it| inverse(&it)).filter(|it| !replaced.contains(&bytes(it))).collect();
        // A deletion takes bindings and exchanges with it, which are then declared again.
        let mut rest = image.clone();
        records.iter().for_each(|record| rest.replay(record));
        let present: BTreeSet<Bytes> = self.definitions(&rest).iter().map(bytes).collect();
        records.extend(wanted.into_iter().filter(|record| !present.contains(&bytes(record))));
        records
    }

    /// Returns whether a record changes something that a standby takes from its source.
    pub(crate) fn is_definition(&self, image: &MetadataImage, record: &MetadataRecord) -> bool {
        let user = match record {
            MetadataRecord::UserSet(user) => Some(&user.name),
            MetadataRecord::UserRemoved { name } => Some(name),
            MetadataRecord::RuleAdded(rule) | MetadataRecord::RuleRemoved(rule) => Some(&rule.user),
            MetadataRecord::PermissionSet(permission) => Some(&permission.scope.user),
            MetadataRecord::PermissionRemoved(scope) => Some(&scope.user),
            MetadataRecord::TokenSet(token) => Some(&token.user),
            MetadataRecord::TokenRemoved { digest } => image.token(digest).map(|token| &token.user),
            MetadataRecord::AccessKeySet(key) => Some(&key.user),
            MetadataRecord::AccessKeyRemoved { id } => image.access_key(id).map(|key| &key.user),
            MetadataRecord::QuotaSet(_)
            | MetadataRecord::GroupConfigured { .. }
            | MetadataRecord::Topology(_)
            | MetadataRecord::SqsQueueSet(_)
            | MetadataRecord::SqsQueueDeleted { .. }
            | MetadataRecord::SqsMoveAdvanced(_)
            | MetadataRecord::SigningKeySet(_)
            | MetadataRecord::ScheduleSet(_)
            | MetadataRecord::ScheduleRemoved { .. }
            | MetadataRecord::WebhookSet(_)
            | MetadataRecord::WebhookRemoved { .. } => None,
            _ => return false,
        };
        user.is_none_or(|user| !self.own_users.contains(user))
    }

    /// Returns the records that make the definitions of a cluster, each after those that it depends on.
    pub(crate) fn definitions(&self, image: &MetadataImage) -> Vec<MetadataRecord> {
        let quotas =
            image.quotas().iter().map(|(entity, limits)| Quota { entity: entity.clone(), limits: limits.clone() });
        let configured = |group: &String| {
            let settings = image.group_overrides(group)?.clone();
            Some(MetadataRecord::GroupConfigured { group: group.clone(), settings, creator: None })
        };
        let mut records: Vec<_> = image.users().map(|user| MetadataRecord::UserSet((**user).clone())).collect();
        // An administrator comes first, so that the cluster is never open while it has some of the users.
        records.sort_by_key(|record| !matches!(record, MetadataRecord::UserSet(user) if user.is_admin));
        records.extend(image.rules().iter().cloned().map(MetadataRecord::RuleAdded));
        records.extend(image.tokens().cloned().map(MetadataRecord::TokenSet));
        records.extend(image.access_keys().cloned().map(MetadataRecord::AccessKeySet));
        records.extend(quotas.map(MetadataRecord::QuotaSet));
        records.extend(image.configured_groups().filter_map(configured));
        records.extend(image.signing_key().cloned().map(MetadataRecord::SigningKeySet));
        records.extend(image.sqs_queues().cloned().map(MetadataRecord::SqsQueueSet));
        records.extend(image.topology().to_changes().into_iter().map(MetadataRecord::Topology));
        records.extend(image.permissions().iter().cloned().map(MetadataRecord::PermissionSet));
        records.extend(image.webhooks().cloned().map(MetadataRecord::WebhookSet));
        records.extend(image.schedules().iter().cloned().map(MetadataRecord::ScheduleSet));
        records.retain(|record| self.is_definition(image, record));
        records
    }
}

fn bytes(record: &MetadataRecord) -> Bytes {
    record::encode(std::slice::from_ref(record))
}

/// Makes a definition of the source refer to the copies of its topics; `None` if one has no copy.
fn for_copies(
    record: MetadataRecord,
    source: &MetadataImage,
    copies: &BTreeMap<TopicId, TopicId>,
) -> Option<MetadataRecord> {
    let copy_of = |queue: &Queue| copies.get(&queue.topic()?).copied();
    Some(match &record {
        MetadataRecord::SqsQueueSet(queue) => {
            let (topic, first_topic) = (*copies.get(&queue.topic)?, Some(queue.topic_of_ids()));
            MetadataRecord::SqsQueueSet(Arc::new(SqsQueue { topic, first_topic, ..SqsQueue::clone(queue) }))
        }
        MetadataRecord::Topology(Change::QueueDeclared(queue)) => {
            let topic = copy_of(queue)?;
            let id = if queue.is_adopted() { queue.id } else { QueueId::from_bytes(topic.to_bytes()) };
            let queue = Queue { id, home: Home::Topic(topic), ..Queue::clone(queue) };
            MetadataRecord::Topology(Change::QueueDeclared(Arc::new(queue)))
        }
        MetadataRecord::Topology(Change::Bound { vhost, binding }) => {
            if let Destination::Queue(name) = &binding.destination
                && let Some(queue) = source.topology().queue(vhost, name)
            {
                copy_of(queue)?;
            }
            record
        }
        MetadataRecord::WebhookSet(webhook) => copies.get(&source.topic(&webhook.topic)?.id).and(Some(record))?,
        MetadataRecord::ScheduleSet(schedule) => copies.get(&source.topic(&schedule.topic)?.id).and(Some(record))?,
        _ => record,
    })
}

/// Returns the record that undoes a definition.
pub(crate) fn inverse(record: &MetadataRecord) -> Option<MetadataRecord> {
    Some(match record.clone() {
        MetadataRecord::UserSet(user) => MetadataRecord::UserRemoved { name: user.name },
        MetadataRecord::RuleAdded(rule) => MetadataRecord::RuleRemoved(rule),
        MetadataRecord::PermissionSet(permission) => MetadataRecord::PermissionRemoved(permission.scope),
        MetadataRecord::TokenSet(token) => MetadataRecord::TokenRemoved { digest: token.digest },
        MetadataRecord::AccessKeySet(key) => MetadataRecord::AccessKeyRemoved { id: key.id },
        MetadataRecord::QuotaSet(quota) => MetadataRecord::QuotaSet(Quota { limits: Default::default(), ..quota }),
        MetadataRecord::GroupConfigured { group, .. } => {
            MetadataRecord::GroupConfigured { group, settings: Default::default(), creator: None }
        }
        MetadataRecord::SqsQueueSet(queue) => MetadataRecord::SqsQueueDeleted { name: queue.name.clone() },
        MetadataRecord::WebhookSet(webhook) => MetadataRecord::WebhookRemoved { name: webhook.name },
        MetadataRecord::ScheduleSet(schedule) => {
            MetadataRecord::ScheduleRemoved { topic: schedule.topic.clone(), name: schedule.name.clone() }
        }
        MetadataRecord::Topology(change) => MetadataRecord::Topology(match change {
            Change::VhostCreated(name) => Change::VhostDeleted(name),
            Change::VhostConfigured { name, .. } => {
                Change::VhostConfigured { name, settings: VhostSettings::default() }
            }
            Change::PolicySet { vhost, policy } => {
                Change::PolicyDeleted { vhost, is_operator: policy.is_operator, name: policy.name }
            }
            Change::ExchangeDeclared { vhost, exchange } => Change::ExchangeDeleted { vhost, name: exchange.name },
            Change::QueueDeclared(queue) => Change::QueueDeleted(queue.id),
            Change::Bound { vhost, binding } => Change::Unbound { vhost, binding },
            _ => return None,
        }),
        _ => return None,
    })
}
