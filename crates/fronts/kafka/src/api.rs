//! The table of APIs, with the versions that are served and their encoding.
//!
//! Owns: the only list of versions. `ApiVersions`, the version check and `docs/protocols/kafka.md` all use it.
//!
//! Invariant: everything in the table is implemented, in all versions that Kafka 4.4 serves. Some clients infer a
//! release from a few rows, and then use its versions of all other APIs.

macro_rules! apis {
    ($($(#[$doc:meta])* $name:ident = $key:literal, $min:literal..=$max:literal, flexible from $flexible:literal;)+) => {
        /// A request that a client may send.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Api {
            $($(#[$doc])* $name,)+
        }

        impl Api {
            const SERVED: &'static [Self] = &[$(Self::$name,)+];

            /// Every API of Kafka, by key. The last one of the table is not, and clients are not told of it.
            pub const ALL: &'static [Self] = Self::SERVED.split_at(Self::SERVED.len() - 1).0;

            /// Returns the API's number on the wire.
            pub const fn key(self) -> i16 {
                match self {
                    $(Self::$name => $key,)+
                }
            }

            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$name => stringify!($name),)+
                }
            }

            /// Returns the first and the last version that is served.
            pub const fn versions(self) -> (i16, i16) {
                match self {
                    $(Self::$name => ($min, $max),)+
                }
            }

            const fn flexible_from(self) -> i16 {
                match self {
                    $(Self::$name => $flexible,)+
                }
            }
        }
    };
}

apis! {
    /// Stores records.
    Produce = 0, 3..=13, flexible from 9;
    /// Reads records.
    Fetch = 1, 4..=18, flexible from 12;
    /// Finds offsets by timestamp, and the start and end of partitions.
    ListOffsets = 2, 1..=11, flexible from 6;
    /// Lists the nodes, the topics, and the leaders of their partitions.
    Metadata = 3, 0..=13, flexible from 9;
    /// Commits the offsets of a consumer group.
    OffsetCommit = 8, 2..=10, flexible from 8;
    /// Returns the committed offsets of a consumer group.
    OffsetFetch = 9, 1..=10, flexible from 6;
    /// Finds the coordinator of a consumer group.
    FindCoordinator = 10, 0..=6, flexible from 3;
    /// Joins a consumer group.
    JoinGroup = 11, 0..=9, flexible from 6;
    /// Reports that a member is alive.
    Heartbeat = 12, 0..=4, flexible from 4;
    /// Removes members from a consumer group.
    LeaveGroup = 13, 0..=5, flexible from 4;
    /// Returns the assignment of a member.
    SyncGroup = 14, 0..=5, flexible from 4;
    /// Describes consumer groups.
    DescribeGroups = 15, 0..=6, flexible from 5;
    /// Lists consumer groups.
    ListGroups = 16, 0..=5, flexible from 3;
    /// Chooses the mechanism of a login.
    SaslHandshake = 17, 0..=1, flexible from 2;
    /// Lists the APIs in this table.
    ApiVersions = 18, 0..=5, flexible from 3;
    /// Creates topics.
    CreateTopics = 19, 2..=7, flexible from 5;
    /// Deletes topics.
    DeleteTopics = 20, 1..=6, flexible from 4;
    /// Deletes the oldest records of partitions.
    DeleteRecords = 21, 0..=2, flexible from 2;
    /// Allocates an id for an idempotent producer.
    InitProducerId = 22, 0..=5, flexible from 2;
    /// Finds where the records of a leader epoch end.
    OffsetForLeaderEpoch = 23, 2..=4, flexible from 4;
    /// Adds partitions to a transaction.
    AddPartitionsToTxn = 24, 0..=5, flexible from 3;
    /// Adds the offsets of a group to a transaction.
    AddOffsetsToTxn = 25, 0..=4, flexible from 3;
    /// Commits or aborts a transaction.
    EndTxn = 26, 0..=5, flexible from 3;
    /// Aborts a transaction that hangs.
    WriteTxnMarkers = 27, 1..=2, flexible from 1;
    /// Commits offsets in a transaction.
    TxnOffsetCommit = 28, 0..=6, flexible from 3;
    /// Lists the rules about permissions.
    DescribeAcls = 29, 1..=3, flexible from 2;
    /// Adds rules about permissions.
    CreateAcls = 30, 1..=3, flexible from 2;
    /// Deletes rules about permissions.
    DeleteAcls = 31, 1..=3, flexible from 2;
    /// Returns the settings of topics and nodes.
    DescribeConfigs = 32, 1..=4, flexible from 4;
    /// Replaces all settings of topics.
    AlterConfigs = 33, 0..=2, flexible from 2;
    /// Returns the disk usage of replicas.
    DescribeLogDirs = 35, 1..=5, flexible from 2;
    /// Logs in.
    SaslAuthenticate = 36, 0..=2, flexible from 2;
    /// Adds partitions to topics.
    CreatePartitions = 37, 0..=3, flexible from 2;
    /// Deletes consumer groups.
    DeleteGroups = 42, 0..=3, flexible from 2;
    /// Makes preferred replicas the leaders.
    ElectLeaders = 43, 0..=2, flexible from 2;
    /// Changes single settings of topics.
    IncrementalAlterConfigs = 44, 0..=1, flexible from 1;
    /// Moves partitions to other nodes.
    AlterPartitionReassignments = 45, 0..=1, flexible from 0;
    /// Lists the partitions that are moving.
    ListPartitionReassignments = 46, 0..=0, flexible from 0;
    /// Deletes committed offsets of a consumer group.
    OffsetDelete = 47, 0..=0, flexible from 1;
    /// Lists quotas.
    DescribeClientQuotas = 48, 0..=1, flexible from 1;
    /// Sets and removes quotas.
    AlterClientQuotas = 49, 0..=1, flexible from 1;
    /// Lists the users and the mechanisms by which they log in.
    DescribeUserScramCredentials = 50, 0..=0, flexible from 0;
    /// Creates, changes and deletes users.
    AlterUserScramCredentials = 51, 0..=0, flexible from 0;
    /// Describes the Raft group of the metadata.
    DescribeQuorum = 55, 0..=2, flexible from 0;
    /// Lists the nodes.
    DescribeCluster = 60, 0..=2, flexible from 0;
    /// Lists the producers that partitions remember.
    DescribeProducers = 61, 0..=0, flexible from 0;
    /// Describes transactions.
    DescribeTransactions = 65, 0..=0, flexible from 0;
    /// Lists transactional ids.
    ListTransactions = 66, 0..=2, flexible from 0;
    /// Joins a group of the consumer protocol, stays in it, or leaves it.
    ConsumerGroupHeartbeat = 68, 0..=1, flexible from 0;
    /// Describes groups of the consumer protocol.
    ConsumerGroupDescribe = 69, 0..=1, flexible from 0;
    /// Lists the resources with settings.
    ListConfigResources = 74, 0..=1, flexible from 0;
    /// Lists the leaders and replicas of partitions, in pages.
    DescribeTopicPartitions = 75, 0..=0, flexible from 0;
    /// Joins a share group, stays in it, or leaves it.
    ShareGroupHeartbeat = 76, 1..=1, flexible from 0;
    /// Describes share groups.
    ShareGroupDescribe = 77, 1..=1, flexible from 0;
    /// Acknowledges records of a share group, and locks new ones.
    ShareFetch = 78, 1..=2, flexible from 0;
    /// Acknowledges records of a share group.
    ShareAcknowledge = 79, 1..=2, flexible from 0;
    /// Returns the start offsets and the lag of share groups.
    DescribeShareGroupOffsets = 90, 0..=1, flexible from 0;
    /// Sets the start offsets of a share group.
    AlterShareGroupOffsets = 91, 0..=0, flexible from 0;
    /// Deletes the offsets of a share group in topics.
    DeleteShareGroupOffsets = 92, 0..=0, flexible from 0;
    /// Tells a standby the definitions of this cluster and the state of its queues.
    DescribeForStandby = 24_000, 0..=0, flexible from 1;
}

