//! The image: the state of the cluster's metadata at one moment, kept in memory by every node.
//!
//! Owns: the nodes, also removed ones, the topics by name and by id, and the next free producer id;
//! [`MetadataImage::replay`], its only mutation; and (in `snapshot`) its encoding.
//!
//! Invariants:
//! - A shared image never changes: its maps are behind `Arc`s and are copied on the first write; those that can be
//!   large share all but the changed path with their copies.
//! - `replay` is total: a record about a topic or a node that is gone changes nothing.
//! - Removed nodes are remembered for good, so that neither their numbers nor their data directories are accepted
//!   again.
//! - `topics` and `by_id` hold the same topics.

mod creations;
mod holdings;
mod restore;
mod routes;
mod snapshot;
mod sqs;
mod users;

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use highwater_routing::topology::Topology;
use highwater_types::{
    AccessRule, ClusterId, FeatureLevel, LogIndex, NodeId, NodeUuid, ProducerId, QuotaEntity, TopicId, TopicName,
    TopicPartition, UserName,
};
use rpds::RedBlackTreeMapSync;

use self::creations::Creations;
pub(crate) use self::holdings::Holdings;
use crate::access_key::AccessKey;
use crate::assignment::Assignment;
use crate::group_config::{GroupConfig, GroupOverrides};
use crate::mirror::Mirror;
use crate::node::{Member, NodeRegistration};
use crate::quota::{Limits, Quota};
use crate::record::MetadataRecord;
use crate::schedule::{Schedule, Schedules};
use crate::sqs::{SigningKey, SqsQueue};
use crate::token::Token;
use crate::topic::Topic;
use crate::user::User;
use crate::webhook::Webhook;

/// The state of the cluster's metadata at one moment. Cheap to clone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MetadataImage {
    cluster: Option<ClusterId>,
    revision: Option<LogIndex>,
    members: Arc<BTreeMap<NodeId, Member>>,
    removed: Arc<BTreeMap<NodeId, NodeUuid>>,
    topics: RedBlackTreeMapSync<TopicName, Arc<Topic>>,
    by_id: RedBlackTreeMapSync<TopicId, Arc<Topic>>,
    remains: RedBlackTreeMapSync<TopicId, crate::Remains>,
    holdings: Holdings,
    /// The part of these of each creator of topics.
    user_holdings: RedBlackTreeMapSync<UserName, Holdings>,
    creations: Creations,
    producer_id_next: ProducerId,
    is_balancing: bool,
    has_autopilot: bool,
    feature_level: FeatureLevel,
    users: Arc<BTreeMap<String, Arc<User>>>,
    /// Follows from the users. Every new connection asks for it.
    has_admin: bool,
    node_secret: Bytes,
    shared_bucket: Option<Arc<crate::SharedBucket>>,
    rules: Arc<BTreeSet<AccessRule>>,
    permissions: crate::permission::Permissions,
    tokens: Arc<BTreeMap<Bytes, Token>>,
    webhooks: Arc<BTreeMap<String, Webhook>>,
    schedules: Schedules,
    mirrors: Arc<BTreeMap<String, Arc<Mirror>>>,
    /// By id.
    access_keys: Arc<BTreeMap<String, AccessKey>>,
    quotas: Arc<BTreeMap<QuotaEntity, Limits>>,
    topology: Topology,
    sqs_queues: RedBlackTreeMapSync<String, Arc<SqsQueue>>,
    signing_key: Option<Arc<SigningKey>>,
    groups: RedBlackTreeMapSync<String, GroupOverrides>,
    group_creators: RedBlackTreeMapSync<String, UserName>,
}

impl MetadataImage {
    /// Returns the id of the cluster; `None` before it is formed.
    pub fn cluster(&self) -> Option<ClusterId> {
        self.cluster
    }

    /// Returns the index of the last entry of the controller's log that the image includes.
    pub fn revision(&self) -> Option<LogIndex> {
        self.revision
    }

    /// Returns the registrations of the nodes, sorted by id.
    pub fn nodes(&self) -> impl ExactSizeIterator<Item = &NodeRegistration> {
        self.members.values().map(|member| &member.registration)
    }

