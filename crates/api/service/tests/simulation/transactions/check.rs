//! Compares what each replica shows at the end with what the producers were told.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use highwater_broker::partition::ReadFrom;
use highwater_groups::consumer::GroupId;
use highwater_types::Offset;
use highwater_types::batch::records;

use super::clients::{Attempt, COPIES, Clients, IDS, PLAIN, Place, TABLE, located, queue};
use crate::history::History;
use crate::host::Entrance;

/// The offset and key of a record, and whether it has a value.
type Seen = (Offset, u64, bool);

/// Returns whether no transaction holds back a reader of records or offsets at this node.
pub fn is_stable(node: &Entrance) -> bool {
    node.router.open_partitions().iter().all(|(_, handle)| handle.last_stable() == handle.watermarks().committed)
        && node.router.open_coordinators().iter().all(|(_, handle)| handle.image().pending_transactions().count() == 0)
}

pub async fn replicas(clients: Rc<Clients>, history: History) {
    let (nodes, attempts) = (clients.nodes.borrow().clone(), clients.attempts.take());
    compare_all(&nodes, &attempts, &history).await;
    if history.is_violated() {
        return;
    }
    match super::joined::settle(&nodes).await {
        Ok(()) => compare_all(&nodes, &attempts, &history).await,
        Err((invariant, text)) => history.object(invariant, text),
    }
}

async fn compare_all(nodes: &[Entrance], attempts: &[Attempt], history: &History) {
    for node in nodes {
        let read = async |place| node.runtime.spawn(read(node.clone(), place)).await.unwrap();
        let seen = [read(PLAIN[0]).await, read(PLAIN[1]).await, read(TABLE).await, read(COPIES).await];
        if let Err((invariant, text)) = compare(node, attempts, &seen) {
            history.object(invariant, format!("node {}: {text}", node.router.node()));
        }
    }
}

fn compare(node: &Entrance, attempts: &[Attempt], seen: &[Vec<Seen>; 4]) -> Result<(), (&'static str, String)> {
    let [first, second, table, copies] = seen;
    let keys = |seen: &[Seen]| seen.iter().map(|(_, key, _)| *key).collect::<Vec<_>>();
    let committed: BTreeSet<u64> = keys(first).into_iter().collect();
    for (number, attempt) in (0..).zip(attempts) {
        match (attempt.is_committed, committed.contains(&number)) {
            (Some(false), true) => return Err(("no_aborted_reads", format!("transaction {number} is read"))),
            (Some(true), false) => return Err(("no_torn_transactions", format!("transaction {number} is missing"))),
            _ => {}
        }
    }
    for partition in [first, second] {
        same("no_torn_transactions", keys(partition), committed.iter().copied())?;
    }
    for id in &IDS[1..3] {
        let (group, at) = (GroupId::new(id).unwrap(), located(node, TABLE).unwrap());
        let coordinators = node.router.open_coordinators();
        let offset = coordinators.iter().find_map(|(_, handle)| handle.image().group(&group)?.offsets.get(at));
        let last = committed.iter().copied().rfind(|number| attempts[*number as usize].id == *id);
        same("no_torn_transactions", offset.map(|committed| committed.offset.get()), last)?;
    }
    let deleted = committed.iter().filter_map(|number| attempts[*number as usize].deletes).collect();
    let newest: BTreeMap<u64, bool> = table.iter().map(|(_, key, has_value)| (*key, *has_value)).collect();
    same("no_lost_tombstones", newest.keys().copied().filter(|key| newest[key]), &committed - &deleted)?;

    let queues = node.router.open_partition(located(node, PLAIN[0]).unwrap()).unwrap().queues().image();
    let acked = first.iter().filter(|(offset, ..)| queues.queue(&queue()).unwrap().is_done(*offset));
    same("acked_is_published_once", keys(copies), acked.map(|(offset, ..)| offset.get()))
}

/// Compares two lists, in any order.
fn same(
    invariant: &'static str,
    found: impl IntoIterator<Item = u64>,
    due: impl IntoIterator<Item = u64>,
) -> Result<(), (&'static str, String)> {
    let mut both = [Vec::from_iter(found), Vec::from_iter(due)];
    both.iter_mut().for_each(|list| list.sort_unstable());
    if both[0] == both[1] { Ok(()) } else { Err((invariant, format!("found {:?}, expected {:?}", both[0], both[1]))) }
}

pub async fn read(node: Entrance, place: Place) -> Vec<Seen> {
    let handle = node.router.open_partition(located(&node, place).unwrap()).unwrap();
    let (mut from, mut seen) = (Offset::ZERO, Vec::new());
    while from < handle.last_stable() {
        let request = ReadFrom { from, bytes_max: 4_096, bytes_min: 1, wait: Duration::ZERO, may_follow: true };
        let read = handle.read(request).await.unwrap();
        for record in read.batches.into_iter().flat_map(|batch| records(batch).unwrap()).map(Result::unwrap) {
            seen.push((
                record.offset,
                u64::from_be_bytes(*record.key.unwrap().first_chunk().unwrap()),
                record.value.is_some(),
            ));
        }
        from = read.next_offset;
    }
    seen
}
