//! Watches the system clock: reports when the node does not trust it, and keeps a jump over a restart.
//!
//! Never: decides the time; [`Clock`] does.

use std::sync::Arc;
use std::time::Duration;

use highwater_storage::{ClockJump, DataDir, starts};

use super::conditions::Upkeep;
use super::{Node, StartError, on_disk};
use crate::clock::{Clock, Jump};
use crate::cluster_description::ClusterDescription;
use crate::controller::health::NodeProblem;
use crate::runtime::blocking;

/// The pause between two checks.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// Tells the clock how the previous run of the node ended, if there was one.
pub(super) async fn resume(data: &Arc<DataDir>, clock: &Clock) -> Result<(), StartError> {
    let data = Arc::clone(data);
    let (last, jump) = on_disk(move || {
        let (disk, path) = (&**data.disk(), data.path());
        // The start itself reports a file that cannot be read.
        Ok((starts::read(disk, path).ok().flatten(), ClockJump::read(disk, path)))
    })
    .await?;
    if let Some(last) = last {
        clock.resume(last.at, jump.map(|ClockJump { to, by_ms }| Jump { to, by_ms }));
    }
    Ok(())
}

impl Node {
    pub(super) fn start_clock_watch(&self, clock: &Clock) {
        let watch = ClockWatch {
            clock: clock.clone(),
            data: Arc::clone(&self.data),
            description: self.cluster_description.clone(),
            upkeep: self.failures.upkeep.clone(),
            is_stored: false,
            jump: None,
            is_wrong: false,
        };
        self.failures.spawn_vital(&self.tasks, "clock", watch.run(self.tasks.requested()));
    }
}

struct ClockWatch {
    clock: Clock,
    data: Arc<DataDir>,
    description: ClusterDescription,
    upkeep: Upkeep,
    /// The jump at the last check, and whether the data directory has it.
    jump: Option<Jump>,
    is_stored: bool,
    is_wrong: bool,
}

impl ClockWatch {
    async fn run(mut self, stop: impl Future<Output = ()>) {
        tokio::pin!(stop);
        loop {
            self.store().await;
            self.report();
            tokio::select! {
                biased;
                () = &mut stop => return self.store().await,
                () = tokio::time::sleep(CHECK_INTERVAL) => {}
            }
        }
    }

    async fn store(&mut self) {
        let (data, jump) = (Arc::clone(&self.data), self.clock.jump());
        if self.is_stored && self.jump == jump {
            return;
        }
        let stored = jump.map(|Jump { to, by_ms }| ClockJump { to, by_ms });
        // The work is lost only when the process ends.
        let written = blocking(move || ClockJump::write(stored, &**data.disk(), data.path())).await.unwrap_or(Ok(()));
        (self.jump, self.is_stored) = (jump, written.is_ok());
        self.upkeep.note("the file of the clock", written);
    }

    fn report(&mut self) {
        let error_ms = self.clock.error_ms();
        let is_followed = self.clock.times().jumped_to.is_some();
        let describe = |ms| describe(ms, is_followed);
        let was_wrong = std::mem::replace(&mut self.is_wrong, error_ms.is_some());
        match error_ms {
            None if !was_wrong => return,
            None => tracing::info!("the node trusts the system clock again"),
            Some(ms) if !was_wrong => tracing::warn!("{}; correct the clock if it is wrong", describe(ms)),
            Some(_) => {}
        }
        self.description.set_problems(&NodeProblem::CLOCK_WRONG, Vec::from_iter(error_ms.map(describe)));
    }
}

fn describe(error_ms: i64, is_followed: bool) -> String {
    let distance = humantime::format_duration(Duration::from_secs(error_ms.unsigned_abs().saturating_add(500) / 1_000));
    if is_followed {
        return format!(
            "the system clock has jumped {distance} ahead, as after a sleep of its host: timestamps and delivery follow \
             it, but deletion by age does not yet"
        );
    }
    let direction = if error_ms > 0 { "ahead of" } else { "behind" };
    format!(
        "the system clock is {distance} {direction} the time that the node uses, because it has jumped or disagrees with \
         the other nodes"
    )
}
