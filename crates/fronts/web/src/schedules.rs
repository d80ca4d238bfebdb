//! Schedules as the API and the console show them.

use highwater_proto::v1;
use highwater_proto::v1::schedule_run::Outcome;

pub fn outcome_of(run: &v1::ScheduleRun) -> &'static str {
    match run.outcome() {
        Outcome::Stored => "stored",
        Outcome::Missed => "missed",
        Outcome::Skipped => "skipped",
        Outcome::Refused => "refused",
        Outcome::Unspecified => "unknown",
    }
}
