//! Slows down addresses from which logins fail again and again.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use crate::locked;

/// The pause after the first failure; it doubles with each further one.
const PAUSE: Duration = Duration::from_millis(100);
const DOUBLED_MAX: u32 = 5;
/// The remembered addresses; at the limit all are forgotten.
const ADDRESSES_MAX: usize = 4_096;

/// The number of failed logins since the last successful one, by address.
#[derive(Debug, Default)]
pub(super) struct Failures(Mutex<HashMap<IpAddr, u32>>);

impl Failures {
    /// Returns the pause before the next attempt from an address.
    pub(super) fn pause(&self, from: Option<IpAddr>) -> Duration {
        let failed = from.and_then(|from| self.lock().get(&from).copied());
        failed.map_or(Duration::ZERO, |failed| PAUSE * (1 << failed.saturating_sub(1).min(DOUBLED_MAX)))
    }

    pub(super) fn note(&self, from: Option<IpAddr>) {
        let Some(from) = from else { return };
        let mut failures = self.lock();
        if failures.len() >= ADDRESSES_MAX {
            failures.clear();
        }
        *failures.entry(from).or_default() += 1;
    }

    pub(super) fn forget(&self, from: Option<IpAddr>) {
        if let Some(from) = from {
            self.lock().remove(&from);
        }
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<IpAddr, u32>> {
        locked(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    #[test]
    fn each_failure_doubles_the_pause_until_a_login_succeeds() {
        let (failures, from) = (Failures::default(), Some(IpAddr::V4(Ipv4Addr::LOCALHOST)));
        let pauses: Vec<u128> = (0..8)
            .map(|_| {
                let pause = failures.pause(from);
                failures.note(from);
                pause.as_millis()
            })
            .collect();
        assert_eq!(pauses, [0, 100, 200, 400, 800, 1_600, 3_200, 3_200]);
        failures.forget(from);
        assert_eq!(failures.pause(from), Duration::ZERO);
    }
}
