//! The world of a run: machines, network and clients, advanced by one thread, millisecond by millisecond.
//!
//! ```text
//!   start ─► faults and clients ─► faults end ─► clients finish ─► replicas become equal ─► compare all records
//! ```

mod ending;

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use highwater_broker::node::{NodeFailure, NodeNetwork, NodeOptions};
use highwater_net::Tls;
use highwater_runtime::run_turn;
use highwater_runtime::{Simulation, simulate};
use highwater_tests::Dice;
use tokio::runtime::Runtime;
use tokio::task::LocalSet;

use crate::bucket::SimBucket;
use crate::faults::{self, Faults};
use crate::history::{Counts, Finding, History, Kind, Partition};
use crate::host::{self, End, Host};
use crate::network::{Machine, Network};
use crate::panics;
use crate::peers::{self, SimTransport};
use crate::trace::{self, note};
use crate::watchdog::{self, Watched};
use crate::workload::{Clients, admin, groups, queues};

/// The interval at which replicas are checked, in milliseconds.
const LOOK_MS: u64 = 5;
/// The time limit for every step of a cluster without faults, in virtual milliseconds.
pub const TIMEOUT_MS: u64 = 60_000;
/// The time for which a replica that has dropped a torn tail waits for a node that is down (`docs/adr/052`).
const TORN_TAIL_WAIT_MS: u64 = 60_000;

/// The parameters of a run.
#[derive(Clone, Copy, Debug)]
pub struct Plan {
    pub nodes: usize,
    pub faults: &'static [faults::Kind],
    /// True if consumer groups and queues take part.
    pub has_groups: bool,
    /// The duration of the phase with faults, in virtual milliseconds.
    pub faults_ms: u64,
    /// A bug to plant, to test whether the invariants catch it.
    pub bug: Option<Bug>,
    /// Prints the trace as it grows.
    pub shows: bool,
}

/// A bug to plant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bug {
    Broker(highwater_broker::planted::Bug),
    Groups(highwater_groups::planted::Bug),
    Storage(highwater_storage::planted::Bug),
}

/// The result of a run.
#[derive(Debug)]
pub struct Report {
    pub violations: Vec<Finding>,
    pub fired: BTreeMap<faults::Kind, u64>,
    pub counts: Counts,
    pub virtual_ms: u64,
    pub fingerprint: u64,
    pub lines: Vec<u64>,
}

pub struct World {
    pub now: u64,
    pub network: Network,
    pub hosts: Vec<Host>,
    pub clients: Clients,
    runtime: Runtime,
    pub local: LocalSet,
    pub history: History,
    bucket: Option<SimBucket>,
    faults: Faults,
    pub is_healed: bool,
    /// The number of machines that form the cluster. The others join it.
    pub first_voters: usize,
    /// True once the only copy is damaged and its node rightly refuses to start.
    is_over: bool,
    simulation: Simulation,
    /// The last recorded state of each replica.
    seen: BTreeMap<(Partition, Machine), Replica>,
}

/// The state of a replica; `life` grows with each start of its machine, and with each new log.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Replica {
    life: u64,
    term: u64,
    leads: bool,
    log_start: u64,
    committed: u64,
}

/// Runs one seed with random clients and faults.
pub fn run(seed: u64, plan: Plan) -> Report {
    run_life(seed, plan, |world| world.live(plan))
}

/// Runs one seed with this schedule.
pub fn run_life(seed: u64, plan: Plan, life: impl FnOnce(&mut World)) -> Report {
    trace::begin(plan.shows);
    let (_watch, _watched) = (panics::watch(), Watched::new(seed));
    plant(plan.bug);
    let mut world = World::new(seed, plan);
    life(&mut world);
    plant(None);
    let World { history, faults, now, .. } = world;
    let (fingerprint, lines) = trace::end();
    Report {
        violations: history.findings(),
        fired: faults.fired,
        counts: history.counts(),
        virtual_ms: now,
        fingerprint,
        lines,
    }
}

