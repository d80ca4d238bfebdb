//! The faults of a run and their times, drawn from the seed while the run continues.

use std::collections::BTreeMap;

use highwater_storage::disk::Disk;
use highwater_storage::disk::sim::{CrashMode, Fault};
use highwater_tests::Dice;

use crate::host::{self, DATA, Host};
use crate::lost_write;
use crate::network::{CLIENTS, Machine, Network};
use crate::trace::note;

/// The classes of faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    Kill,
    PowerLoss,
    PowerLossInACall,
    TornWrite,
    PowerLossOfAll,
    Restart,
    Hold,
    Isolate,
    CutOneWay,
    CutInARing,
    BreakLink,
    BlockDials,
    Delays,
    LostMessages,
    SlowDisk,
    FullDisk,
    SyncError,
    ClockJump,
    BitFlip,
    Truncation,
    Rollback,
}

impl Kind {
    /// The faults that a single node must survive: all except the loss of its only copy.
    pub const OF_ONE: &[Self] = &[
        Self::Kill,
        Self::PowerLoss,
        Self::PowerLossInACall,
        Self::TornWrite,
        Self::Restart,
        Self::Hold,
        Self::LostMessages,
        Self::SlowDisk,
        Self::FullDisk,
        Self::SyncError,
        Self::ClockJump,
    ];

    /// The faults that a single node cannot survive, but must never hide.
    pub const DAMAGE: &[Self] = &[Self::Kill, Self::PowerLoss, Self::Restart, Self::BitFlip, Self::Truncation];

    /// The faults that a cluster of three must survive.
    pub const OF_THREE: &[Self] = &[
        Self::Kill,
        Self::PowerLoss,
        Self::PowerLossInACall,
        Self::TornWrite,
        Self::PowerLossOfAll,
        Self::Restart,
        Self::Hold,
        Self::Isolate,
        Self::CutOneWay,
        Self::CutInARing,
        Self::BreakLink,
        Self::BlockDials,
        Self::Delays,
        Self::LostMessages,
        Self::SlowDisk,
        Self::FullDisk,
        Self::SyncError,
        Self::ClockJump,
        Self::BitFlip,
        Self::Truncation,
        Self::Rollback,
    ];
}

/// The actions that end a fault.
#[derive(Clone, Copy, Debug)]
enum Undo {
    Start(Machine),
    Release(Machine),
    Connect,
    Delays,
    LostMessages,
    SlowDisk(Machine),
    FullDisk(Machine),
}

/// The faults of one run.
pub struct Faults {
    kinds: &'static [Kind],
    dice: Dice,
    next_at: u64,
    undo: Vec<(u64, Undo)>,
    /// The number of times that each class occurred.
    pub fired: BTreeMap<Kind, u64>,
    /// The one machine whose disk may be damaged in this run.
    damaged: Option<Machine>,
    /// The damage to apply to the only machine once it has stopped.
    due_when_stopped: Option<Kind>,
}

impl Faults {
    pub fn new(kinds: &'static [Kind], dice: Dice, from: u64) -> Self {
        Self {
            kinds,
            dice,
            next_at: from,
            undo: Vec::new(),
            fired: BTreeMap::new(),
            damaged: None,
            due_when_stopped: None,
        }
    }

    /// Sets the time at which faults begin.
    pub fn begin_at(&mut self, now: u64) {
        self.next_at = now;
    }

    /// Begins and ends the faults that are due. Returns the machines to start.
    pub fn step(&mut self, now: u64, hosts: &mut [Host], network: &Network) -> Vec<Machine> {
        let mut starts = Vec::new();
        let (due, later) = std::mem::take(&mut self.undo).into_iter().partition(|(at, _)| *at <= now);
        self.undo = later;
        let due: Vec<(u64, Undo)> = due;
        for (_, undo) in due {
            end(undo, now, hosts, network, &mut starts);
        }
        if now >= self.next_at {
            self.next_at = now + self.dice.between(100..=4_000);
            let kind = *self.dice.pick(self.kinds);
            if self.begin(kind, now, hosts, network) {
                *self.fired.entry(kind).or_default() += 1;
            }
        }
        starts
    }

    /// Applies pending damage after a machine has shut down in order.
    pub fn stopped(&mut self, host: &mut Host) {
        if let Some(kind) = self.due_when_stopped.take() {
            damage(kind, host, &mut self.dice);
        }
    }

    /// Schedules the restart of a machine whose node ended by itself, as a service manager would do.
    pub fn start_soon(&mut self, machine: Machine, now: u64) {
        self.undo.push((now + self.dice.between(200..=2_000), Undo::Start(machine)));
    }

