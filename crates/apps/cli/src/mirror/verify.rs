//! `highwater mirror verify`: compares records, positions and queues with those of the source.

use std::collections::BTreeSet;
use std::time::Duration;

use highwater_client::{Admin, MirrorComparison};
use serde_json::json;

use super::takeover::status;
use crate::console::remark;
use crate::error::CliError;
use crate::output::OutputArgs;
use crate::text::count;

/// The seconds between the looks at a difference. Together they exceed the longest pause of a mirror.
const PAUSES: [u64; 5] = [1, 1, 2, 4, 4];

/// What one request compares.
enum Subject<'a> {
    Positions(&'a [String]),
    Queues(&'a str, u32),
}

impl Subject<'_> {
    async fn compare(&self, admin: &Admin, name: &str) -> Result<MirrorComparison, CliError> {
        Ok(match self {
            Self::Positions(topics) => admin.compare_mirrored_positions(name, topics).await?,
            Self::Queues(topic, partition) => admin.compare_mirrored_queues(name, topic, *partition).await?,
        })
    }
}

/// Returns the number of equal states. A copy is always a moment behind, so only a difference that lasts counts as one.
async fn compare_states(
    admin: &Admin,
    name: &str,
    subjects: Vec<Subject<'_>>,
    differences: &mut Vec<String>,
) -> Result<u64, CliError> {
    let mut looks = Vec::new();
    for subject in subjects {
        let last = subject.compare(admin, name).await?;
        let lasting = BTreeSet::from_iter(last.different_states.clone());
        looks.push((subject, last, lasting));
    }
    for seconds in PAUSES {
        if looks.iter().all(|(.., lasting)| lasting.is_empty()) {
            break;
        }
        tokio::time::sleep(Duration::from_secs(seconds)).await;
        for (subject, last, lasting) in &mut looks {
            if !lasting.is_empty() {
                *last = subject.compare(admin, name).await?;
                *lasting = last.different_states.iter().filter(|text| lasting.contains(*text)).cloned().collect();
            }
        }
    }
    if looks.iter().any(|(_, last, _)| last.equal_states.is_none()) {
        remark("not compared: positions or queues on nodes of an older release");
    }
    let mut equal = 0;
    for (_, last, lasting) in looks {
        equal += last.equal_states.unwrap_or(0);
        last.skipped_states.iter().for_each(|text| remark(format_args!("not compared: {text}")));
        let changing = last.different_states.iter().filter(|text| !lasting.contains(*text));
        changing.for_each(|text| remark(format_args!("still changing: {text}")));
        differences.extend(lasting);
    }
    Ok(equal)
}

pub(super) async fn run(admin: &Admin, name: &str, named: &[String], output: OutputArgs) -> Result<(), CliError> {
    let mirror = status(admin, name).await?;
    let mut equal = 0;
    let mut removed = 0;
    let mut differences = Vec::new();
    if let Some(unknown) = named.iter().find(|named| mirror.topics.iter().all(|topic| topic.name != **named)) {
        return Err(CliError::NotThere(format!("mirror '{name}' has no topic '{unknown}'")));
    }
    let mut compared = Vec::new();
    let mut queues = Vec::new();
    for topic in mirror.topics.iter().filter(|topic| named.is_empty() || named.contains(&topic.name)) {
        if topic.state == "failed-over" && named.is_empty() {
            remark(format_args!("topic '{}' has failed over, and is compared only if it is named", topic.name));
            continue;
        }
        if topic.state == "failed" {
            differences
                .push(format!("topic '{}' is no longer copied; see 'highwater mirror status {name}'", topic.name));
        } else {
            compared.push(topic.name.clone());
            if mirror.standby && mirror.state != "finished" {
                queues.extend(topic.partitions.iter().map(|it| Subject::Queues(&topic.name, it.partition)));
            }
        }
        if let Some(missing) = topic.lag_records.filter(|missing| *missing > 0) {
            remark(format_args!(
                "topic '{}' is {} behind; only the copied ones are compared",
                topic.name,
                count(missing, "record")
            ));
        } else if topic.lag_records.is_none() && topic.state == "copying" {
            remark(format_args!("the lag of topic '{}' is unknown; only the copied records are compared", topic.name));
        }
        for number in topic.partitions.iter().map(|partition| partition.partition) {
            let mut last: Option<MirrorComparison> = None;
            while last.as_ref().is_none_or(|last| last.next < last.until) {
                let part = admin.compare_mirror(name, &topic.name, number, last.as_ref()).await?;
                (equal, removed) = (equal + part.equal_records, removed + part.removed_records);
                if !part.difference.is_empty() {
                    differences.push(format!("partition {number} of topic '{}': {}", topic.name, part.difference));
                }
                last = Some(part);
            }
        }
    }
    let positions = if compared.is_empty() { Vec::new() } else { vec![Subject::Positions(&compared)] };
    let positions = compare_states(admin, name, positions, &mut differences).await?;
    let queues = compare_states(admin, name, queues, &mut differences).await?;
    mirror.problems.iter().for_each(|problem| remark(&problem.text));
    let text = format!(
        "equal records: {equal}; removed by compaction or consumers on one side: {removed}\n\
         equal positions: {positions}; equal queues: {queues}"
    );
    let result = json!({
        "equal_records": equal, "removed_records": removed, "equal_positions": positions, "equal_queues": queues,
        "differences": differences,
    });
    output.done(text, &result)?;
    match differences.is_empty() {
        true => Ok(()),
        false => {
            Err(CliError::Incomplete(format!("the copy differs from its source:\n  {}", differences.join("\n  "))))
        }
    }
}
