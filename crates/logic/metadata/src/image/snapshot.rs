//! The encoding of the image. Equal images have equal encodings.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use highwater_routing::topology::Change;
use highwater_types::{
    AccessRule, ClusterId, FeatureLevel, LogIndex, NodeId, NodeUuid, ProducerId, QuotaEntity, UserName, message, wire,
};

use super::MetadataImage;
use crate::access_key::AccessKey;
use crate::group_config::GroupOverrides;
use crate::node::{Member, NodeRegistration, NodeState, Standing};
use crate::quota::{Limits, Quota};
use crate::record::{self, DecodeError, MetadataRecord};
use crate::sqs::{SigningKey, SqsQueue};
use crate::token::Token;
use crate::topic::Topic;
use crate::user::User;
use crate::webhook::Webhook;

struct Snapshot {
    cluster: Option<ClusterId>,
    revision: Option<LogIndex>,
    producer_id_next: ProducerId,
    nodes: Vec<NodeRegistration>,
    topics: Vec<Arc<Topic>>,
    remains: Vec<crate::Remains>,
    /// The nodes that are not active, are fenced, have a successor, or are not settled.
    statuses: Vec<NodeStatus>,
    removed: BTreeMap<NodeId, NodeUuid>,
    is_balancing: bool,
    has_autopilot: bool,
    feature_level: FeatureLevel,
    users: Vec<Arc<User>>,
    node_secret: Bytes,
    shared_bucket: Option<Arc<crate::SharedBucket>>,
    rules: Vec<AccessRule>,
    permissions: Vec<crate::Permission>,
    access_keys: Vec<AccessKey>,
    tokens: Vec<Token>,
    quotas: Vec<Quota>,
    webhooks: Vec<Webhook>,
    schedules: Vec<Arc<crate::schedule::Schedule>>,
    mirrors: Vec<Arc<crate::mirror::Mirror>>,
    topology: Vec<Change>,
    sqs_queues: Vec<Arc<SqsQueue>>,
    signing_key: Option<Arc<SigningKey>>,
    groups: BTreeMap<String, GroupOverrides>,
    group_creators: BTreeMap<String, UserName>,
}

message! {
    Snapshot {
        cluster = 1, revision = 2, producer_id_next = 3, nodes = 4, topics = 5, statuses = 6, removed = 7,
        is_balancing = 8, feature_level = 9, users = 10, node_secret = 11, rules = 12, tokens = 13, quotas = 14,
        webhooks = 15, topology = 16, groups = 17, sqs_queues = 20, access_keys = 21, remains = 24, shared_bucket = 25,
        group_creators = 26, signing_key = 27, mirrors = 28, permissions = 29, has_autopilot = 30, schedules = 31,
    }
}

struct NodeStatus {
    node: NodeId,
    state: NodeState,
    is_fenced: bool,
    successor: Option<NodeId>,
    standing: Standing,
}

message! { NodeStatus { node = 1, state = 2, is_fenced = 3, successor = 4, standing = 5 } }

impl MetadataImage {
    /// Encodes the image.
    pub fn to_bytes(&self) -> Bytes {
        let snapshot = Snapshot {
            cluster: self.cluster,
            revision: self.revision,
            producer_id_next: self.producer_id_next,
            nodes: self.nodes().cloned().collect(),
            topics: self.topics().cloned().collect(),
            remains: self.remains().cloned().collect(),
            statuses: self.members().filter_map(status).collect(),
            removed: self.removed().collect(),
            is_balancing: self.is_balancing,
            has_autopilot: self.has_autopilot,
            feature_level: self.feature_level,
            users: self.users().cloned().collect(),
            node_secret: self.node_secret.clone(),
            shared_bucket: self.shared_bucket.clone(),
            rules: self.rules().iter().cloned().collect(),
            permissions: self.permissions.iter().cloned().collect(),
            access_keys: self.access_keys().cloned().collect(),
            tokens: self.tokens().cloned().collect(),
            quotas: self.quotas().iter().map(quota).collect(),
            webhooks: self.webhooks().cloned().collect(),
            schedules: self.schedules.iter().cloned().collect(),
            mirrors: self.mirrors().cloned().collect(),
            topology: self.topology.to_changes(),
            sqs_queues: self.sqs_queues().cloned().collect(),
            signing_key: self.signing_key.clone(),
            groups: self.groups.iter().map(|(group, settings)| (group.clone(), settings.clone())).collect(),
            group_creators: self.group_creators.iter().map(|(group, user)| (group.clone(), user.clone())).collect(),
        };
        wire::encode(record::format_at(self.feature_level), &snapshot)
    }