/// Plants a bug on this thread, or removes the planted one. Release builds contain no planted bugs.
fn plant(bug: Option<Bug>) {
    #[cfg(debug_assertions)]
    {
        highwater_broker::planted::plant(if let Some(Bug::Broker(bug)) = bug { Some(bug) } else { None });
        highwater_groups::planted::plant(if let Some(Bug::Groups(bug)) = bug { Some(bug) } else { None });
        highwater_storage::planted::plant(if let Some(Bug::Storage(bug)) = bug { Some(bug) } else { None });
    }
    let _only_in_debug_builds = bug;
}

impl World {
    fn new(seed: u64, plan: Plan) -> Self {
        let mut dice = Dice::new(seed);
        let simulation = simulate(dice.roll());
        let network = Network::new(dice.part());
        let machines: Vec<Machine> = (1..=plan.nodes).collect();
        let hosts = machines.iter().map(|machine| Host::new(*machine, dice.part(), network.clone())).collect();
        let history = History::default();
        let clients = Clients::new(network.clone(), history.clone(), machines, dice.part());
        let runtime = host::runtime(&mut dice);
        Self {
            now: 0,
            network,
            hosts,
            clients,
            runtime,
            local: LocalSet::new(),
            history,
            bucket: None,
            faults: Faults::new(plan.faults, dice.part(), u64::MAX),
            is_healed: true,
            first_voters: plan.nodes,
            is_over: false,
            simulation,
            seen: BTreeMap::new(),
        }
    }

    fn live(&mut self, plan: Plan) {
        if !self.form() {
            return;
        }
        let clients = self.clients.clone();
        self.local.spawn_local(async move {
            if plan.has_groups {
                groups::run(&clients);
                queues::run(&clients);
            }
            admin::run(clients).await;
        });
        self.steps(500);
        self.begin_faults();
        self.steps(plan.faults_ms);
        if self.is_over {
            return;
        }
        self.heal();
        // The clients continue for a while, then finish what they have begun.
        self.steps(2_000);
        self.accept_corrected_clocks();
        self.clients.is_ending.set(true);
        if !self.until("every producer gets its answers", |world| world.clients.busy.get() == 0) {
            return;
        }
        if self.refuses_to_read_its_damage() {
            return;
        }
        self.clients.is_draining.set(true);
        if self.until("every group reads everything, and every queue is worked off", |world| {
            world.clients.in_groups.get() == 0
        }) {
            self.finish();
        }
    }

    /// If a majority ignores the correction of its clocks, messages with a date wait for an hour. So this does what the
    /// manual tells an operator. A minority has to follow the other nodes by itself.
    fn accept_corrected_clocks(&mut self) {
        let ignoring =
            Vec::from_iter(self.hosts.iter().filter(|host| host.ignores_its_correction()).map(|host| host.machine));
        if 2 * ignoring.len() > self.hosts.len() {
            for machine in ignoring {
                host::find(&mut self.hosts, machine).forget_the_jump();
                self.start(machine);
            }
        }
    }

    /// Gives a bucket to the nodes that start from now on.
    pub fn add_bucket(&mut self) -> SimBucket {
        self.bucket.insert(SimBucket::new(self.clients.dice())).clone()
    }

    /// Starts the first voters; returns whether they have formed a cluster.
    pub fn form(&mut self) -> bool {
        for index in 0..self.first_voters {
            self.start(self.hosts[index].machine);
        }
        let is_formed = |world: &mut Self| world.hosts[..world.first_voters].iter().all(|it| it.router().is_some());
        self.until("the cluster is formed", is_formed)
    }

    pub fn begin_faults(&mut self) {
        self.is_healed = false;
        self.faults.begin_at(self.now);
    }

