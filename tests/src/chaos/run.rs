//! A single run: starts a cluster and its clients, applies the faults of a schedule, and checks the history.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Instant;

use serde::Serialize;

use super::fault::{self, Class};
use super::plan::Plan;
use super::scene::Scene;
use super::silence::Silences;
use crate::Dice;
use crate::history::Report;

/// The result of a run.
#[derive(Debug, Serialize)]
pub struct Outcome {
    pub seed: u64,
    /// The duration.
    pub seconds: u64,
    /// The result of the history checker.
    pub report: Report,
    /// The longest times without an acknowledgement after faults of leaders, by class.
    pub silences: BTreeMap<String, Silences>,
}

impl Outcome {
    /// Checks that the run is meaningful and violates no invariant.
    ///
    /// # Panics
    /// If it is not; the message contains the report.
    #[track_caller]
    pub fn assert_good(&self) {
        assert!(self.report.is_good(), "seed {}: {}", self.seed, self.report.text());
    }

    /// Returns the measurements as one line of JSON.
    #[must_use]
    pub fn json(&self) -> String {
        let (seed, seconds, counts, silences) = (self.seed, self.seconds, &self.report.counts, &self.silences);
        serde_json::json!({ "seed": seed, "seconds": seconds, "counts": counts, "silence": silences }).to_string()
    }
}

/// Runs a plan. Prints each step, and the seed, on standard output.
///
/// # Panics
/// If the cluster does not start, or does not recover from a fault.
pub async fn run(binary: &Path, plan: Plan) -> Outcome {
    say(&format!("chaos: seed {}, {} nodes, faults {:?}", plan.seed, plan.nodes, plan.faults));
    let mut dice = Dice::new(plan.seed);
    let (mut scene, workload) = Scene::with_clients(binary, plan).await;
    let plan = scene.plan.clone();
    let faults_began = Instant::now();
    let mut schedule = plan.schedule(&mut dice).into_iter();
    let classes: Vec<Class> = plan.faults.keys().copied().collect();
    loop {
        let class = match schedule.next() {
            Some(class) => class,
            None if faults_began.elapsed() < plan.at_least => match dice.choose(&classes) {
                Some(class) => *class,
                None => break,
            },
            None => break,
        };
        let seconds = scene.elapsed().as_secs();
        say(&format!("chaos: {seconds} s, {} acknowledged: {}", scene.history.acknowledged(), class.name()));
        scene.revive().await;
        fault::inject(class, &mut scene, &mut dice).await;
        // The cluster must work again before the next fault, so that each is measured separately.
        scene.advance(30).await;
        tokio::time::sleep(fault::calm(&mut dice, plan.calm_max)).await;
    }
    scene.conclude(workload).await
}

/// Prints to standard output, bypassing the capture of the test runner, so that the progress of a hanging run is
/// visible.
pub fn say(text: &str) {
    use std::io::Write as _;
    let _ = writeln!(std::io::stdout(), "{text}");
}
