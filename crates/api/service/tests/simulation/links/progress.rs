//! The rule for broken links: while a majority of the nodes reach each other, every client makes progress within ten
//! seconds, and no node serves clients from metadata that is older than that.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use highwater_proto::v1::Acks;
use highwater_runtime::admission::ByteBudget;
use highwater_service::{Append, FetchTopic, Received};
use highwater_types::batch::{BatchBuilder, Compression, NO_HEADERS};
use highwater_types::{ErrorCode, NodeId};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use crate::front::append_one;
use crate::host::Entrance;
use crate::network::Machine;
use crate::transactions::clients::{COPIES, Clients, IDS, PLAIN, Place, TABLE, located};
use crate::world::World;

/// The partition that the clients of this file write.
pub const PROBED: Place = ("probed", 0);
/// The longest time without progress.
const STALL_MS_MAX: u64 = 10_000;
/// The time for which the links stay as they are. Clients may still succeed in its first moments.
const ROUND_MS: u64 = 12_500;
const LOOK_MS: u64 = 100;

/// The clients of one round, and what they have achieved.
pub struct Progress {
    clients: Rc<Clients>,
    majority: [Machine; 2],
    /// The records that were acknowledged to the client that began at each node.
    written: Vec<Rc<Cell<u64>>>,
    /// A topic that is created after the links have failed.
    new_topic: String,
    tasks: Vec<JoinHandle<()>>,
}

pub async fn prepare(clients: Rc<Clients>) {
    clients.create_topic(PROBED.0, 1, 3, &[]).await;
}

impl Progress {
    pub fn begin(world: &World, clients: &Rc<Clients>, majority: [Machine; 2], round: u32) -> Self {
        let nodes = clients.nodes.borrow().clone();
        let written: Vec<Rc<Cell<u64>>> = nodes.iter().map(|_| Rc::default()).collect();
        let writers = written.iter().enumerate().map(|(first, count)| write(nodes.clone(), first, Rc::clone(count)));
        let mut tasks: Vec<_> = writers.map(|writer| world.local.spawn_local(writer)).collect();
        let new_topic = format!("round-{round}");
        let (creator, name) = (Rc::clone(clients), new_topic.clone());
        tasks.push(world.local.spawn_local(async move { creator.create_topic(&name, 1, 1, &[]).await }));
        Self { clients: Rc::clone(clients), majority, written, new_topic, tasks }
    }

    /// Runs the round, and reports what stands still.
    pub fn judge(self, world: &mut World) {
        let (end, mut last) = (world.now + ROUND_MS, BTreeMap::<String, (u64, u64)>::new());
        let mut stalled = Vec::new();
        while world.now < end && stalled.is_empty() && !world.history.is_violated() {
            for (what, count) in self.counts() {
                let (seen, since) = last.entry(what.clone()).or_insert((count, world.now));
                if count > *seen {
                    (*seen, *since) = (count, world.now);
                }
                stalled.extend((world.now - *since > STALL_MS_MAX).then_some(what));
            }
            self.clients.within(world, LOOK_MS, &|_| false);
        }
        self.tasks.iter().for_each(JoinHandle::abort);
        if !stalled.is_empty() {
            world.history.object("clients_make_progress", format!("nothing for {STALL_MS_MAX} ms: {stalled:?}"));
        }
        for node in self.clients.nodes.borrow().iter() {
            if node.client.readable_topic(&self.new_topic).is_err_and(|error| error.code == ErrorCode::UnknownTopic) {
                let text =
                    format!("node {} serves clients, and does not know '{}'", node.router.node(), self.new_topic);
                world.history.object("no_stale_metadata", text);
            }
        }
    }

    /// Returns a number for each kind of client, which rises when it makes progress.
    fn counts(&self) -> Vec<(String, u64)> {
        let (nodes, attempts) = (self.clients.nodes.borrow(), self.clients.attempts.borrow());
        let writers =
            self.written.iter().zip(1..).map(|(count, node)| (format!("a writer from node {node}"), count.get()));
        let commits = IDS[..3].iter().map(|id| {
            let committed = attempts.iter().filter(|one| one.id == *id && one.is_committed == Some(true));
            (format!("the transactions of {id}"), committed.count() as u64)
        });
        let readers = [PLAIN[0], PLAIN[1], TABLE, COPIES].map(|place| {
            let stable = |node: &Entrance| Some(node.router.open_partition(located(node, place)?)?.last_stable().get());
            let stable = self.majority.iter().filter_map(|machine| stable(&nodes[machine - 1])).min();
            (format!("the readers of {place:?}"), stable.unwrap_or(0))
        });
        writers.chain(commits).chain(readers).collect()
    }
}

/// Writes as Kafka's clients do: it asks one node for the leader, and stays with that node for as long as it answers.
async fn write(nodes: Vec<Entrance>, mut asked: usize, written: Rc<Cell<u64>>) {
    loop {
        sleep(Duration::from_millis(200)).await;
        let node = &nodes[asked % nodes.len()];
        let Ok(Ok(named)) = node.runtime.spawn(leader(node.clone())).await else {
            asked += 1;
            continue;
        };
        let Some(leader) = nodes.iter().find(|node| Some(node.router.node()) == named) else { continue };
        // Such clients wait for longer than the rule allows, so the node has to end the wait.
        let stored = timeout(Duration::from_secs(30), leader.runtime.spawn(store(leader.clone()))).await;
        written.set(written.get() + u64::from(matches!(stored, Ok(Ok(Some(()))))));
    }
}

/// Returns the leader that a node names, or the error with which it sends clients away.
async fn leader(node: Entrance) -> Result<Option<NodeId>, ErrorCode> {
    node.client.readable_topic(PROBED.0).map_err(|error| error.code)?;
    let at = located(&node, PROBED).unwrap();
    Ok(node.client.partition_leaders(vec![at]).await.get(&at).map(|(leader, _)| *leader))
}

async fn store(node: Entrance) -> Option<()> {
    let mut batch = BatchBuilder::new(Compression::None);
    batch.append(node.client.clock().now(), None, Some(b"v"), NO_HEADERS).unwrap();
    let batch = batch.finish().unwrap();
    let request = Append {
        permit: ByteBudget::new(1 << 20).acquire(batch.len()).await.unwrap(),
        topics: vec![(FetchTopic::Name(PROBED.0.to_owned()), vec![(PROBED.1.cast_signed(), Received::Batch(batch))])],
        acks: Ok(Acks::Quorum),
        transactional_id: None,
        adds_partitions: false,
        accepts_any_sequence: true,
    };
    tokio::select! {
        biased;
        stored = async { append_one(&node.client, request).await.ok()?.await.ok() } => stored.map(drop),
        // The Kafka front closes the connection then.
        () = node.guest.turned_away() => None,
    }
}
