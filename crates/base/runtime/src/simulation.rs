//! The switch that puts a thread into a simulation, and the simulation's random numbers.
//!
//! There, [blocking](crate::blocking) work runs in its turn on that thread, after a delay drawn from the seed, and a task
//! does the work of a data directory's threads. So one seed gives one order of events (`docs/adr/065`).
//!
//! Never: simulates unless a test has requested it for its thread, with [`simulate`].
#![allow(clippy::disallowed_methods, reason = "this is the place that uses blocking threads")]

use std::cell::Cell;
use std::marker::PhantomData;
use std::time::Duration;

use tokio::runtime::{Handle, RuntimeFlavor};

thread_local! {
    static SIMULATED: Cell<Option<SeededRng>> = const { Cell::new(None) };
}

/// A seeded random number generator, and the maximum delay of the simulated disk.
#[derive(Clone, Copy, Debug)]
struct SeededRng {
    seed: u64,
    /// The count of numbers so far.
    drawn: u64,
    disk_ms_max: u64,
}

/// A guard that keeps its thread in a simulation.
#[derive(Debug)]
pub struct Simulation(PhantomData<*const ()>);

/// Puts this thread into a simulation. All random numbers of the node on this thread come from `seed`.
pub fn simulate(seed: u64) -> Simulation {
    SIMULATED.set(Some(SeededRng { seed, drawn: 0, disk_ms_max: 1 }));
    Simulation(PhantomData)
}

impl Simulation {
    /// Sets the maximum delay of the disk from now on. Each delay is drawn anew, in whole milliseconds, at least one.
    pub fn set_disk_delay_max(&self, delay: Duration) {
        let disk_ms_max = u64::try_from(delay.as_millis()).unwrap_or(u64::MAX).max(1);
        SIMULATED.set(SIMULATED.get().map(|rng| SeededRng { disk_ms_max, ..rng }));
    }
}

impl Drop for Simulation {
    fn drop(&mut self) {
        SIMULATED.set(None);
    }
}

/// Returns whether this thread is in a simulation.
pub fn is_simulated() -> bool {
    SIMULATED.get().is_some()
}

/// Returns the next random number of this thread's simulation; `None` outside of one.
pub fn seeded() -> Option<u64> {
    let mut rng = SIMULATED.get()?;
    rng.drawn = rng.drawn.wrapping_add(1);
    SIMULATED.set(Some(rng));
    Some(pseudo_random(rng.seed, rng.drawn))
}

/// Returns number `nth`, counted from 1, of the pseudo-random sequence of a seed (SplitMix64, Steele et al. 2014).
pub const fn pseudo_random(seed: u64, nth: u64) -> u64 {
    let mixed = seed.wrapping_add(nth.wrapping_mul(0x9E37_79B9_7F4A_7C15));
    let mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
    let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
    mixed ^ (mixed >> 31)
}

/// Does work for a caller that cannot await [`blocking`](crate::blocking). If the work is long, another thread first
/// takes over the other tasks of this one. A simulation has only one thread.
pub fn step_aside<T>(is_long: bool, work: impl FnOnce() -> T) -> T {
    if is_long && Handle::try_current().is_ok_and(|it| it.runtime_flavor() == RuntimeFlavor::MultiThread) {
        return tokio::task::block_in_place(work);
    }
    work()
}

/// Returns the next delay of the simulated disk; `None` if the disk is not simulated.
pub fn disk_delay() -> Option<Duration> {
    let most = SIMULATED.get()?.disk_ms_max;
    // Mostly short, as with real disks.
    let number = seeded()?;
    let ms = if number % 4 == 0 { number / 4 % most + 1 } else { 1 };
    Some(Duration::from_millis(ms))
}

/// Runs a simulated machine until `turn` ends. It is not generic, so that the scheduler is compiled in this crate, which
/// is optimized, and not in a test, which is not.
#[inline(never)]
pub fn run_turn(runtime: &tokio::runtime::Runtime, turn: std::pin::Pin<&mut dyn Future<Output = ()>>) {
    runtime.block_on(turn);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::blocking;

    #[test]
    fn one_seed_gives_one_row_of_numbers() {
        let row = |seed| {
            let _simulation = simulate(seed);
            [seeded(), seeded(), seeded()]
        };
        assert_eq!(row(7), row(7));
        assert_ne!(row(7), row(8));
        assert!(!is_simulated());
        assert_eq!(seeded(), None);
    }

    #[tokio::test(start_paused = true)]
    async fn simulated_work_runs_on_this_thread_and_takes_virtual_time() {
        let simulation = simulate(1);
        simulation.set_disk_delay_max(Duration::from_millis(50));
        let (before, here) = (tokio::time::Instant::now(), std::thread::current().id());
        let there = blocking(|| std::thread::current().id()).await.unwrap();
        assert_eq!(there, here);
        assert!(before.elapsed() >= Duration::from_millis(1));
        drop(simulation);
        let there = blocking(|| std::thread::current().id()).await.unwrap();
        assert_ne!(there, here);
    }
}
