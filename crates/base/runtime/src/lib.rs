//! What every asynchronous part of a node needs from the machine.
//!
//! Owns: time and random IDs ([`clock`]), memory permits ([`admission`]), work that blocks ([`blocking`]), the end of
//! tasks ([`shutdown`], [`PanicScope`]), and the switch that makes all of these repeatable in a simulation ([`simulate`]).
//!
//! Never: knows logs, topics or protocols.

pub mod admission;
mod backoff;
mod blocking;
pub mod clock;
mod gather;
mod panic_scope;
mod seldom;
pub mod shutdown;
mod simulation;

pub use backoff::Backoff;
pub use blocking::{BlockingError, blocking};
pub use gather::gather;
pub use panic_scope::PanicScope;
pub use seldom::Seldom;
pub use simulation::{Simulation, disk_delay, is_simulated, pseudo_random, run_turn, seeded, simulate, step_aside};
