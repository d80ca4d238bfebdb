//! The size of a run, and the minimum results that make it meaningful.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use super::fault::Class;
use super::finish;
use super::workload::Crowd;
use crate::Dice;
use crate::history::Counts;

/// The number of records that must be acknowledged during each fault that affects only a minority.
pub(super) const RECORDS_DURING_FAULT: u64 = 20;

/// The clients that run beside those of every front. Nodes that are short of CPU time would look like a standstill.
const BESIDE_FRONTS: Crowd = Crowd { producers: 2, readers: 1, thin: 1, topic_makers: 1 };

/// See the module's documentation.
#[derive(Clone, Debug)]
pub struct Plan {
    /// The seed of the random numbers.
    pub seed: u64,
    /// The number of nodes that form the cluster.
    pub nodes: u64,
    /// The number of nodes that join afterwards, so that replicas have somewhere to move.
    pub spares: u64,
    /// The number of partitions of the topic. Each has three replicas, or one if there is a single node.
    pub partitions: u32,
    /// The clients.
    pub crowd: Crowd,
    /// Whether clients of every front and of every kind of work run, too, whose progress is judged when links fail.
    pub has_fronts: bool,
    /// The Python that has confluent-kafka, with which librdkafka is among those clients.
    pub librdkafka: Option<PathBuf>,
    /// The client with which an AMQP queue is published to and consumed.
    pub amqp: Option<super::AmqpClient>,
    /// Whether a Redis stream is written to and consumed.
    pub has_redis: bool,
    /// The time between two sends of a producer.
    pub pause: Duration,
    /// The minimum number of faults of each class.
    pub faults: BTreeMap<Class, u64>,
    /// Further random faults follow until this time has passed.
    pub at_least: Duration,
    /// The longest time between two faults.
    pub calm_max: Duration,
    /// The longest pause of a process.
    pub pause_max_ms: u64,
    /// The longest network cut, unless its class needs a longer one.
    pub cut_max_ms: u64,
    /// The size of a separate filesystem for each node; 0 for none.
    pub small_disk_mib: u32,
    /// Settings of all nodes.
    pub settings: Vec<(String, String)>,
}

impl Plan {
    /// Returns a plan with one node that is killed and frozen, a minimal test of the harness.
    #[must_use]
    pub fn one_node(seed: u64) -> Self {
        Self {
            nodes: 1,
            faults: BTreeMap::from([
                (Class::KillLeader, 4),
                (Class::PauseLeader, 1),
                (Class::StopLeader, 1),
                (Class::Reset, 1),
            ]),
            ..Self::three_nodes(seed, BTreeMap::new())
        }
    }

    /// Returns a plan with three nodes and these faults.
    #[must_use]
    pub fn three_nodes(seed: u64, faults: BTreeMap<Class, u64>) -> Self {
        Self {
            seed,
            nodes: 3,
            spares: 0,
            partitions: 3,
            crowd: Crowd { producers: 3, readers: 2, thin: 1, topic_makers: 1 },
            has_fronts: false,
            librdkafka: None,
            amqp: None,
            has_redis: false,
            pause: Duration::from_millis(4),
            faults,
            at_least: Duration::ZERO,
            calm_max: Duration::from_millis(1_500),
            pause_max_ms: 7_000,
            cut_max_ms: 7_000,
            small_disk_mib: 0,
            settings: Vec::new(),
        }
    }

    /// Returns a plan with three nodes and all classes of faults, for at least this time. The clients are slower,
    /// because the history is kept in memory.
    #[must_use]
    pub fn long(seed: u64, at_least: Duration) -> Self {
        let faults = Class::ALL.iter().map(|class| (*class, 1)).collect();
        Self {
            at_least,
            calm_max: Duration::from_secs(8),
            pause_max_ms: 60_000,
            cut_max_ms: 20_000,
            has_fronts: true,
            crowd: BESIDE_FRONTS,
            pause: Duration::from_millis(100),
            spares: 1,
            ..Self::three_nodes(seed, faults)
        }
    }

    /// Returns the number of replicas of each partition.
    #[must_use]
    pub fn replicas(&self) -> u32 {
        if self.nodes >= 3 { 3 } else { 1 }
    }

    /// Returns the faults in the order given by the seed. If time remains after them, further faults are chosen at
    /// random.
    #[must_use]
    pub fn schedule(&self, dice: &mut Dice) -> Vec<Class> {
        let mut list: Vec<Class> = Vec::new();
        for (class, times) in &self.faults {
            list.extend((0..*times).map(|_| *class));
        }
        dice.shuffle(&mut list);
        list
    }

