//! Names the schedules whose occurrences are refused, as far as the client may see their topics.

use highwater_api_core::problem;
use highwater_metadata::Access;
use highwater_proto::v1;
use highwater_types::Operation;

use crate::{ScheduleService, message};

/// The most schedules that are listed as problems. The rest is counted.
const LISTED_MAX: usize = 20;
const ADVICE: &str = "correct that, or pause the schedule; a refused occurrence is not caught up";

impl ScheduleService {
    /// Returns a warning for each such schedule that is not paused. A copy of a mirror runs none.
    pub fn schedule_problems(&self) -> Vec<v1::Problem> {
        let image = self.router.image();
        let mut texts = Vec::new();
        let mut unlisted = 0;
        for (name, schedules) in image.schedules().topics() {
            let Some(topic) = image.topic(name) else { continue };
            if topic.as_copy().is_some() || !self.may(&Access::topic(Operation::Describe, name.as_str())) {
                continue;
            }
            for schedule in schedules.after("").filter(|schedule| !schedule.is_paused) {
                let Some(reason) = message::refusal(schedule, topic, &image) else { continue };
                if texts.len() < LISTED_MAX {
                    texts.push(format!("schedule '{}' of topic '{name}' stores nothing: {reason}", schedule.name));
                } else {
                    unlisted += 1;
                }
            }
        }
        if unlisted > 0 {
            texts.push(format!("and {unlisted} more schedules; `highwater schedule list` shows them"));
        }
        let warning = |text| problem::warning(text, ADVICE);
        texts.into_iter().map(warning).collect()
    }
}
