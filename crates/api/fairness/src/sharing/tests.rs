//! Runs the decisions against a model of workers that take the partitions in turn.

use highwater_groups::queue::usage::{LONG_LEASE_MS, TenantUsage};

use super::*;

const SLOW: u64 = 2_000;
const QUICK: u64 = 10;

#[derive(Clone)]
struct Customer {
    job_ms: u64,
    /// The partitions in which it has an endless backlog.
    partitions: std::ops::Range<usize>,
    priority: u8,
    /// The most leases in a partition.
    concurrency: usize,
    /// False if no worker takes its messages.
    is_reached: bool,
}

fn customer(job_ms: u64, partitions: std::ops::Range<usize>) -> Customer {
    Customer { job_ms, partitions, priority: 4, concurrency: usize::MAX, is_reached: true }
}

#[derive(Clone, Copy)]
struct Job {
    customer: usize,
    partition: usize,
    since: u64,
    until: u64,
}

#[derive(Default)]
struct World {
    customers: Vec<Customer>,
    workers: Vec<Option<Job>>,
    /// True if the workers are AMQP consumers, whose surplus adds leases in every partition.
    has_streams: bool,
    starts: Vec<Starts>,
    finished: u32,
    /// The customers that have reached their concurrency in this round.
    limited: BTreeSet<usize>,
    /// The time of the last delivery for each partition and customer.
    served: BTreeMap<(usize, usize), u64>,
    turn: usize,
    now: u64,
    sharing: Sharing,
}

fn tenant(customer: usize) -> Tenant {
    Tenant::new(customer as u64)
}

fn narrow(number: usize) -> u32 {
    number.try_into().unwrap()
}

impl World {
    fn new(workers: usize, customers: &[Customer]) -> Self {
        let partitions = customers.iter().map(|it| it.partitions.end).max().unwrap();
        let starts = vec![Starts::new(); partitions];
        Self { customers: customers.to_vec(), workers: vec![None; workers], starts, ..Self::default() }
    }

    /// Returns the mean number of workers of each customer in the second of two minutes.
    fn shares(&mut self) -> Vec<f64> {
        self.run(60_000);
        self.run(60_000)
    }

    fn run(&mut self, ms: u64) -> Vec<f64> {
        let mut busy = vec![0.0; self.customers.len()];
        for _ in 0..ms / QUICK {
            self.now += QUICK;
            (0..self.workers.len()).for_each(|worker| self.work(worker));
            if self.now.is_multiple_of(LONG_LEASE_MS) {
                self.round();
            }
            self.workers.iter().flatten().for_each(|job| busy[job.customer] += QUICK as f64 / ms as f64);
        }
        busy
    }

    fn work(&mut self, worker: usize) {
        if let Some(job) = self.workers[worker].take_if(|job| job.until <= self.now) {
            self.finished += u32::from(!self.starts[job.partition].contains_key(&tenant(job.customer)));
        }
        for _ in 0..self.starts.len() {
            if self.workers[worker].is_some() {
                return;
            }
            self.turn += 1;
            self.workers[worker] = self.lease(self.turn % self.starts.len());
        }
    }

    fn jobs(&self, customer: usize, partition: usize) -> impl Iterator<Item = &Job> {
        self.workers.iter().flatten().filter(move |job| job.customer == customer && job.partition == partition)
    }

    fn lease(&mut self, partition: usize) -> Option<Job> {
        let is_available = |&number: &usize| {
            let it = &self.customers[number];
            it.is_reached
                && self.jobs(number, partition).count() < it.concurrency
                && it.partitions.contains(&partition)
                && self.starts[partition].get(&tenant(number)) != Some(&0)
        };
        let place = |&number: &usize| (self.jobs(number, partition).count(), self.served.get(&(partition, number)));
        let customer = (0..self.customers.len()).filter(is_available).min_by_key(place)?;
        self.starts[partition].entry(tenant(customer)).and_modify(|left| *left -= 1);
        self.served.insert((partition, customer), self.turn as u64);
        if self.jobs(customer, partition).count() + 1 == self.customers[customer].concurrency {
            self.limited.insert(customer);
        }
        // The lengths vary a little, so that the jobs do not all end together.
        let job_ms = self.customers[customer].job_ms;
        let until = self.now + job_ms + job_ms / 100 * (self.turn as u64 * 7 % 20);
        Some(Job { customer, partition, since: self.now, until })
    }

    fn report(&mut self, partition: usize) -> Report {
        let mut usage = Usage { finished: std::mem::take(&mut self.finished), ..Usage::default() };
        for (number, it) in self.customers.iter().enumerate() {
            let leased = narrow(self.jobs(number, partition).count());
            let long = narrow(self.jobs(number, partition).filter(|job| job.since + LONG_LEASE_MS <= self.now).count());
            let priority = it.partitions.contains(&partition).then_some(it.priority);
            usage.tenants.push(TenantUsage {
                tenant: tenant(number),
                leased,
                long,
                priority,
                is_limited: self.limited.contains(&number) || leased as usize == it.concurrency,
            });
            usage.leased += leased;
            usage.long += long;
        }
        if self.has_streams {
            usage.leased += narrow(self.workers.iter().flatten().filter(|job| job.since == self.now).count());
            usage.provisional = usage.leased - usage.long;
        }
        let streams = if self.has_streams { narrow(self.workers.len()) } else { 0 };
        Report { partition: PartitionId::new(narrow(partition)), usage, streams }
    }