impl Api {
    /// Returns the API with this number, if it is served.
    pub(super) fn from_key(key: i16) -> Option<Self> {
        Self::SERVED.iter().copied().find(|api| api.key() == key)
    }

    pub(super) fn serves(self, version: i16) -> bool {
        let (first, last) = self.versions();
        (first..=last).contains(&version)
    }

    /// Returns the versions that `ApiVersions` lists. `Produce` claims to start at 0, because old versions of librdkafka
    /// otherwise assume that a broker does not support compression. No client sends the versions below those that are
    /// served.
    pub(super) fn advertised(self) -> (i16, i16) {
        let (first, last) = self.versions();
        (if matches!(self, Self::Produce) { 0 } else { first }, last)
    }

    /// Returns whether this version has compact lengths and tagged fields.
    pub(super) fn is_flexible(self, version: i16) -> bool {
        version >= self.flexible_from()
    }

    /// Returns whether the header of the answer has tagged fields. The header of `ApiVersions` never has, because its
    /// reader does not know the server's versions yet.
    pub(super) fn has_flexible_answer_head(self, version: i16) -> bool {
        self != Self::ApiVersions && self.is_flexible(version)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_is_in_order_and_its_ranges_are_ranges() {
        assert!(Api::ALL.is_sorted_by_key(|api| api.key()));
        for api in Api::ALL {
            let (first, last) = api.versions();
            assert!(0 <= first && first <= last, "{}", api.name());
            assert_eq!(Api::from_key(api.key()), Some(*api));
        }
        assert!(!Api::Produce.serves(2) && Api::Produce.advertised().0 == 0);
    }
}