    pub fn node(&self, node: NodeId) -> Option<&NodeRegistration> {
        self.member(node).map(|member| &member.registration)
    }

    /// Returns the nodes with their wanted states and whether they are fenced, sorted by id.
    pub fn members(&self) -> impl ExactSizeIterator<Item = &Member> {
        self.members.values()
    }

    /// Returns a node with its wanted state and whether it is fenced.
    pub fn member(&self, node: NodeId) -> Option<&Member> {
        self.members.get(&node)
    }

    /// Returns whether a node belongs to the cluster and is not fenced.
    pub fn is_available(&self, node: NodeId) -> bool {
        self.member(node).is_some_and(|member| !member.is_fenced)
    }

    /// Returns the node with a data directory.
    pub fn member_by_uuid(&self, uuid: NodeUuid) -> Option<&Member> {
        self.members.values().find(|member| member.registration.uuid == uuid)
    }

    /// Returns the removed nodes with their data directories.
    pub fn removed(&self) -> impl ExactSizeIterator<Item = (NodeId, NodeUuid)> {
        self.removed.iter().map(|(node, uuid)| (*node, *uuid))
    }

    /// Returns whether a node was removed from the cluster.
    pub fn is_removed(&self, node: NodeId) -> bool {
        self.removed.contains_key(&node)
    }

    /// Returns a number that no node ever had.
    pub fn node_id_next(&self) -> NodeId {
        let last = self.members.keys().chain(self.removed.keys()).max();
        NodeId::new(last.map_or(1, |last| last.get().saturating_add(1)))
    }

    /// Returns whether replicas and leaders are being balanced over the nodes.
    pub fn is_balancing(&self) -> bool {
        self.is_balancing
    }

    /// Returns whether the cluster balances and repairs without an operator.
    pub fn has_autopilot(&self) -> bool {
        self.has_autopilot
    }

    /// Returns the number of replicas that a node holds or is to hold.
    pub fn replica_count(&self, node: NodeId) -> usize {
        self.holdings.of(node).replicas
    }

    /// Returns the feature level that every node supports. Data that needs a higher level must not be written.
    pub fn feature_level(&self) -> FeatureLevel {
        self.feature_level
    }

    /// Returns the users, sorted by name.
    pub fn users(&self) -> impl ExactSizeIterator<Item = &Arc<User>> {
        self.users.values()
    }

    /// Returns whether a user is an administrator. Until one is, nobody needs a login.
    pub fn has_admin(&self) -> bool {
        self.has_admin
    }

    pub fn user(&self, name: &str) -> Option<&Arc<User>> {
        self.users.get(name)
    }

    /// Returns the secret by which the nodes recognize each other when they call each other for clients; empty before
    /// the first user exists.
    pub fn node_secret(&self) -> &Bytes {
        &self.node_secret
    }

    /// Returns the bucket of the cluster, once a node has reported one.
    pub fn shared_bucket(&self) -> Option<&crate::SharedBucket> {
        self.shared_bucket.as_deref()
    }

    /// Returns the rules about permissions, sorted by user.
    pub fn rules(&self) -> &BTreeSet<AccessRule> {
        &self.rules
    }

    /// Returns the settings of a group, which need not exist.
    pub fn group_config(&self, group: &str) -> GroupConfig {
        self.group_overrides(group).map(GroupConfig::of).unwrap_or_default()
    }

    /// Returns the settings that a group has set, as they were given.
    pub fn group_overrides(&self, group: &str) -> Option<&GroupOverrides> {
        self.groups.get(group)
    }

    /// Returns the groups that have settings of their own, sorted by name.
    pub fn configured_groups(&self) -> impl ExactSizeIterator<Item = &String> {
        self.groups.keys()
    }

    /// Returns the number of groups that got their first settings from a user.
    pub(crate) fn groups_configured_by(&self, user: &UserName) -> usize {
        self.group_creators.values().filter(|creator| *creator == user).count()
    }

    pub fn webhook(&self, name: &str) -> Option<&Webhook> {
        self.webhooks.get(name)
    }