    fn round(&mut self) {
        let reports: Vec<Report> = (0..self.starts.len()).map(|partition| self.report(partition)).collect();
        self.limited.clear();
        self.starts = self.sharing.decide(&reports.iter().collect::<Vec<_>>()).into_values().collect();
    }
}

/// Asserts that each customer has about these workers, and that hardly any is idle.
#[track_caller]
fn assert_shares(world: &mut World, expected: &[f64]) {
    let shares = world.shares();
    let is_near = shares.iter().zip(expected).all(|(share, expected)| (share - expected).abs() <= expected * 0.3);
    assert!(is_near, "{shares:.1?} instead of {expected:?}");
    assert!(shares.iter().sum::<f64>() > world.workers.len() as f64 * 0.97, "{shares:.1?}");
}

#[test]
fn slow_jobs_get_half_of_the_workers_however_the_tenants_lie() {
    for (slow, quick) in [(0..1, 1..2), (0..8, 0..8), (0..64, 0..64), (0..64, 5..6), (5..6, 0..4)] {
        for has_streams in [false, true] {
            let customers = [customer(SLOW, slow.clone()), customer(QUICK, quick.clone())];
            assert_shares(&mut World { has_streams, ..World::new(8, &customers) }, &[4.0, 4.0]);
        }
    }
}

#[test]
fn the_jobs_of_the_rival_may_take_nearly_a_round() {
    for has_streams in [false, true] {
        let customers = [customer(SLOW, 0..1), customer(200, 1..2)];
        assert_shares(&mut World { has_streams, ..World::new(40, &customers) }, &[20.0, 20.0]);
    }
}

#[test]
fn several_tenants_with_slow_jobs_leave_a_share_to_another() {
    let mut customers: Vec<_> = (0..5).map(|number| customer(SLOW, number..number + 1)).collect();
    customers.push(customer(QUICK, 5..6));
    // After each slow job, its worker serves the other tenant until the next round.
    assert_shares(&mut World::new(60, &customers), &[9.4, 9.4, 9.4, 9.4, 9.4, 13.0]);
}

#[test]
fn a_tenant_in_one_partition_competes_with_an_equally_slow_one_in_all() {
    assert_shares(&mut World::new(8, &[customer(SLOW, 0..16), customer(SLOW, 3..4)]), &[4.0, 4.0]);
}

#[test]
fn equal_tenants_are_not_held_back() {
    let customers: Vec<_> = (0..4).map(|number| customer(SLOW, number..number + 1)).collect();
    let mut world = World::new(100, &customers);
    assert_shares(&mut world, &[25.0; 4]);
    assert_eq!(world.sharing.held_count(), 0);
}

#[test]
fn the_share_follows_the_number_of_workers() {
    for has_streams in [false, true] {
        let mut world = World { has_streams, ..World::new(8, &[customer(SLOW, 0..1), customer(QUICK, 1..2)]) };
        for workers in [8, 40, 4] {
            world.workers.resize(workers, None);
            assert_shares(&mut world, &[workers as f64 / 2.0; 2]);
        }
    }
}

#[test]
fn a_tenant_gets_all_workers_back_when_its_rival_is_done_and_its_turns_when_its_jobs_become_quick() {
    let mut world = World::new(8, &[customer(SLOW, 0..1), customer(QUICK, 1..2)]);
    assert_shares(&mut world, &[4.0, 4.0]);
    world.customers[1].partitions = 0..0;
    assert!(world.run(LONG_LEASE_MS * 4)[0] > 6.5);
    assert!(!world.sharing.is_contended());
    world.customers[1].partitions = 1..2;
    assert_shares(&mut world, &[4.0, 4.0]);
    world.customers[0].job_ms = QUICK;
    assert_shares(&mut world, &[4.0, 4.0]);
    assert_eq!(world.sharing.held_count(), 0);
}

#[test]
fn a_tenant_that_is_held_back_becomes_a_rival_when_it_starves_itself() {
    let mut customers = vec![customer(SLOW, 0..0); 5];
    customers[0].partitions = 0..1;
    customers[1].partitions = 1..2;
    customers.push(customer(QUICK, 2..3));
    let mut world = World::new(64, &customers);
    world.shares();
    assert_eq!(world.sharing.held_count(), 2);
    world.customers[1].job_ms = 300;
    world.customers[5].partitions = 0..0;
    world.customers[2..5].iter_mut().for_each(|newcomer| newcomer.partitions = 2..3);
    let shares = world.shares();
    assert!(shares[..5].iter().all(|share| (10.0..17.0).contains(share)), "{shares:.1?}");
}

#[test]
fn no_tenant_is_held_back_for_one_with_a_lower_priority() {
    let rival = Customer { priority: 3, ..customer(QUICK, 1..2) };
    assert!(World::new(8, &[customer(SLOW, 0..1), rival]).shares()[0] > 7.8);
}

#[test]
fn a_rival_with_a_limit_keeps_most_of_its_workers_and_leaves_the_others_to_slow_jobs() {
    let rival = Customer { concurrency: 3, ..customer(200, 3..4) };
    let shares = World::new(8, &[customer(SLOW, 0..4), rival]).shares();
    assert!(shares[1] > 2.0 && shares[0] + shares[1] > 7.4, "{shares:?}");
}

#[test]
fn a_rival_that_no_worker_serves_costs_little() {
    let unreached = Customer { is_reached: false, ..customer(QUICK, 1..2) };
    let shares = World::new(8, &[customer(SLOW, 0..1), unreached]).shares();
    assert!(shares[0] > 7.6, "{shares:?}");
}