    /// Ends all faults. Returns the machines to start.
    pub fn heal(&mut self, now: u64, hosts: &mut [Host], network: &Network) -> Vec<Machine> {
        note!("everything is healed");
        let mut starts = Vec::new();
        for (_, undo) in std::mem::take(&mut self.undo) {
            end(undo, now, hosts, network, &mut starts);
        }
        self.next_at = u64::MAX;
        for host in hosts.iter_mut() {
            host.release(now);
            host.clock_ahead_ms = 0;
            host.disk.clear_faults();
            host.disk.set_capacity(None);
            if !host.is_up() && !starts.contains(&host.machine) {
                starts.push(host.machine);
            }
        }
        starts
    }

    /// Begins a fault of a random machine. Returns whether it took place.
    fn begin(&mut self, kind: Kind, now: u64, hosts: &mut [Host], network: &Network) -> bool {
        let dice = &mut self.dice;
        let up: Vec<usize> = (0..hosts.len()).filter(|index| hosts[*index].is_up()).collect();
        if up.is_empty() {
            return false;
        }
        let index = *dice.pick(&up);
        let until = now + if dice.percent(70) { dice.between(100..=3_000) } else { dice.between(3_000..=9_000) };
        let machines: Vec<Machine> = hosts.iter().map(|host| host.machine).collect();
        let host = &mut hosts[index];
        let undo = match kind {
            Kind::PowerLossOfAll => {
                for index in up {
                    hosts[index].crash(*dice.pick(&[CrashMode::LosePending, CrashMode::KeepSome]));
                    self.undo.push((now + dice.between(100..=2_000), Undo::Start(hosts[index].machine)));
                }
                return true;
            }
            Kind::Isolate
            | Kind::CutOneWay
            | Kind::CutInARing
            | Kind::BreakLink
            | Kind::BlockDials
            | Kind::Delays
            | Kind::LostMessages => Some(disturb_network(kind, host.machine, &machines, network, dice)),
            Kind::Hold if host.is_held() => return false,
            Kind::FullDisk if host.disk.space(DATA.as_ref()).is_err() => return false,
            // On a single node, the last appends before a crash look like a torn tail, and no other copy shows the
            // difference. So it is damaged after an orderly stop only.
            Kind::BitFlip | Kind::Truncation | Kind::Rollback if machines.len() == 1 => {
                host.stop();
                self.due_when_stopped = Some(kind);
                None
            }
            Kind::BitFlip | Kind::Truncation | Kind::Rollback => {
                if *self.damaged.get_or_insert(host.machine) != host.machine {
                    return false;
                }
                host.crash(CrashMode::KeepAll);
                self.undo.push((until, Undo::Start(host.machine)));
                return damage(kind, host, dice);
            }
            _ => disturb_host(kind, now, host, dice),
        };
        self.undo.extend(undo.map(|undo| (until, undo)));
        true
    }
}

/// Begins a fault of one machine. Returns its end, unless the node ends by itself, and is restarted then.
fn disturb_host(kind: Kind, now: u64, host: &mut Host, dice: &mut Dice) -> Option<Undo> {
    let machine = host.machine;
    match kind {
        Kind::PowerLossInACall => {
            let mode = *dice.pick(&CrashMode::ALL);
            host.disk.crash_at(dice.between(1..=60), mode);
            None
        }
        Kind::Restart => {
            host.stop();
            None
        }
        Kind::Hold => {
            host.hold(now);
            Some(Undo::Release(machine))
        }
        Kind::SlowDisk => {
            host.disk_ms_max = dice.between(20..=600);
            note!("the disk of machine {machine} takes up to {} ms", host.disk_ms_max);
            Some(Undo::SlowDisk(machine))
        }
        Kind::FullDisk => {
            note!("the disk of machine {machine} is full");
            let space = host.disk.space(DATA.as_ref()).unwrap();
            host.disk.set_capacity(Some(space.total_bytes - space.free_bytes + dice.between(0..=20_000)));
            Some(Undo::FullDisk(machine))
        }
        Kind::SyncError => {
            note!("a sync of machine {machine} will fail");
            host.may_fail = true;
            host.disk.schedule(Fault::SyncError, dice.between(1..=10));
            None
        }
        Kind::ClockJump => {
            let hour = 3_600_000;
            let by = i64::try_from(dice.between(0..=2 * hour)).unwrap() - i64::try_from(hour).unwrap();
            host.clock_ahead_ms = by;
            note!("the clock of machine {machine} is {by} ms ahead");
            None
        }
        _ => {
            host.crash(match kind {
                Kind::Kill => CrashMode::KeepAll,
                Kind::TornWrite => CrashMode::TearLastWrite,
                _ => *dice.pick(&[CrashMode::LosePending, CrashMode::KeepSome]),
            });
            Some(Undo::Start(machine))
        }
    }
}