    /// Returns the webhooks, sorted by name.
    pub fn webhooks(&self) -> impl Iterator<Item = &Webhook> {
        self.webhooks.values()
    }

    pub const fn schedules(&self) -> &Schedules {
        &self.schedules
    }

    /// Returns the mirrors, sorted by name.
    pub fn mirrors(&self) -> impl ExactSizeIterator<Item = &Arc<Mirror>> {
        self.mirrors.values()
    }

    /// Returns the image for a standby, without the secrets that only this cluster needs.
    #[must_use]
    pub fn for_standby(&self) -> Self {
        Self { node_secret: Bytes::new(), mirrors: Arc::default(), ..self.clone() }
    }

    pub fn access_keys(&self) -> impl ExactSizeIterator<Item = &AccessKey> {
        self.access_keys.values()
    }

    pub fn access_key(&self, id: &str) -> Option<&AccessKey> {
        self.access_keys.get(id)
    }

    pub fn tokens(&self) -> impl ExactSizeIterator<Item = &Token> {
        self.tokens.values()
    }

    /// Returns the token with this SHA-256 hash.
    pub fn token(&self, digest: &[u8]) -> Option<&Token> {
        self.tokens.get(digest)
    }

    /// Returns the quotas, by the clients that share them.
    pub fn quotas(&self) -> &BTreeMap<QuotaEntity, Limits> {
        &self.quotas
    }

    /// Returns the virtual hosts with their exchanges, queues and bindings.
    pub const fn topology(&self) -> &Topology {
        &self.topology
    }

    pub fn assignment(&self, partition: TopicPartition) -> Option<&Assignment> {
        self.topic_by_id(partition.topic)?.partition(partition.partition)
    }

    /// Returns every partition with its topic and its assignment.
    pub fn partitions(&self) -> impl Iterator<Item = (TopicPartition, &Topic, &Assignment)> {
        self.topics().flat_map(|topic| {
            let partition =
                |(partition, assignment)| (TopicPartition { topic: topic.id, partition }, &**topic, assignment);
            topic.numbered_partitions().map(partition)
        })
    }

    pub(crate) const fn holdings(&self) -> &Holdings {
        &self.holdings
    }

    /// Returns the topics, sorted by name.
    pub fn topics(&self) -> impl ExactSizeIterator<Item = &Arc<Topic>> {
        self.topics.values()
    }

    pub fn topic(&self, name: &TopicName) -> Option<&Arc<Topic>> {
        self.topics.get(name)
    }

    /// Does the same for a text that need not be a valid name.
    pub fn topic_named(&self, name: &str) -> Option<&Arc<Topic>> {
        self.topics.get(name)
    }

    pub fn topic_by_id(&self, topic: TopicId) -> Option<&Arc<Topic>> {
        self.by_id.get(&topic)
    }

    /// Returns the first producer id that is in no reserved block.
    pub fn producer_id_next(&self) -> ProducerId {
        self.producer_id_next
    }

    /// Replays one entry of the controller's log. An entry that the image includes already changes nothing, so a
    /// snapshot may be newer than the place in the log from which replay continues. Returns whether the entry was new.
    pub fn replay_entry(&mut self, index: LogIndex, records: &[MetadataRecord]) -> bool {
        if self.revision.is_some_and(|revision| index <= revision) {
            return false;
        }
        records.iter().for_each(|record| self.replay(record));
        self.creations.note(index, records);
        self.revision = Some(index);
        true
    }