    /// Decodes an image that [`MetadataImage::to_bytes`] encoded.
    ///
    /// # Errors
    /// [`DecodeError`] when this version does not understand every part.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, DecodeError> {
        let snapshot: Snapshot = wire::decode(record::FORMAT, bytes)?;
        record::check_level(snapshot.feature_level)?;
        let mut image = Self {
            cluster: snapshot.cluster,
            revision: snapshot.revision,
            removed: Arc::new(snapshot.removed),
            producer_id_next: snapshot.producer_id_next,
            is_balancing: snapshot.is_balancing,
            has_autopilot: snapshot.has_autopilot,
            feature_level: snapshot.feature_level,
            has_admin: snapshot.users.iter().any(|user| user.is_admin),
            users: Arc::new(snapshot.users.into_iter().map(|user| (user.name.clone(), user)).collect()),
            node_secret: snapshot.node_secret,
            shared_bucket: snapshot.shared_bucket,
            signing_key: snapshot.signing_key,
            rules: Arc::new(snapshot.rules.into_iter().collect()),
            access_keys: Arc::new(snapshot.access_keys.into_iter().map(|key| (key.id.clone(), key)).collect()),
            tokens: Arc::new(snapshot.tokens.into_iter().map(|token| (token.digest.clone(), token)).collect()),
            quotas: Arc::new(snapshot.quotas.into_iter().map(|Quota { entity, limits }| (entity, limits)).collect()),
            webhooks: Arc::new(snapshot.webhooks.into_iter().map(|webhook| (webhook.name.clone(), webhook)).collect()),
            mirrors: Arc::new(snapshot.mirrors.into_iter().map(|mirror| (mirror.name.clone(), mirror)).collect()),
            remains: snapshot.remains.into_iter().map(|remains| (remains.topic.id, remains)).collect(),
            groups: snapshot.groups.into_iter().collect(),
            group_creators: snapshot.group_creators.into_iter().collect(),
            ..Self::default()
        };
        for node in snapshot.nodes {
            image.replay(&MetadataRecord::NodeRegistered(node));
        }
        for NodeStatus { node, state, is_fenced, successor, standing } in snapshot.statuses {
            image.change_node(node, |member| {
                member.state = state;
                member.is_fenced = is_fenced;
                member.successor = successor;
                member.standing = standing;
            });
        }
        for topic in snapshot.topics {
            image.insert(topic);
        }
        snapshot.topology.iter().for_each(|change| image.topology.apply(change));
        snapshot.sqs_queues.iter().for_each(|queue| image.set_sqs_queue(queue));
        snapshot.schedules.iter().for_each(|schedule| image.set_schedule(schedule));
        snapshot.permissions.iter().for_each(|permission| image.permissions.set(permission));
        Ok(image)
    }
}

fn quota((entity, limits): (&QuotaEntity, &Limits)) -> Quota {
    Quota { entity: entity.clone(), limits: limits.clone() }
}

fn status(member: &Member) -> Option<NodeStatus> {
    let Member { state, is_fenced, successor, standing, .. } = *member;
    let is_plain = state == NodeState::Active && !is_fenced && successor.is_none() && standing == Standing::Settled;
    (!is_plain).then(|| NodeStatus { node: member.node(), state, is_fenced, successor, standing })
}
