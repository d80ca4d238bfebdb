//! Reads the metadata of a stopped node, and adds what a start needs after some of its entries were lost.

use std::collections::BTreeMap;

use highwater_metadata::{
    Assignment, GROUPS_TOPIC, MetadataImage, MetadataRecord, NodeRegistration, Setting, SettingValue, Topic,
    TopicSettings,
};
use highwater_storage::inspect::{Piece, Remains};
use highwater_storage::{EntryKind, Identity, LogKey};
use highwater_types::{FeatureLevel, Offset, PartitionId, ProducerId, TopicId, TopicName};

use super::examine::Depth;
use super::scan::Scan;
use super::{Group, Mode, Result, StoppedNode, partition_of};
use crate::controller::METADATA_LOG;

/// Far more producer ids than lost entries can have reserved.
const SKIPPED_PRODUCER_IDS: i64 = 1 << 40;

/// Returns the record that keeps the producer ids of lost entries from being given again.
pub(crate) fn skip_producer_ids(image: &MetadataImage) -> MetadataRecord {
    let next = ProducerId::new(image.producer_id_next().get().saturating_add(SKIPPED_PRODUCER_IDS));
    MetadataRecord::ProducerIdsReserved { next }
}

impl StoppedNode {
    pub(super) fn read_image(&self) -> Result<MetadataImage> {
        // After a crash, this settles where an intact log ends.
        self.examine(METADATA_LOG, Depth::Start)?;
        let (_, state) = self.rebuild(Group::METADATA, &Scan::of(&self.data, METADATA_LOG)?, 0, Mode::DryRun)?;
        Ok(MetadataImage::from_bytes(&state)?)
    }

    /// Returns the records by which the image knows this node and all of its logs. A start would delete unknown ones.
    pub(super) fn mend_metadata(&self, image: &MetadataImage, notes: &mut Vec<String>) -> Result<Vec<MetadataRecord>> {
        let (Identity { cluster, node, uuid }, mut records) = (self.identity, vec![skip_producer_ids(image)]);
        if image.cluster().is_none() {
            records.push(MetadataRecord::ClusterFormed { cluster });
            records.push(MetadataRecord::FeatureLevelRaised { level: FeatureLevel::NEWEST });
        }
        if image.node(node).is_none() {
            records.push(MetadataRecord::NodeRegistered(NodeRegistration::new(node, uuid)));
        }
        if !image.has_admin() {
            notes.push("it has no administrator, so clients need no login until you create one".to_owned());
        }
        let mut unknown = BTreeMap::<TopicId, Vec<LogKey>>::new();
        for key in self.data.logs()? {
            if key != METADATA_LOG && image.assignment(partition_of(key)).is_none() {
                unknown.entry(partition_of(key).topic).or_default().push(key);
            }
        }
        for (id, keys) in unknown {
            let last = keys.iter().map(|key| key.number()).max().unwrap_or(0);
            let assigned_from = |first: u32| (first..=last).map(|_| Assignment::new(vec![node])).collect();
            if let Some(first) = image.topic_by_id(id).map(|topic| topic.partition_count()) {
                let assignments = assigned_from(first);
                records.push(MetadataRecord::PartitionsAdded {
                    topic: id,
                    first: PartitionId::new(first),
                    assignments,
                });
            } else if let Some(name) = self.name_by_content(id, &keys)?.filter(|name| image.topic(name).is_none()) {
                notes.push(format!(
                    "a topic has lost its name and settings; it continues as '{name}', and keeps all records"
                ));
                let mut settings = TopicSettings::default();
                settings.set(Setting::RetentionMs, SettingValue::Unlimited);
                let (created_at, partitions) = (self.options.now, assigned_from(0));
                records.push(MetadataRecord::TopicCreated(Topic {
                    origin: None,
                    mirrored: None,
                    wanted_replicas: None,
                    creator: None,
                    id,
                    name,
                    created_at,
                    replicas: 1,
                    partitions,
                    settings,
                }));
            }
        }
        Ok(records)
    }

    /// Returns a name for the topic of these logs; `None` if nothing was ever written to them.
    fn name_by_content(&self, id: TopicId, keys: &[LogKey]) -> Result<Option<TopicName>> {
        for key in keys {
            let remains = Remains::find(&self.data, *key)?;
            let mut pieces = remains.pieces();
            while pieces.next_offset == Offset::ZERO
                && let Some(piece) = pieces.read()?
            {
                if matches!(piece, Piece::Entry(entry) if entry.kind == EntryKind::Groups) {
                    return Ok(TopicName::new(GROUPS_TOPIC).ok());
                }
            }
            if pieces.next_offset > Offset::ZERO {
                return Ok(TopicName::new(&format!("recovered-{id}")).ok());
            }
        }
        Ok(None)
    }
}
