//! Runs with a mirror of a model of Kafka, with faults on both sides.

mod jobs;
pub mod moves;
mod source;

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use highwater_groups::queue::GroupId;
use highwater_proto::v1;
use highwater_types::Offset;
use tokio::time::sleep;

use self::source::{ADDRESSES, GROUP, Moment, SHARE_GROUP, Source, TOPIC};
use crate::host::{Entrance, Host};
use crate::power_loss::produce;
use crate::transactions::STUCK_MS;
use crate::transactions::check::read;
use crate::transactions::clients::{Clients, located};
use crate::world::World;

const NAME: &str = "old";
const STEP_MS: u64 = 10;
const FAULTS_MS: u64 = 12_000;

struct Run<'a> {
    world: &'a mut World,
    clients: Rc<Clients>,
    source: Source,
}

/// The source becomes quiet after the faults. The copy then has all its committed records, and the position of its group.
pub fn promoted<const IS_STANDBY: bool>(world: &mut World) {
    let Some(mut run) = Run::begin(world, IS_STANDBY) else { return };
    run.disturb(FAULTS_MS);
    run.heal();
    run.clients.is_ending.set(true);
    run.source.state().logs.iter_mut().for_each(|log| log.end_transaction(true));
    run.steer(v1::MirrorAction::Promote);
    let Some(ends) = run.compare() else { return };
    if IS_STANDBY {
        let finished = run.source.state().logs.each_ref().map(|log| log.jobs.finished.len());
        run.compare_jobs(finished);
    } else {
        run.compare_share_group();
    }
    run.compare_positions(ends);
}

/// The group commits, and loses its coordinator before the mirror has asked. A login that does not see the coordinators
/// has to know the group from before.
pub fn promoted_without_a_coordinator<const IS_SHOWN: bool>(world: &mut World) {
    let Some(mut run) = Run::begin(world, false) else { return };
    run.source.state().shows_coordinators = IS_SHOWN;
    run.advance(if IS_SHOWN { 0 } else { FAULTS_MS / 2 }, &|_| false);
    run.clients.is_ending.set(true);
    run.source.state().has_coordinator = false;
    for log in &mut run.source.state().logs {
        log.end_transaction(true);
        log.position = log.end;
    }
    run.steer(v1::MirrorAction::Promote);
    run.advance(FAULTS_MS, &|_| false);
    run.source.state().has_coordinator = true;
    run.compare().into_iter().for_each(|ends| run.compare_positions(ends));
}

/// The topics are opened in the middle of the faults, while the source goes on. Nothing is copied after that.
pub fn failed_over<const IS_STANDBY: bool>(world: &mut World) {
    let Some(mut run) = Run::begin(world, IS_STANDBY) else { return };
    run.disturb(FAULTS_MS / 2);
    let Some(promised) = run.promised() else { return };
    run.steer(v1::MirrorAction::FailOver);
    run.advance(FAULTS_MS / 2, &|_| false);
    run.heal();
    if run.compare().is_some() && IS_STANDBY {
        run.compare_jobs(promised.finished);
    }
}

impl<'a> Run<'a> {
    fn begin(world: &'a mut World, standby: bool) -> Option<Self> {
        assert!(world.form());
        let mut run = Self { source: Source::new(world.clients.dice()), world, clients: Rc::default() };
        let (source, clients) = (run.source.clone(), Rc::clone(&run.clients));
        run.world.local.spawn_local(async move {
            while !clients.is_ending.get() {
                source.step();
                sleep(Duration::from_millis(STEP_MS)).await;
            }
        });
        run.call(move |node| async move {
            let settings = v1::MirrorSettings { addresses: vec![ADDRESSES[0].to_owned()], ..Default::default() };
            let request = v1::CreateMirrorRequest {
                name: NAME.to_owned(),
                settings: Some(settings),
                standby,
                ..Default::default()
            };
            let _may_exist = node.client.create_mirror(request).await;
            partitions(node).await?.iter().all(|it| it.copied > Some(0)).then_some(())
        })?;
        Some(run)
    }