/// Begins a fault of the network. Returns its end.
fn disturb_network(kind: Kind, machine: Machine, machines: &[Machine], network: &Network, dice: &mut Dice) -> Undo {
    match kind {
        Kind::Delays => {
            let delay_max = dice.between(20..=800);
            note!("messages take up to {delay_max} ms");
            network.state().delay_max = delay_max;
            Undo::Delays
        }
        Kind::LostMessages => {
            note!("messages of clients are lost");
            network.state().lost_percent = dice.between(1..=30);
            Undo::LostMessages
        }
        Kind::BlockDials => {
            let blocked = cuts(Kind::CutOneWay, machine, machines, dice);
            note!("blocked: {blocked:?}");
            network.state().blocked.extend(blocked);
            Undo::Connect
        }
        _ => {
            let cuts = cuts(kind, machine, machines, dice);
            note!("cut: {cuts:?}");
            network.state().cuts.extend(cuts);
            Undo::Connect
        }
    }
}

fn end(undo: Undo, now: u64, hosts: &mut [Host], network: &Network, starts: &mut Vec<Machine>) {
    match undo {
        Undo::Start(machine) => {
            if !host::find(hosts, machine).is_up() && !starts.contains(&machine) {
                starts.push(machine);
            }
        }
        Undo::Release(machine) => host::find(hosts, machine).release(now),
        Undo::Connect => {
            note!("connected");
            network.state().connect_all();
        }
        Undo::Delays => network.state().delay_max = 2,
        Undo::LostMessages => network.state().lost_percent = 0,
        Undo::SlowDisk(machine) => host::find(hosts, machine).disk_ms_max = 2,
        Undo::FullDisk(machine) => host::find(hosts, machine).disk.set_capacity(None),
    }
}

fn cuts(kind: Kind, machine: Machine, machines: &[Machine], dice: &mut Dice) -> Vec<(Machine, Machine)> {
    let others = || machines.iter().copied().filter(|other| *other != machine);
    let mut cuts = Vec::new();
    match kind {
        Kind::Isolate => {
            for other in others() {
                cuts.extend([(machine, other), (other, machine)]);
            }
            // Clients may still reach the machine, so that an old leader still gets requests.
            if dice.percent(30) {
                cuts.extend([(machine, CLIENTS), (CLIENTS, machine)]);
            }
        }
        Kind::CutOneWay => {
            let hears = dice.percent(50);
            for other in others().filter(|_| dice.percent(70)) {
                cuts.push(if hears { (machine, other) } else { (other, machine) });
            }
        }
        Kind::BreakLink => {
            let other = *dice.pick(&others().collect::<Vec<_>>());
            cuts.extend([(machine, other), (other, machine)]);
        }
        // Each machine receives messages from one neighbour only.
        _ => {
            for (index, one) in machines.iter().enumerate() {
                cuts.push((*one, machines[(index + 1) % machines.len()]));
            }
        }
    }
    cuts
}

/// Damages a file of a machine that is down. Returns whether it had one.
fn damage(kind: Kind, host: &mut Host, dice: &mut Dice) -> bool {
    host.disk = host.disk.reboot();
    host.disk.settle();
    let of = |name: &str| -> Vec<_> {
        let all = host.files().into_iter().filter(|(_, bytes)| *bytes > 0);
        all.filter(|(path, _)| path.to_string_lossy().contains(name)).collect()
    };
    let names: &[&str] = &["segment", "votes", "manifest", "checkpoint", ".log", "/logs/"];
    let one_of = names[dice.index(names.len())];
    let files = of(one_of);
    if files.is_empty() {
        return false;
    }
    let (path, bytes) = dice.pick(&files).clone();
    // Files are allocated long before they are full, so half of the damage goes to the part with data.
    let at = dice.roll() % if dice.percent(50) { bytes } else { bytes.min(20_000) };
    let before = host.copy();
    let done = match kind {
        Kind::BitFlip => host.disk.flip_bit(&path, at, (dice.roll() % 8) as u8),
        Kind::Truncation => host.disk.cut(&path, at),
        _ => host.disk.make_stale(&path, at),
    };
    if done.is_ok() && lost_write::leaves_no_trace(&path, &before, &host.copy()) {
        note!("{kind:?} of {} at {at} would be a lost write, and is taken back", path.display());
        host::write_files(&host.disk, &before);
        return false;
    }
    if done.is_ok() {
        note!("{kind:?} on machine {}: {} at {at} of {bytes}", host.machine, path.display());
        host.damaged.push(path);
    }
    done.is_ok()
}
