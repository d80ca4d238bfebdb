//! Schedules in which system clocks jump. A message that lives for four days must survive them, and one that is delayed
//! for 15 minutes must stay hidden, whichever node leads their queue.

use highwater_proto::v1;
use highwater_service::ApiError;
use highwater_service::sqs::{NewRecord, SqsQueue, record};
use highwater_storage::disk::sim::CrashMode;
use highwater_types::TopicName;
use highwater_types::queue::headers::DELAY;

use crate::host::{Entrance, START_MS};
use crate::network::Machine;
use crate::world::{Plan, World, run_life};
use crate::{THREE, seeds, shows};

const QUEUE: &str = "jobs";
const MONTH_MS: i64 = 30 * 24 * 3_600_000;

/// The largest error of a node's time: the distance from the median that is allowed, and the delays of the network.
const ERROR_MS_MAX: u64 = 1_500;

/// Repeats a call at the leader of the queue until it returns a value. Forwarding is not simulated.
pub(super) fn at_leader<T: Send + 'static, F>(
    world: &mut World,
    what: &'static str,
    call: impl Fn(Entrance) -> F,
) -> Option<T>
where
    F: Future<Output = Option<T>> + Send + 'static,
{
    let mut result = None;
    world.until(what, |world| {
        let begun = world.leader().and_then(|leader| world.begin_call(leader, &call));
        result = begun.and_then(|call| world.end_call(call)?);
        result.is_some()
    });
    result
}

pub(super) fn run_prepared(prepare: fn(&mut World) -> Option<()>, schedule: impl Fn(&mut World) -> Option<()>) {
    for seed in seeds(2) {
        let mut is_complete = false;
        let life = |world: &mut World| is_complete = prepare(world).and_then(|()| schedule(world)).is_some();
        let report = run_life(seed, Plan { shows: shows(), ..THREE }, life);
        assert!(report.violations.is_empty() && is_complete, "seed {seed}: {:#?}", report.violations);
    }
}

fn run(schedule: impl Fn(&mut World) -> Option<()>) {
    run_prepared(prepare, schedule);
}

fn prepare(world: &mut World) -> Option<()> {
    world.form().then_some(())?;
    world.create(&TopicName::new(QUEUE).unwrap(), 3)?;
    at_leader(world, "the queue is created", |node| async move {
        let new = || SqsQueue::new(QUEUE.parse().unwrap(), node.client.clock().now());
        node.client.sqs().create::<ApiError>(QUEUE, &|existing| Ok(existing.is_none().then(new))).await.ok()
    })?;
    at_leader(world, "the messages are sent", |node| async move {
        let new = |(body, delay): (&'static str, Option<&'static str>)| {
            let headers = Vec::from_iter(delay.map(|delay| record::header(DELAY, delay)));
            NewRecord { record: v1::Record { value: Some(body.into()), headers, ..Default::default() }, key: None }
        };
        node.client.sqs().send(QUEUE, [("now", None), ("later", Some("900s"))].map(new).into()).await.ok()
    })?;
    // The nodes compare their clocks.
    world.steps(2_500);
    check(world)
}

/// Checks the time of every node that serves.
fn check_times(world: &World) {
    let right_ms = START_MS + i64::try_from(world.now).unwrap();
    for host in world.hosts.iter().filter(|host| !host.is_held()) {
        let error_ms = host.entrance().map_or(0, |node| node.client.clock().now().as_ms().abs_diff(right_ms));
        if error_ms > ERROR_MS_MAX {
            world.history.object("time_is_right", format!("machine {} is off by {error_ms} ms", host.machine));
        }
    }
}

/// Checks the times, and what the queue delivers.
fn check(world: &mut World) -> Option<()> {
    check_times(world);
    let bodies = at_leader(world, "a message is delivered", |node| async move {
        let (_, mut worker) = node.client.sqs().worker("receive_message", QUEUE).ok()?;
        worker.terms.lease_ms = Some(0);
        let received = worker.receive(10, std::time::Duration::from_secs(1)).await.ok()?.messages;
        let bodies: Vec<_> = received.into_iter().filter_map(|one| one.record.0.value).collect();
        (!bodies.is_empty()).then_some(bodies)
    })?;
    if bodies != ["now"] {
        world.history.object("delays_are_kept", format!("the queue delivered {bodies:?}"));
    }
    Some(())
}

fn restart(world: &mut World, machines: &[Machine]) -> Option<()> {
    machines.iter().for_each(|machine| world.crash(*machine, CrashMode::LosePending));
    world.form().then_some(())
}

#[test]
fn all_clocks_jump_together_and_the_nodes_restart() {
    run(|world| {
        for ahead_ms in [-MONTH_MS, MONTH_MS] {
            world.hosts.iter_mut().for_each(|host| host.clock_ahead_ms = ahead_ms);
            world.steps(2_500);
            check(world)?;
        }
        restart(world, &[1, 2, 3])?;
        check(world)?;
        world.hosts.iter_mut().for_each(|host| host.clock_ahead_ms = 0);
        world.steps(1_000);
        check(world)
    });
}

#[test]
fn a_node_that_boots_with_a_wrong_clock_leads_by_the_time_of_the_others() {
    for ahead_ms in [MONTH_MS, -MONTH_MS] {
        run(|world| {
            let wrong = world.leader()?;
            world.host(wrong).clock_ahead_ms = ahead_ms;
            restart(world, &[wrong])?;
            world.until("it leads the queue again", |world| world.leader() == Some(wrong)).then_some(())?;
            check(world)?;
            // One of the two right clocks is enough, because the other one is remembered.
            world.crash(wrong % 3 + 1, CrashMode::KeepAll);
            world.steps(3_000);
            check(world)
        });
    }
}

#[test]
fn a_frozen_leader_continues_at_the_right_time() {
    run(|world| {
        let (frozen, now) = (world.leader()?, world.now);
        world.host(frozen).hold(now);
        world.steps(6_000);
        check(world)?;
        let now = world.now;
        world.host(frozen).release(now);
        (0..50).for_each(|_| {
            world.steps(20);
            check_times(world);
        });
        check(world)
    });
}