    /// Returns a plan that is short enough for CI: twenty killed leaders, ten membership changes, and most other
    /// classes once. Those of links are in [`Plan::links`].
    #[must_use]
    pub fn short(seed: u64) -> Self {
        let once = [
            Class::KillFollower,
            Class::StopLeader,
            Class::PauseLeader,
            Class::Isolate,
            Class::KillAll,
            Class::Reset,
            Class::ReplaceNode,
            Class::Decommission,
            Class::Drain,
        ];
        // Together with ReplaceNode and Decommission, these are ten membership changes.
        let often = [(Class::KillLeader, 20), (Class::Membership, 8)];
        let faults = once.into_iter().map(|class| (class, 1)).chain(often).collect();
        Self {
            spares: 1,
            pause: Duration::from_millis(10),
            calm_max: Duration::from_millis(800),
            ..Self::three_nodes(seed, faults)
        }
    }

    /// Returns a plan that is short enough for CI, with clients of every front: links fail once in each way except the
    /// random mix, and lost answers and killed leaders put refusals to the test.
    #[must_use]
    pub fn links(seed: u64) -> Self {
        let classes = Class::ALL.iter().filter(|class| class.is_of_links() && **class != Class::MixedLinks);
        let refusing = [(Class::LoseAnswers, 2), (Class::KillLeader, 2)];
        Self {
            faults: classes.map(|class| (*class, 1)).chain(refusing).collect(),
            has_fronts: true,
            crowd: BESIDE_FRONTS,
            pause: Duration::from_millis(100),
            ..Self::short(seed)
        }
    }

    /// Returns whether a fault affects only a minority, so that records must still be acknowledged meanwhile.
    pub(super) fn works_during(&self, class: Class) -> bool {
        self.nodes >= 3 && !matches!(class, Class::KillAll | Class::Delay | Class::Reset)
    }

    /// Returns the minimum counts of the history for a meaningful run.
    #[must_use]
    pub fn required(&self) -> Counts {
        let faults: Vec<_> = self.faults.iter().filter(|(_, times)| **times > 0).collect();
        let during = faults.iter().filter(|(class, _)| self.works_during(**class)).map(|(class, times)| {
            (format!("records acknowledged during {}", class.name()), *times * RECORDS_DURING_FAULT)
        });
        let times: u64 = self.faults.values().sum();
        // The reads through the client library from leaders and from followers, and those through each node.
        let final_reads = finish::FINAL_READS_OF_OUR_CLIENT + self.nodes + self.spares;
        let counts = [
            ("records acknowledged", 200 + times * 20),
            ("records acknowledged after the faults", 100),
            ("records of thin clients acknowledged", u64::from(self.crowd.thin) * (20 + times * 2)),
            ("ends returned", 20 + times * 5),
            ("topics deleted", u64::from(self.crowd.topic_makers) * (1 + times / 20)),
            ("complete reads after the faults", final_reads * u64::from(self.partitions)),
            ("replicas compared", u64::from(self.partitions * self.replicas())),
        ];
        let of_amqp = [
            ("AMQP messages confirmed", 5 * times),
            ("AMQP messages confirmed after the faults", 1),
            ("AMQP messages delivered as new", times),
            ("AMQP messages redelivered", 1),
            ("final states of AMQP queues", 1),
        ];
        let counts = counts.into_iter().chain(of_amqp.into_iter().filter(|_| self.amqp.is_some()));
        let counts = counts.chain(self.has_redis.then_some(("jobs acked", 5 * times)));
        let counts = counts.chain(self.required_of_fronts(times)).map(|(what, least)| (what.to_owned(), least));
        let faults = faults.iter().map(|(class, times)| (format!("faults: {}", class.name()), **times));
        counts.chain(faults).chain(during).collect()
    }

    /// Returns the minimum counts of the clients of every front, in a run with this number of faults.
    fn required_of_fronts(&self, faults: u64) -> Vec<(&'static str, u64)> {
        if !self.has_fronts {
            return Vec::new();
        }
        let of_links: u64 = self.faults.iter().filter(|(class, _)| class.is_of_links()).map(|(_, times)| times).sum();
        let with_librdkafka = u64::from(self.librdkafka.is_some());
        vec![
            // Ten clients on each partition.
            ("checks of progress", of_links * 10 * u64::from(self.partitions)),
            ("messages settled", 3 * faults),
            ("acks with a publication", 2 * faults),
            ("effects of changes seen", 2 * faults),
            ("transactions committed", with_librdkafka * faults),
            ("partitions taken by heartbeat", with_librdkafka * (u64::from(self.partitions) + 1)),
            ("records read between rebalances", with_librdkafka * 20 * faults),
            ("complete reads of transactions", 2 + 2 * with_librdkafka),
            ("final states of queues", u64::from(self.partitions)),
        ]
    }
}
