//! Mirrors: live copies of the topics of another cluster.

use highwater_proto::v1;
pub use highwater_proto::v1::{MirrorAction, MirrorLogin, MirrorPatterns, MirrorSettings};

use super::Admin;
use crate::Problem;
use crate::request::{RequestError, RetryPolicy};
use crate::wire::wire_structs;

/// What a mirror copies from its source.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct MirrorPlan {
    /// The topics.
    pub topics: Vec<PlannedTopic>,
    /// The groups whose positions are copied.
    pub groups: Vec<String>,
    /// Those of them that are share groups.
    pub share_groups: Vec<String>,
    /// The number of rules.
    pub acls: u64,
    /// What is not taken over.
    pub omissions: Vec<MirrorOmission>,
}

/// A topic of a source.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PlannedTopic {
    /// Its name.
    pub name: String,
    /// The number of its partitions.
    pub partitions: u32,
    /// The number of its offsets, which is at least that of its records.
    pub records: Option<u64>,
    /// The size of one replica, if the source tells it.
    pub bytes: Option<u64>,
}

/// Something that a mirror does not take over.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct MirrorOmission {
    /// `topic`, `setting`, `user`, `acl`, `audit`, `group`, `records` or `other`.
    pub kind: String,
    /// Its name.
    pub name: String,
    /// The reason.
    pub reason: String,
}

/// The status of a mirror.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Mirror {
    /// Its name.
    pub name: String,
    /// The addresses of its source.
    pub addresses: Vec<String>,
    /// `copying`, `paused`, `promoting` or `finished`.
    pub state: String,
    /// True if it also copies queues and definitions.
    pub standby: bool,
    /// The most bytes per second; 0 for no limit.
    pub rate: u64,
    /// The records that are not copied.
    pub lag_records: Option<u64>,
    /// The time that a failover would lose, in milliseconds.
    pub lag_ms: Option<u64>,
    /// Its topics.
    pub topics: Vec<MirroredTopic>,
    /// Its groups.
    pub groups: Vec<MirroredGroup>,
    /// The time since all positions were read, in milliseconds.
    pub groups_age_ms: Option<u64>,
    /// What it does not take over.
    pub omissions: Vec<MirrorOmission>,
    /// Its problems.
    pub problems: Vec<Problem>,
    /// What a promotion waits for.
    pub waits_for: String,
}

/// A topic of a mirror.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct MirroredTopic {
    /// Its name.
    pub name: String,
    /// `copying`, `paused`, `failed`, `promoting`, `opening`, `promoted` or `failed-over`.
    pub state: String,
    /// The records that are not copied.
    pub lag_records: Option<u64>,
    /// The time since the copy was complete, in milliseconds.
    pub lag_ms: Option<u64>,
    /// Its partitions.
    pub partitions: Vec<MirroredPartition>,
}

/// A partition of a mirror.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct MirroredPartition {
    /// Its number.
    pub partition: u32,
    /// The offset up to which it is copied.
    pub copied: Option<u64>,
    /// Its end at the source.
    pub source_end: Option<u64>,
    /// The time since the copy was complete, in milliseconds.
    pub lag_ms: Option<u64>,
    /// Once the copy has ended, the first offset that is written here.
    pub opens_at: Option<u64>,
}

/// A consumer group of a mirror.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct MirroredGroup {
    /// Its name.
    pub name: String,
    /// `copied`; `ahead` of the copied records; or `moved` here.
    pub state: String,
    /// The time since its positions were read and copied, in milliseconds.
    pub age_ms: Option<u64>,
}

/// The comparison of a part of a partition with the source.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct MirrorComparison {
    /// The offset at which to continue.
    pub next: u64,
    /// The offset at which the comparison is complete.
    pub until: u64,
    /// The records that are equal.
    pub equal_records: u64,
    /// The records that compaction or acknowledgements have removed on one side.
    pub removed_records: u64,
    /// The first difference; empty for none.
    pub difference: String,
    /// The number of equal positions or queues; `None` if they were not compared.
    pub equal_states: Option<u64>,
    /// Those that differ now. Each text stays the same for as long as both sides do.
    pub different_states: Vec<String>,
    /// Those that are not compared, each with the reason.
    pub skipped_states: Vec<String>,
}

/// The result of the dry run of a promotion.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PromotionCheck {
    /// The topics that it would open.
    pub topics: Vec<String>,
    /// What it would wait for now.
    pub waits_for: Vec<String>,
}

wire_structs! {
    SteerMirrorResponse => PromotionCheck {
        topics, waits_for,
    }
    MirrorPlan => MirrorPlan {
        topics, groups, share_groups, acls, omissions,
    }
    PlannedTopic => PlannedTopic {
        name, partitions, records, bytes,
    }
    MirrorOmission => MirrorOmission {
        kind, name, reason,
    }
    Mirror => Mirror {
        name, addresses, state, standby, rate, lag_records, lag_ms, topics, groups, groups_age_ms,
        omissions, problems, waits_for,
    }
    MirroredTopic => MirroredTopic {
        name, state, lag_records, lag_ms, partitions,
    }
    MirroredPartition => MirroredPartition {
        partition, copied, source_end, lag_ms, opens_at,
    }
    MirroredGroup => MirroredGroup {
        name, state, age_ms,
    }
    MirrorComparison => MirrorComparison {
        next, until, equal_records, removed_records, difference, equal_states, different_states, skipped_states,
    }
}

