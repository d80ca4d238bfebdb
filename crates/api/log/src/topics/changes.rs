//! Creates and changes topics, and waits until clients can use the new partitions.
//!
//! Never: repeats checks of the controller. Topic names are checked by their type, settings by the metadata.
//!
//! Bounded: a request waits once, however many topics it has.

use std::sync::Arc;
use std::time::Duration;

use highwater_api_core::error::{ApiError, Result};
use highwater_api_core::forward::done_in_part;
use highwater_metadata::{AlterTopic, Command, Context, CreateTopic, OnNodes, Topic, decide};
use highwater_proto::v1;
use highwater_runtime::Backoff;
use highwater_types::{ErrorCode, FeatureLevel, NodeId, Timestamp, TopicId, TopicName, TopicPartition};

use super::{SettingEdit, TopicSetting, check_name, partitions_of};
use crate::LogService;

/// The longest wait for this node to open its replicas of new partitions.
const OPEN_TIMEOUT: Duration = Duration::from_secs(10);
/// The longest wait for their leaders after that.
const LEADER_TIMEOUT: Duration = Duration::from_secs(5);
/// The longest wait for the leader of a partition whose majority this node cannot reach. It is not zero, because nodes
/// that have just started may still be connecting.
const UNREACHABLE_TIMEOUT: Duration = Duration::from_secs(1);
const BACKOFF: Backoff = Backoff::from_millis(5, 100);

#[derive(Clone, Debug, Default)]
pub struct NewTopic {
    pub request: v1::CreateTopicRequest,
    /// Further settings, for a protocol that sends them as a list. A setting that occurs twice is refused.
    pub settings: Vec<(String, String)>,
    /// The nodes of each partition, the preferred leader first; empty if the server is to choose them.
    pub nodes: Vec<Vec<NodeId>>,
    /// Refuses a name that differs from that of another topic only in `.` and `_`. Kafka's clients replace one by the
    /// other in the names of their metrics.
    pub refuses_similar_name: bool,
    /// What the front found wrong with the request; see [`Decoded`](highwater_api_core::Decoded).
    pub fault: Option<ApiError>,
}

/// A topic that was created, or that would be.
#[derive(Clone, Debug)]
pub struct CreatedTopic(pub Arc<Topic>);

impl CreatedTopic {
    pub fn id(&self) -> TopicId {
        self.0.id
    }

    pub fn partition_count(&self) -> u32 {
        self.0.partition_count()
    }

    /// Returns the number of replicas of each partition.
    pub fn replicas(&self) -> u32 {
        self.0.replicas
    }

    /// Returns all settings.
    pub fn settings(&self) -> Vec<TopicSetting> {
        TopicSetting::all_of(&self.0)
    }
}

#[derive(Clone, Debug, Default)]
pub struct TopicChange {
    pub request: v1::AlterTopicRequest,
    /// Further changes of settings.
    pub edits: Vec<SettingEdit>,
    /// The nodes of each new partition, the preferred leader first; empty if the server is to choose them.
    pub nodes: Vec<Vec<NodeId>>,
    /// Refuses a number of partitions that is not higher than the current one.
    pub must_grow: bool,
    /// Only checks whether the change is possible.
    pub is_validate_only: bool,
    /// What the front found wrong with the request; see [`Decoded`](highwater_api_core::Decoded).
    pub fault: Option<ApiError>,
}

/// The reason why a topic was not changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicChangeError {
    pub failure: ApiError,
    /// Whether the change had to raise the number of partitions, and would not.
    pub is_not_growing: bool,
}

impl From<ApiError> for TopicChangeError {
    fn from(failure: ApiError) -> Self {
        Self { failure, is_not_growing: false }
    }
}

/// A topic by its name or by its id.
#[derive(Clone, Copy, Debug)]
pub enum TopicKey<'a> {
    Name(&'a str),
    Id(TopicId),
}

/// A topic that was deleted.
#[derive(Clone, Debug)]
pub struct DeletedTopic {
    pub name: String,
    /// Its id, unless the topic was so new that this node did not know it yet.
    pub id: Option<TopicId>,
}

