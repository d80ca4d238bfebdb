//! A failover at a random moment behind a slow link, while the source retries, moves or deletes its jobs.

use std::collections::BTreeSet;

use highwater_proto::v1;
use highwater_types::{ErrorCode, Offset};

use super::source::{GROUP, TOPIC};
use super::{FAULTS_MS, Run, jobs, partitions};
use crate::host::{Entrance, Host};
use crate::power_loss::partition;
use crate::transactions::STUCK_MS;
use crate::transactions::clients::located;
use crate::world::World;

pub fn failed_over(world: &mut World) {
    let mut dice = world.clients.dice();
    let Some(mut run) = Run::begin(world, true) else { return };
    run.source.state().moves_jobs = true;
    run.source.state().fetch_ms = dice.between(100..=600);
    run.advance(FAULTS_MS / 4, &|_| false);
    run.disturb(dice.between(1..=FAULTS_MS / 2));
    let Some(promised) = run.promised() else { return };
    run.advance(dice.between(1..=1_000), &|_| false);
    run.clients.is_ending.set(true);
    run.source.state().is_lost = true;
    run.steer(v1::MirrorAction::FailOver);
    run.heal();
    if run.compare().is_some() {
        run.find_jobs(promised.ends);
        run.compare_jobs(promised.finished);
        run.find_results();
    }
}

/// The standby is checked at many moments, each of which could be that of a failover.
pub fn deletions_follow_results(world: &mut World) {
    let mut dice = world.clients.dice();
    let Some(mut run) = Run::begin(world, true) else { return };
    run.source.state().deletes_records = true;
    run.source.state().fetch_ms = dice.between(100..=600);
    let began = run.world.now;
    while run.world.now < began + STUCK_MS {
        run.advance(dice.between(50..=400), &|_| false);
        let Some(starts) = run.call(|node| async move { first_offsets(&node) }) else { return };
        let Some(copies) = run.call(|node| async { partitions(node).await }) else { return };
        for (number, start) in starts.into_iter().enumerate() {
            run.require_results(number, start, &copies, "deletions_wait_for_results");
        }
        if run.world.now < began + FAULTS_MS {
            continue;
        }
        // The link may be too slow for a source that keeps writing.
        run.clients.is_ending.set(true);
        let logs = &mut run.source.state().logs;
        logs.iter_mut().for_each(|log| log.end_transaction(true));
        if starts == logs.each_ref().map(|log| log.deleted_below) {
            return;
        }
    }
    run.world.history.object("it_heals", "the copies do not begin where the source does".to_owned());
}

fn first_offsets(node: &Entrance) -> Option<[Offset; 2]> {
    let start = |number| Some(partition(node, (TOPIC, number))?.watermarks().log_start);
    Some([start(0)?, start(1)?])
}

impl Run<'_> {
    /// Checks that all records are here which the source had when the group first reached a position.
    fn require_results(&self, number: usize, position: Offset, copies: &[v1::MirroredPartition], rule: &'static str) {
        if position == Offset::ZERO {
            return;
        }
        let state = self.source.state();
        let (_, ends) = state.logs[number].commits.iter().find(|(committed, _)| *committed >= position).unwrap();
        for ((log, end), copy) in state.logs.iter().zip(ends).zip(copies) {
            let is_missing = |offset: &Offset| offset < end && Some(offset.get()) >= copy.copied;
            if let Some(missing) = log.committed.iter().map(|(offset, _)| *offset).find(is_missing) {
                let text =
                    format!("partition {} lacks offset {missing}, but {number} is at {position}", copy.partition);
                self.world.history.object(rule, text);
            }
        }
    }

    /// Does so for the copied offsets of the group.
    fn find_results(&mut self) {
        let Some(copies) = self.call(|node| async { partitions(node).await }) else { return };
        let offsets = self.call(|node| async move {
            match node.client.describe_group(v1::DescribeGroupRequest { group: GROUP.to_owned() }).await {
                Ok(answer) => Some(answer.group?.offsets),
                Err(error) => (error.code == ErrorCode::UnknownGroup).then(Vec::new),
            }
        });
        for stored in offsets.into_iter().flatten() {
            let position = stored.offset.and_then(|offset| Offset::new(offset.try_into().ok()?)).unwrap_or_default();
            self.require_results(stored.partition as usize, position, &copies, "offsets_wait_for_results");
        }
    }

    /// Checks that each job which the source has not finished is in some queue of each replica, if it is older than the lag
    /// or has ever been copied. A job keeps its key when it moves.
    fn find_jobs(&mut self, promised: [Offset; 2]) {
        let Some(copies) = self.call(|node| async { partitions(node).await }) else { return };
        let state = self.source.state();
        for node in self.world.hosts.iter().filter_map(Host::entrance).collect::<Vec<_>>() {
            let [mut unfinished, mut owed, mut found] = [(); 3].map(|()| BTreeSet::new());
            for (partition, log) in (0..).zip(&state.logs) {
                let id = located(&node, (TOPIC, partition)).unwrap();
                let image = node.router.open_partition(id).unwrap().queues().image();
                let queue = image.queue(&jobs::group());
                for (offset, key) in log.committed.iter().copied() {
                    let is_copied = Some(offset.get()) < copies[partition as usize].copied;
                    unfinished.extend((!log.jobs.queue().is_done(offset)).then_some(key));
                    owed.extend((is_copied || offset < promised[partition as usize]).then_some(key));
                    found.extend((is_copied && !queue.is_some_and(|it| it.is_done(offset))).then_some(key));
                }
            }
            let lost = unfinished.intersection(&owed).filter(|key| !found.contains(*key)).count();
            if lost > 0 {
                let text = format!("node {} has {lost} of {} jobs in no queue", node.router.node(), unfinished.len());
                self.world.history.object("old_jobs_survive_a_failover", text);
            }
        }
    }
}