impl Admin {
    /// Creates a mirror, or with `dry_run` only asks its source what it would copy.
    ///
    /// # Errors
    /// Fails if the source cannot be read, or if the request fails.
    pub async fn create_mirror(
        &self,
        name: &str,
        settings: MirrorSettings,
        standby: bool,
        dry_run: bool,
    ) -> Result<MirrorPlan, RequestError> {
        let message = v1::CreateMirrorRequest {
            name: name.to_owned(),
            settings: Some(settings),
            standby,
            validate_only: dry_run,
        };
        self.call(RetryPolicy::OnlyIfNotDone, message, |plan| plan).await
    }

    /// Changes those settings of a mirror that are given.
    ///
    /// # Errors
    /// Fails if the source cannot be read with them, or if the request fails.
    pub async fn update_mirror(
        &self,
        name: &str,
        settings: MirrorSettings,
        dry_run: bool,
    ) -> Result<MirrorPlan, RequestError> {
        let message =
            v1::UpdateMirrorRequest { name: name.to_owned(), settings: Some(settings), validate_only: dry_run };
        self.call(RetryPolicy::Idempotent, message, |plan| plan).await
    }

    /// Deletes a mirror, and with `delete_topics` the topics that are still copies.
    ///
    /// # Errors
    /// Fails if copies would be left, or if the request fails.
    pub async fn delete_mirror(&self, name: &str, delete_topics: bool) -> Result<(), RequestError> {
        self.call(RetryPolicy::OnlyIfNotDone, v1::DeleteMirrorRequest { name: name.to_owned(), delete_topics }, drop)
            .await
    }

    /// Pauses, resumes, promotes or fails over some topics, or all if none is named. Returns those that change. The last two
    /// actions go on in the background.
    ///
    /// # Errors
    /// Fails if a topic cannot take that step, or if the request fails.
    pub async fn steer_mirror(
        &self,
        name: &str,
        action: MirrorAction,
        topics: &[String],
        accept_loss: bool,
        dry_run: bool,
    ) -> Result<Vec<String>, RequestError> {
        let (name, topics) = (name.to_owned(), topics.to_vec());
        let message =
            v1::SteerMirrorRequest { name, action: action.into(), topics, accept_loss, validate_only: dry_run };
        self.call(RetryPolicy::Idempotent, message, |answer| answer.topics).await
    }

    /// Makes the checks of a promotion, and changes nothing.
    ///
    /// # Errors
    /// Fails if the promotion would be refused or could not end, or if the request fails.
    pub async fn check_promotion(
        &self,
        name: &str,
        topics: &[String],
        accept_loss: bool,
    ) -> Result<PromotionCheck, RequestError> {
        let message = v1::SteerMirrorRequest {
            name: name.to_owned(),
            action: MirrorAction::Promote.into(),
            topics: topics.to_vec(),
            accept_loss,
            validate_only: true,
        };
        self.call(RetryPolicy::Idempotent, message, |answer| answer).await
    }

    /// Compares the positions of all groups in one or more topics with those at the source.
    ///
    /// # Errors
    /// Fails if the source cannot be read, or if the request fails.
    pub async fn compare_mirrored_positions(
        &self,
        name: &str,
        topics: &[String],
    ) -> Result<MirrorComparison, RequestError> {
        let message = v1::ReadMirrorComparisonRequest {
            name: name.to_owned(),
            topic: topics.first().cloned().unwrap_or_default(),
            positions_in: topics.to_vec(),
            ..Default::default()
        };
        self.call(RetryPolicy::Idempotent, message, |answer| answer).await
    }

    /// Compares the queues of a standby in one partition with those at the source.
    ///
    /// # Errors
    /// Fails if the request fails.
    pub async fn compare_mirrored_queues(
        &self,
        name: &str,
        topic: &str,
        partition: u32,
    ) -> Result<MirrorComparison, RequestError> {
        let message = v1::ReadMirrorComparisonRequest {
            name: name.to_owned(),
            topic: topic.to_owned(),
            partition,
            queues: true,
            ..Default::default()
        };
        self.call(RetryPolicy::Idempotent, message, |answer| answer).await
    }

    /// Returns the status of one mirror, or of all.
    ///
    /// # Errors
    /// Fails if there is no such mirror, or if the request fails.
    pub async fn list_mirrors(&self, name: Option<&str>) -> Result<Vec<Mirror>, RequestError> {
        let message = v1::ListMirrorsRequest { name: name.unwrap_or_default().to_owned() };
        self.call(RetryPolicy::Idempotent, message, |answer| answer.mirrors).await
    }

    /// Compares the first part of a partition with the source, or the part after an earlier one.
    ///
    /// # Errors
    /// Fails if the source cannot be read, or if the request fails.
    pub async fn compare_mirror(
        &self,
        name: &str,
        topic: &str,
        partition: u32,
        after: Option<&MirrorComparison>,
    ) -> Result<MirrorComparison, RequestError> {
        let (name, topic, (from, until)) =
            (name.to_owned(), topic.to_owned(), after.map(|it| (it.next, it.until)).unzip());
        let message = v1::ReadMirrorComparisonRequest {
            name,
            topic,
            partition,
            from: from.unwrap_or(0),
            until,
            ..Default::default()
        };
        self.call(RetryPolicy::Idempotent, message, |answer| answer).await
    }
}