    /// Ends every fault, and starts the machines that are down.
    pub fn heal(&mut self) {
        let starts = self.faults.heal(self.now, &mut self.hosts, &self.network);
        self.network.state().heal();
        self.is_healed = true;
        starts.into_iter().for_each(|machine| self.start(machine));
    }

    /// Waits until all replicas are equal, and checks their content.
    pub fn finish(&mut self) {
        if self.until("all replicas catch up", Self::have_caught_up) && !self.history.is_violated() {
            self.compare();
            self.history.note(Kind::Concluded);
        }
    }

    pub fn start(&mut self, machine: Machine) {
        let now = self.now;
        let has_joiners = self.first_voters < self.hosts.len();
        let host = host::find(&mut self.hosts, machine);
        if !host.is_up() {
            host.start(now, |options| {
                if let Some(bucket) = &self.bucket {
                    options.tier = Some(bucket.tier(machine));
                }
                configure(options, machine, self.first_voters, &self.network);
                if has_joiners {
                    options.policy.balance_after = Duration::from_secs(2);
                    options.policy.repair_after = Duration::from_secs(5);
                }
            });
        }
    }

    /// Advances until a condition holds. A cluster without faults that does not get there has lost its liveness.
    pub fn until(&mut self, what: &'static str, holds: impl FnMut(&mut Self) -> bool) -> bool {
        let held = self.within(TIMEOUT_MS, holds);
        if !held && !self.history.is_violated() && !self.is_over {
            self.history.object("it_heals", format!("not within {} s: {what}", TIMEOUT_MS / 1_000));
        }
        held
    }

    /// Advances until a condition holds, for at most this time; returns whether it holds. [`TIMEOUT_MS`] does not
    /// include the wait after a torn tail.
    pub fn within(&mut self, ms: u64, mut holds: impl FnMut(&mut Self) -> bool) -> bool {
        let (halfway, mut deadline) = (self.now + ms / 2, self.now + ms);
        while self.now < deadline && !self.history.is_violated() && !self.is_over {
            self.step();
            if self.now.is_multiple_of(LOOK_MS) && holds(self) {
                return true;
            }
            if ms == TIMEOUT_MS && self.now == halfway && self.awaits_a_node_after_a_torn_tail() {
                note!("a replica with a torn tail waits for the node that is down");
                deadline += TORN_TAIL_WAIT_MS;
            }
        }
        false
    }

    fn awaits_a_node_after_a_torn_tail(&self) -> bool {
        !self.hosts.iter().all(Host::is_up) && self.hosts.iter().any(|host| host.is_up() && host.has_dropped_a_tail())
    }

    /// Runs an operator's command while all machines are down. The time passes from timer to timer, which costs far less
    /// than a step for each millisecond. Returns `None` if the command does not end in time.
    pub fn run_offline<T>(&mut self, command: impl Future<Output = T>) -> Option<T> {
        assert!(self.is_healed && !self.hosts.iter().any(Host::is_up));
        let mut result = None;
        let timed = async {
            let began = highwater_bucket::now();
            result = tokio::time::timeout(Duration::from_millis(TIMEOUT_MS), command).await.ok();
            self.now += u64::try_from((highwater_bucket::now() - began).as_millis()).unwrap();
        };
        run_turn(&self.runtime, pin!(self.local.run_until(timed)));
        self.step();
        result
    }

    pub fn steps(&mut self, ms: u64) {
        let end = self.now + ms;
        while self.now < end && !self.history.is_violated() && !self.is_over {
            self.step();
        }
    }

    fn step(&mut self) {
        self.now += 1;
        trace::set_now(self.now);
        watchdog::stepped();
        let starts = self.faults.step(self.now, &mut self.hosts, &self.network);
        starts.into_iter().for_each(|machine| self.start(machine));
        self.network.deliver(self.now);
        self.bucket.iter().for_each(SimBucket::catch_up);
        for index in 0..self.hosts.len() {
            let host = &mut self.hosts[index];
            self.simulation.set_disk_delay_max(Duration::from_millis(host.disk_ms_max));
            host.step(self.now);
            if let Some(end) = host.end.take() {
                self.judge_end(index, end);
            }
        }
        run_turn(
            &self.runtime,
            pin!(self.local.run_until(async { tokio::time::sleep(Duration::from_millis(1)).await })),
        );
        for words in panics::take() {
            self.history.object("nothing_panics", words);
        }
        if self.now.is_multiple_of(LOOK_MS) {
            self.look();
        }
    }