    /// Advances like [`World::within`], and connects the nodes that start to the source and to each other.
    fn advance(&mut self, ms: u64, is_done: &dyn Fn(&mut World) -> bool) -> bool {
        self.clients.within(self.world, ms, &|world| {
            for node in world.hosts.iter().filter_map(Host::entrance) {
                node.client.set_mirror_dialer(Arc::new(self.source.clone())).unwrap();
                node.tunnels.serve(&node.runtime);
            }
            is_done(world)
        })
    }

    fn disturb(&mut self, ms: u64) {
        self.world.begin_faults();
        self.source.state().fault_percent = 10;
        self.advance(ms, &|_| false);
    }

    fn heal(&mut self) {
        self.world.heal();
        self.source.state().fault_percent = 0;
    }

    /// Repeats a call at the nodes until it returns a value.
    #[track_caller]
    fn call<T: Send + 'static, F>(&mut self, call: impl Fn(Entrance) -> F + 'static) -> Option<T>
    where
        F: Future<Output = Option<T>> + Send + 'static,
    {
        let clients = Rc::clone(&self.clients);
        let task = self.world.local.spawn_local(async move {
            loop {
                match clients.ask(3, &call).await {
                    Some(value) => return value,
                    None => sleep(Duration::from_millis(200)).await,
                }
            }
        });
        // While the faults go on, they may leave no majority for any length of time.
        if !self.advance(STUCK_MS, &|_| task.is_finished()) && !self.world.is_healed {
            self.heal();
            self.advance(STUCK_MS, &|_| task.is_finished());
        }
        if !task.is_finished() && !self.world.history.is_violated() {
            self.world.history.object("it_heals", format!("the call at {} fails", std::panic::Location::caller()));
        }
        task.now_or_never()?.ok()
    }

    fn steer(&mut self, action: v1::MirrorAction) {
        let request = v1::SteerMirrorRequest { name: NAME.to_owned(), action: action.into(), ..Default::default() };
        self.call(move |node| {
            let request = request.clone();
            async move { node.client.steer_mirror(request).await.ok() }
        });
    }

    fn compare_positions(&mut self, ends: [Offset; 2]) {
        let group = self.call(|node| async move {
            node.client.describe_group(v1::DescribeGroupRequest { group: GROUP.to_owned() }).await.ok()?.group
        });
        let positions: Vec<_> = group.unwrap_or_default().offsets.iter().filter_map(|it| it.offset).collect();
        let logs = &self.source.state().logs;
        if ends != logs.each_ref().map(|log| log.end) || positions != logs.each_ref().map(|log| log.position.to_wire())
        {
            self.world
                .history
                .object("promotion_loses_nothing", format!("it ends at {ends:?}, the group at {positions:?}"));
        }
    }

    /// Checks that each replica has exactly the unfinished jobs of the share group, and shows them as repetitions.
    fn compare_share_group(&mut self) {
        let group = GroupId::new(SHARE_GROUP).unwrap();
        for node in self.world.hosts.iter().filter_map(Host::entrance).collect::<Vec<_>>() {
            for (partition, log) in (0..).zip(&self.source.state().logs) {
                let id = located(&node, (TOPIC, partition)).unwrap();
                let image = node.router.open_partition(id).unwrap().queues().image();
                let is_right = |offset| {
                    image.queue(&group).is_some_and(|queue| match queue.is_done(offset) {
                        true => offset < log.position,
                        false => (log.position..queue.delivered_below()).contains(&offset),
                    })
                };
                if let Some((offset, _)) = log.committed.iter().find(|(offset, _)| !is_right(*offset)) {
                    let text = format!("the share group differs at {offset} of partition {partition}");
                    self.world.history.object("promotion_loses_nothing", text);
                }
            }
        }
    }

    /// Returns how far the source was at the time up to which the status says that everything is copied.
    fn promised(&mut self) -> Option<Moment> {
        let source = self.source.clone();
        self.call(move |node| {
            let (source, asked_at) = (source.clone(), source.state().steps.len());
            async move {
                let lags = partitions(node).await?.iter().map(|it| it.lag_ms).collect::<Option<Vec<_>>>()?;
                let steps_ago = usize::try_from(lags.into_iter().max()? / STEP_MS + 1).ok()?;
                Some(
                    asked_at.checked_sub(steps_ago + 1).map_or_else(Moment::default, |step| source.state().steps[step]),
                )
            }
        })
    }

    /// Checks that each replica has a state that the queue had at the source, with at least so many finished jobs.
    fn compare_jobs(&mut self, promised: [usize; 2]) {
        let Some(copied) = self.call(|node| async { partitions(node).await }) else { return };
        let (state, mut wrong) = (self.source.state(), None);
        for node in self.world.hosts.iter().filter_map(Host::entrance) {
            for ((partition, log), promised) in (0..).zip(&state.logs).zip(promised) {
                let image =
                    node.router.open_partition(located(&node, (TOPIC, partition)).unwrap()).unwrap().queues().image();
                let ended = |offset| image.queue(&jobs::group()).and_then(|queue| jobs::outcome(queue, offset));
                let is_copied = |offset: Offset| Some(offset.get()) < copied[partition as usize].copied;
                let is_lost = |(offset, dies): &&(Offset, bool)| is_copied(*offset) && ended(*offset) != Some(*dies);
                let is_invented = |(offset, _): &&(Offset, u64)| {
                    let is_alike = |dies| log.jobs.finished.contains(&(*offset, dies));
                    is_copied(*offset) && !ended(*offset).is_none_or(is_alike)
                };
                let lost = log.jobs.finished[..promised].iter().find(is_lost);
                let invented = log.committed.iter().find(is_invented);
                if lost.is_some() || invented.is_some() || image.source_end().is_some() {
                    wrong =
                        Some(format!("partition {partition}: lost {lost:?}, invented {invented:?}, or not released"));
                }
            }
        }
        wrong.into_iter().for_each(|text| self.world.history.object("finished_jobs_stay_finished", text));
    }

    /// Waits until the topic is open. Checks that each replica has the records of the source up to the end of the copy, and
    /// then what was written here. Returns these ends.
    fn compare(&mut self) -> Option<[Offset; 2]> {
        let (copied, ends): (Vec<_>, Vec<_>) = self.call(|node| async move {
            node.router.topic(&TOPIC.parse().unwrap()).ok().filter(|topic| topic.as_copy().is_none())?;
            partitions(node).await?.iter().map(|it| Offset::new(it.copied?).zip(Offset::new(it.opens_at?))).collect()
        })?;
        for (partition, end) in (0..).zip(ends.iter().copied()) {
            let written = self.call(move |node| produce(node, (TOPIC, partition), 0))?;
            self.advance(STUCK_MS, &World::have_caught_up);
            let mut expected = self.source.state().logs[partition as usize].committed.clone();
            expected.retain(|(offset, _)| *offset < copied[partition as usize]);
            expected.sort_unstable();
            // An attempt whose answer was late may be stored too.
            expected.extend((end.get()..=written.get()).filter_map(Offset::new).map(|offset| (offset, 0)));
            for node in self.world.hosts.iter().filter_map(Host::entrance).collect::<Vec<_>>() {
                let reading = node.runtime.spawn(read(node.clone(), (TOPIC, partition)));
                self.advance(STUCK_MS, &|_| reading.is_finished());
                let mut found: Vec<_> = reading.now_or_never()?.unwrap().iter().map(|it| (it.0, it.1)).collect();
                found.retain(|(offset, key)| *offset <= written || *key != 0);
                if found != expected {
                    let at = found.iter().zip(&expected).find(|(found, expected)| found != expected);
                    let text = format!("node {} differs in partition {partition}: {at:?}", node.router.node());
                    self.world.history.object("the_copy_is_exact", text);
                }
            }
        }
        ends.try_into().ok()
    }
}

async fn partitions(node: Entrance) -> Option<Vec<v1::MirroredPartition>> {
    let mut listed = node.client.list_mirrors(v1::ListMirrorsRequest { name: NAME.to_owned() }).await.ok()?;
    Some(listed.mirrors.pop()?.topics.pop()?.partitions)
}
