//! Readers start at the end while transactions of several records overlap in one partition. In the end, no start may lie
//! inside a committed transaction, and every replica must count the records that it shows.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use highwater_proto::v1;
use highwater_tests::Dice;
use highwater_types::Offset;

use super::check::{is_stable, read};
use super::clients::{Clients, IDS, Instance, PLAIN, Place, located};
use super::{FAULTS_MS, STUCK_MS};
use crate::history::History;
use crate::host::Entrance;
use crate::trace::note;
use crate::world::World;

const PLACE: Place = PLAIN[1];

type Starts = Rc<RefCell<Vec<Offset>>>;

pub fn live(world: &mut World) {
    if !world.form() {
        return;
    }
    let (clients, starts) = (Rc::new(Clients::default()), Starts::default());
    let prepared = world.local.spawn_local(Rc::clone(&clients).prepare());
    assert!(clients.within(world, STUCK_MS, &|_| prepared.is_finished()), "the topics were not created");
    let mut tasks: Vec<_> =
        (1..4).map(|role| world.local.spawn_local(produce(Rc::clone(&clients), role, world.clients.dice()))).collect();
    tasks.push(world.local.spawn_local(start_readers(Rc::clone(&clients), Rc::clone(&starts), world.clients.dice())));
    clients.within(world, 2_000, &|_| false);
    world.begin_faults();
    clients.within(world, FAULTS_MS, &|_| false);
    world.heal();
    clients.is_ending.set(true);
    let is_over = |world: &mut World| {
        tasks.iter().all(|task| task.is_finished())
            && world.have_caught_up()
            && clients.nodes.borrow().iter().all(is_stable)
    };
    if !clients.within(world, STUCK_MS, &is_over) {
        return world.history.object("no_stuck_readers", "a transaction does not end".to_owned());
    }
    let nodes = clients.nodes.borrow().clone();
    let checked = world.local.spawn_local(check(nodes, starts.take(), world.history.clone()));
    clients.within(world, STUCK_MS, &|_| checked.is_finished());
    assert!(checked.is_finished() || world.history.is_violated(), "the replicas cannot be read");
}

/// Writes transactions of three records, whose key is the number of the transaction.
async fn produce(clients: Rc<Clients>, role: usize, mut dice: Dice) {
    let (id, mut number) = (IDS[role], role as u64 * 1_000_000);
    'instance: while !clients.is_ending.get() {
        let init = |node: Entrance| async move { node.client.init_transactions(id, 2_000, None).await.ok() };
        let Some(producer) = clients.ask(3, init).await else { continue };
        let mut instance = Instance { id, producer, sequences: BTreeMap::new() };
        while !clients.is_ending.get() {
            number += 1;
            for _ in 0..3 {
                let Some(()) = clients.write(&mut instance, PLACE, number, true).await else { continue 'instance };
                tokio::time::sleep(dice.millis(0, 60)).await;
            }
            let (producer, is_commit) = (instance.producer, !dice.once_in(4));
            let end =
                |node: Entrance| async move { node.client.end_transaction(id, producer, is_commit, true).await.ok() };
            let Some(next) = clients.ask(6, end).await else { continue 'instance };
            instance.producer = next;
            tokio::time::sleep(dice.millis(0, 400)).await;
        }
    }
}

/// Asks any node where to start: at the end, and at a time after every record.
async fn start_readers(clients: Rc<Clients>, starts: Starts, mut dice: Dice) {
    let look_up = |node: Entrance, at: v1::position::At| async move {
        let position =
            v1::PartitionPosition { partition: PLACE.1, position: Some(v1::Position { at: Some(at) }), shift: 0 };
        let request = v1::LookupOffsetsRequest { topic: PLACE.0.to_owned(), positions: vec![position] };
        let handle = node.router.open_partition(located(&node, PLACE)?)?;
        // The simulation has no gRPC, with which a node would forward the request.
        handle.leadership().serves_writes.then_some(())?;
        Offset::from_wire(node.client.lookup_offsets(request).await.ok()?.offsets.first()?.offset)
    };
    while !clients.is_ending.get() {
        let found = [
            clients.ask(3, |node| look_up(node, v1::position::At::End(v1::position::End {}))).await,
            clients.ask(3, |node| look_up(node, v1::position::At::TimestampMs(i64::MAX / 2))).await,
        ];
        note!("readers start at {found:?}");
        starts.borrow_mut().extend(found.into_iter().flatten());
        tokio::time::sleep(dice.millis(0, 100)).await;
    }
}

async fn check(nodes: Vec<Entrance>, starts: Vec<Offset>, history: History) {
    assert!(starts.iter().any(|start| *start > Offset::ZERO), "no reader started behind a record");
    for node in nodes {
        let seen = node.runtime.spawn(read(node.clone(), PLACE)).await.unwrap();
        let mut spans: BTreeMap<u64, (Offset, Offset)> = BTreeMap::new();
        for (offset, number, _) in &seen {
            spans.entry(*number).or_insert((*offset, *offset)).1 = *offset;
        }
        for (number, (first, last)) in spans {
            if let Some(start) = starts.iter().find(|start| first < **start && **start <= last) {
                let text = format!("a reader starts at {start}, inside transaction {number} from {first} to {last}");
                return history.object("no_torn_starts", text);
            }
        }
        let counted = node.router.open_partition(located(&node, PLACE).unwrap()).unwrap().record_count();
        if counted != seen.len() as u64 {
            history.object(
                "counts_are_records",
                format!("node {} counts {counted} of {}", node.router.node(), seen.len()),
            );
        }
    }
}