    /// Replays one record.
    pub fn replay(&mut self, record: &MetadataRecord) {
        match record {
            MetadataRecord::ClusterFormed { cluster } => self.cluster = Some(*cluster),
            MetadataRecord::NodeRegistered(node) => self.register(node),
            MetadataRecord::TopicCreated(topic) => self.insert(Arc::new(topic.clone())),
            MetadataRecord::TopicDeleted { topic } => self.remove(*topic),
            MetadataRecord::RemainsSet(remains) => self.remains.insert_mut(remains.topic.id, remains.clone()),
            MetadataRecord::RemainsForgotten { topic } => drop(self.remains.remove_mut(topic)),
            MetadataRecord::TopicConfigured { topic, settings } => {
                self.change(*topic, |topic| topic.settings = settings.clone());
            }
            MetadataRecord::PartitionsAdded { topic, first, assignments } => self.change(*topic, |topic| {
                topic.partitions.truncate(usize::try_from(first.get()).unwrap_or(usize::MAX));
                topic.partitions.extend_from_slice(assignments);
            }),
            MetadataRecord::ProducerIdsReserved { next } => {
                self.producer_id_next = self.producer_id_next.max(*next);
            }
            MetadataRecord::NodeStateSet { node, state, successor } => self.change_node(*node, |member| {
                (member.state, member.successor) = (*state, *successor);
            }),
            MetadataRecord::NodeFenced { node } => self.change_node(*node, |member| member.is_fenced = true),
            MetadataRecord::NodeUnfenced { node } => self.change_node(*node, |member| member.is_fenced = false),
            MetadataRecord::NodeRemoved { node } => self.remove_node(*node),
            MetadataRecord::PartitionAssigned { partition, assignment } => self.assign(*partition, assignment),
            MetadataRecord::TopicReplicasSet { topic, replicas } => {
                self.change(*topic, |topic| topic.set_replicas(*replicas));
            }
            MetadataRecord::TopicReplicasGrown { topic, replicas: n } => self.change(*topic, |it| it.grow_replicas(*n)),
            MetadataRecord::AutopilotSet { is_on } => self.has_autopilot = *is_on,
            MetadataRecord::NodeStandingSet { node, standing } => self.change_node(*node, |it| it.standing = *standing),
            MetadataRecord::BalancingSet { is_on } => self.is_balancing = *is_on,
            MetadataRecord::FeatureLevelRaised { level } => self.feature_level = self.feature_level.max(*level),
            MetadataRecord::UserSet(user) => self.set_user(user),
            MetadataRecord::UserRemoved { name } => self.remove_user(name),
            MetadataRecord::PermissionSet(permission) => self.permissions.set(permission),
            MetadataRecord::PermissionRemoved(scope) => self.permissions.remove(scope),
            MetadataRecord::BucketSet(bucket) => self.shared_bucket = Some(Arc::new(bucket.clone())),
            MetadataRecord::NodeSecretSet { secret } => self.node_secret = secret.clone(),
            MetadataRecord::RuleAdded(rule) => drop(Arc::make_mut(&mut self.rules).insert(rule.clone())),
            MetadataRecord::RuleRemoved(rule) => drop(Arc::make_mut(&mut self.rules).remove(rule)),
            MetadataRecord::WebhookSet(webhook) => {
                Arc::make_mut(&mut self.webhooks).insert(webhook.name.clone(), webhook.clone());
            }
            MetadataRecord::WebhookRemoved { name } => drop(Arc::make_mut(&mut self.webhooks).remove(name)),
            MetadataRecord::ScheduleSet(schedule) => self.set_schedule(schedule),
            MetadataRecord::ScheduleRemoved { topic, name } => self.schedules.remove(topic, name),
            MetadataRecord::AccessKeySet(key) => {
                Arc::make_mut(&mut self.access_keys).insert(key.id.clone(), key.clone());
            }
            MetadataRecord::AccessKeyRemoved { id } => drop(Arc::make_mut(&mut self.access_keys).remove(id)),
            MetadataRecord::TokenSet(token) => {
                Arc::make_mut(&mut self.tokens).insert(token.digest.clone(), token.clone());
            }
            MetadataRecord::TokenRemoved { digest } => drop(Arc::make_mut(&mut self.tokens).remove(digest)),
            MetadataRecord::GroupConfigured { group, settings, creator } => {
                self.configure_group(group, settings, creator.as_ref())
            }
            MetadataRecord::Topology(change) => self.change_topology(change),
            MetadataRecord::SqsQueueSet(queue) => self.set_sqs_queue(queue),
            MetadataRecord::SqsQueueDeleted { name } => drop(self.sqs_queues.remove_mut(name.as_str())),
            MetadataRecord::SqsMoveAdvanced(progress) => self.advance_sqs_move(progress),
            MetadataRecord::SigningKeySet(key) => self.signing_key = Some(Arc::clone(key)),
            MetadataRecord::QuotaSet(quota) => self.set_quota(quota),
            MetadataRecord::MirrorSet(it) => drop(Arc::make_mut(&mut self.mirrors).insert(it.name.clone(), it.clone())),
            MetadataRecord::MirrorRemoved { name } => drop(Arc::make_mut(&mut self.mirrors).remove(name)),
            MetadataRecord::TopicMirrored { topic, mirrored: to } => self.change(*topic, |it| it.mirrored = to.clone()),
        }
    }