impl LogService {
    /// Creates a topic. Does not wait for its partitions.
    pub async fn create_topic(&self, request: v1::CreateTopicRequest) -> Result<Arc<Topic>> {
        self.create_topic_with(request, Vec::new(), Vec::new()).await
    }

    /// Does the same with further settings, and on these nodes if there are any.
    pub async fn create_topic_with(
        &self,
        request: v1::CreateTopicRequest,
        mut settings: Vec<(String, String)>,
        nodes: Vec<Vec<NodeId>>,
    ) -> Result<Arc<Topic>> {
        let v1::CreateTopicRequest { name, partitions, replicas, config, validate_only } = request;
        settings.extend(config);
        // Sorted, so that the same request always gets the same error first.
        settings.sort_unstable();
        crate::stream_topics::check_topic_name(&name, &settings)?;
        self.check_own_topic(&name)?;
        let create =
            CreateTopic { name: check_name(&name)?, partitions, replicas, settings, is_validate_only: validate_only };
        let command = match self.are_chosen(&nodes)? {
            true => Command::CreateTopicOn(OnNodes { command: create, nodes }),
            false => Command::CreateTopic(create),
        };
        Ok(self.charged_controller().change_topic(command).await?)
    }

    /// Refuses a new topic on a standby, where it would keep the source's topic of that name from being copied.
    fn check_own_topic(&self, name: &str) -> Result<()> {
        let image = self.router.image();
        let exists = || TopicName::new(name).is_ok_and(|name| image.topic(&name).is_some());
        if image.standby().is_none() || exists() || self.audit.topic() == Some(name) {
            return Ok(());
        }
        let advice = "create it at the source, or run 'highwater mirror failover'";
        Err(ApiError::invalid(format!("this cluster is a standby, and cannot create topic '{name}'; {advice}")))
    }

    /// Returns whether the client has chosen nodes. Refuses that while the controller may be too old to decode it.
    fn are_chosen(&self, nodes: &[Vec<NodeId>]) -> Result<bool> {
        if nodes.is_empty() {
            return Ok(false);
        }
        self.require(FeatureLevel::TEN, "choosing the nodes of a partition").map(|()| true)
    }

    /// Refuses a name that differs from that of another topic only in `.` and `_`.
    pub fn check_distinct_name(&self, name: &str) -> Result<()> {
        if !name.contains(['.', '_']) {
            return Ok(());
        }
        let image = self.router.image();
        let plain = name.replace('.', "_");
        let is_similar = |other: &&str| *other != name && other.replace('.', "_") == plain;
        match image.topics().map(|topic| topic.name.as_str()).find(is_similar) {
            Some(other) => {
                let message =
                    format!("'{name}' and the topic '{other}' differ only in '.' and '_'; choose another name");
                Err(ApiError::new(ErrorCode::InvalidTopicName, message))
            }
            None => Ok(()),
        }
    }

    /// Changes a topic, and returns it with the partitions that it has gained. Does not wait for those.
    pub async fn alter_topic(
        &self,
        change: TopicChange,
    ) -> Result<(Arc<Topic>, Vec<TopicPartition>), TopicChangeError> {
        let TopicChange { request, edits, nodes, must_grow, is_validate_only, fault } = change;
        let v1::AlterTopicRequest { name, set, unset, partitions, replicas } = request;
        let name = check_name(&name)?;
        // A change that needs no current value is left to the controller, which may know a topic before this node.
        let known = self.router.topic(&name).map_err(ApiError::from);
        if let Some(fault) = fault {
            return Err(known.err().unwrap_or(fault).into());
        }
        let had = known.as_ref().map_or(0, |topic| topic.partition_count());
        if must_grow && partitions.is_none_or(|partitions| partitions <= had) {
            known?;
            let message = format!("topic '{name}' has {had} partitions; the number can only be increased");
            return Err(TopicChangeError { failure: ApiError::invalid(message), is_not_growing: true });
        }
        let mut command = AlterTopic { name, set: set.into_iter().collect(), unset, partitions };
        for edit in &edits {
            edit.add_to(&mut command, known.as_ref().map_err(ApiError::clone)?);
        }
        command.set.sort_unstable();
        let resize = replicas.map(|replicas| Command::SetReplicas { name: command.name.clone(), replicas });
        let has_changes = !command.set.is_empty() || !command.unset.is_empty() || command.partitions.is_some();
        let command = match self.are_chosen(&nodes)? {
            true => Command::AlterTopicOn(OnNodes { command, nodes }),
            false => Command::AlterTopic(command),
        };
        if is_validate_only {
            let topic = known?;
            std::iter::once(command).chain(resize).try_for_each(|one| self.validate(&one))?;
            return Ok((topic, Vec::new()));
        }
        if let Some(resize) = resize.as_ref().filter(|_| has_changes && known.is_ok()) {
            // A refusal of the second part has to come before the first part is done.
            self.validate(resize)?;
        }
        let topic = self.submit_change(command, has_changes, resize).await?;
        let mut added = partitions_of(&topic);
        added.retain(|at| partitions.is_some() && at.partition.get() >= had);
        Ok((topic, added))
    }