    /// Handles a node that ended by itself. It is restarted, unless it rightly refuses its damaged data.
    fn judge_end(&mut self, index: usize, end: End) {
        let is_alone = self.hosts.len() == 1;
        let host = &mut self.hosts[index];
        let machine = host.machine;
        match end {
            End::Failed(NodeFailure::Removed { .. }) if host.is_leaving => return,
            End::Refused(words) if is_alone && host.is_damaged() => {
                note!("machine {machine} stays down: {words}");
                self.is_over = true;
                return;
            }
            End::Refused(words) if host.may_stay_down(&words) => {
                note!("machine {machine} stays down: {words}");
                return;
            }
            End::Refused(words) if host.is_wiped => {
                note!("machine {machine} was wiped, and is refused: {words}");
                return;
            }
            End::Refused(words) if !host.may_fail => {
                self.history.object("nodes_start", format!("machine {machine}: {words}"));
            }
            End::Failed(NodeFailure::OlderCopy { .. }) if host.put_original_back() => {
                note!("machine {machine} was refused with its older copy");
            }
            End::Failed(failure) if !host.may_fail && !host.is_damaged() => {
                self.history.object("nodes_go_on", format!("machine {machine}: {failure}"));
            }
            End::Stopped => self.faults.stopped(host),
            _ => host.may_fail = false,
        }
        if self.is_healed {
            self.start(machine);
        } else {
            self.faults.start_soon(machine, self.now);
        }
    }

    /// Records the state of the replicas that have changed.
    fn look(&mut self) {
        for host in &self.hosts {
            if let Some(stopped) = host.router().and_then(|router| router.stopped_partitions().pop_first()) {
                self.history.object("nodes_go_on", format!("machine {}: {stopped} has stopped", host.machine));
            }
            for (partition, replica) in ending::replicas(host) {
                let before = self.seen.insert((partition, host.machine), replica);
                if before == Some(replica) {
                    continue;
                }
                let (machine, node) = (host.machine, host.machine as u64);
                let Replica { life, term, leads, log_start, committed } = replica;
                if before.is_none_or(|before| (before.life, before.term, before.leads) != (life, term, leads)) {
                    note!("{partition} on machine {machine}: term {term}{}", if leads { ", leads" } else { "" });
                    if leads {
                        let (asked, leader, epoch, life) = (node, node, term, Some(life));
                        self.history.note(Kind::LeaderSeen { asked, partition, leader, epoch, life });
                    }
                }
                self.history.note(Kind::Watermarks { node, life, partition, term, log_start, committed });
            }
        }
    }
}

fn configure(options: &mut NodeOptions, machine: Machine, first_voters: usize, network: &Network) {
    options.groups.session_timeout_ms_min = 1_000;
    options.groups.initial_rebalance_delay_ms = 200;
    options.scrub.interval = Duration::from_secs(10);
    if first_voters == 1 {
        return;
    }
    options.cluster.peer_address = peers::address(machine);
    if machine <= first_voters {
        options.cluster.first_voters = (1..=first_voters).map(peers::address).collect();
    } else {
        options.cluster.join = (1..machine).map(peers::address).collect();
    }
    let transport = Arc::new(SimTransport { network: network.clone(), machine });
    let listener = Arc::clone(&transport);
    let listen = Arc::new(move |peers, _: &_| listener.listen(Arc::new(peers)));
    options.network = NodeNetwork { transport, listen, tls: Tls::default() };
}