    fn assign(&mut self, id: TopicPartition, assignment: &Assignment) {
        self.change(id.topic, |topic| {
            let at = usize::try_from(id.partition.get()).unwrap_or(usize::MAX);
            if let Some(current) = topic.partitions.get_mut(at) {
                current.clone_from(assignment);
            }
        });
    }

    fn set_schedule(&mut self, schedule: &Arc<Schedule>) {
        if self.topics.contains_key(&schedule.topic) {
            self.schedules.set(schedule);
        }
    }

    fn configure_group(&mut self, group: &str, settings: &GroupOverrides, creator: Option<&UserName>) {
        if settings.is_empty() {
            self.groups.remove_mut(group);
            self.group_creators.remove_mut(group);
            return;
        }
        self.groups.insert_mut(group.to_owned(), settings.clone());
        if let Some(creator) = creator {
            self.group_creators.insert_mut(group.to_owned(), Arc::clone(creator));
        }
    }

    fn set_quota(&mut self, Quota { entity, limits }: &Quota) {
        let quotas = Arc::make_mut(&mut self.quotas);
        match limits.is_empty() {
            true => drop(quotas.remove(entity)),
            false => drop(quotas.insert(entity.clone(), limits.clone())),
        }
    }

    /// Adds a node or updates its registration. A known node keeps its wanted state.
    fn register(&mut self, node: &NodeRegistration) {
        match Arc::make_mut(&mut self.members).entry(node.node) {
            Entry::Occupied(mut known) => known.get_mut().registration = node.clone(),
            Entry::Vacant(new) => drop(new.insert(Member::new(node.clone()))),
        }
    }

    fn remove_node(&mut self, node: NodeId) {
        if let Some(member) = Arc::make_mut(&mut self.members).remove(&node) {
            Arc::make_mut(&mut self.removed).insert(node, member.registration.uuid);
        }
    }

    fn change_node(&mut self, node: NodeId, change: impl FnOnce(&mut Member)) {
        if let Some(member) = Arc::make_mut(&mut self.members).get_mut(&node) {
            change(member);
        }
    }

    fn insert(&mut self, topic: Arc<Topic>) {
        // A name belongs to one topic, so an earlier one with this name is removed.
        if let Some(earlier) = self.topics.get(&topic.name).map(|topic| topic.id).filter(|id| *id != topic.id) {
            self.remove(earlier);
        }
        if let Some(before) = self.topics.get(&topic.name).cloned() {
            self.count_holdings(&before, Holdings::remove);
        }
        self.count_holdings(&topic, Holdings::add);
        self.by_id.insert_mut(topic.id, Arc::clone(&topic));
        self.topics.insert_mut(topic.name.clone(), topic);
    }

    fn remove(&mut self, topic: TopicId) {
        if let Some(topic) = self.topic_by_id(topic).cloned() {
            self.by_id.remove_mut(&topic.id);
            self.topics.remove_mut(&topic.name);
            self.count_holdings(&topic, Holdings::remove);
            self.remove_sqs_queues(&topic);
            self.schedules.remove_topic(&topic.name);
            self.topology.remove_topic(topic.id, &topic.name);
        }
    }

    fn change(&mut self, topic: TopicId, change: impl FnOnce(&mut Topic)) {
        if let Some(mut topic) = self.topic_by_id(topic).cloned() {
            change(Arc::make_mut(&mut topic));
            self.insert(topic);
        }
    }
}

#[cfg(test)]
mod tests;