    async fn submit_change(&self, command: Command, has_changes: bool, resize: Option<Command>) -> Result<Arc<Topic>> {
        let topic = self.charged_controller().change_topic(command).await?;
        let Some(resize) = resize else { return Ok(topic) };
        self.charged_controller().submit(resize).await.map_err(|error| match has_changes {
            true => done_in_part("the settings and partitions are changed", &error.into()),
            false => error.into(),
        })?;
        Ok(self.router.topic(&topic.name)?)
    }

    /// Checks a change as the controller would, with the metadata that this node has.
    pub fn validate(&self, command: &Command) -> Result<()> {
        // The change creates no topic and its placement is dropped, so the id and the seed do not matter.
        let now = Timestamp::from_ms(0);
        let topic_id = TopicId::from_bytes([0; 16]);
        let policy = self.controller.policy();
        let levels = Default::default();
        let context =
            Context { now, topic_id, seed: 0, policy, levels, disks: Default::default(), user: self.creator() };
        let decided = decide(&self.router.image(), command, &context);
        decided.map(drop).map_err(|error| ApiError::new(error.code(), error.to_string()))
    }

    /// Deletes a topic with all its records.
    pub async fn delete_topic(&self, name: &str) -> Result<DeletedTopic> {
        let checked: TopicName = check_name(name)?;
        let id = self.router.topic(&checked).ok().map(|topic| topic.id);
        self.controller.delete_topic(checked).await?;
        Ok(DeletedTopic { name: name.to_owned(), id })
    }

    /// Waits until new partitions have leaders that serve, so that the client can use them at once. Gives up after a
    /// while; the partitions exist nonetheless.
    pub async fn until_led(&self, mut waiting: Vec<TopicPartition>) {
        if waiting.is_empty() {
            return;
        }
        let opened = async {
            for at in waiting.chunk_by(|one, next| one.topic == next.topic).filter_map(<[_]>::first) {
                self.router.wait_until_open(at.topic, OPEN_TIMEOUT).await;
            }
        };
        let _timed_out = tokio::time::timeout(OPEN_TIMEOUT, opened).await;
        let led = async {
            let mut backoff = BACKOFF;
            let mut waited = Duration::ZERO;
            loop {
                let replicas = self.cluster_description.replicas(Some(waiting.clone())).await;
                waiting.retain(|at| !replicas.is_served(*at) && (waited < UNREACHABLE_TIMEOUT || self.can_elect(*at)));
                if waiting.is_empty() {
                    return;
                }
                waited += backoff.wait().await;
            }
        };
        let _timed_out = tokio::time::timeout(LEADER_TIMEOUT, led).await;
    }

    /// Returns whether a partition exists, and this node reaches a majority of its replicas.
    fn can_elect(&self, at: TopicPartition) -> bool {
        self.router.image().assignment(at).is_some_and(|held| {
            let reachable = held.replicas.iter().filter(|node| self.cluster_description.is_reachable(**node));
            reachable.count() * 2 > held.replicas.len()
        })
    }
}
