//! What health says about mirrors, and what to do about it.

use std::collections::{BTreeMap, BTreeSet};

use highwater_api_core::problem;
use highwater_metadata::MetadataImage;
use highwater_metadata::mirror::{Mirror, Stage};
use highwater_notation::text::{count, rounded_duration};
use highwater_proto::v1;
use highwater_types::TopicId;

use crate::status::lag_records;
use crate::uptime::Uptime;
use crate::{Board, MirrorService, Trouble};

/// A failure is reported once it has lasted longer than an election on either side.
const TROUBLE_MS: u64 = 8_000;
/// A quota regularly holds a mirror back for about ten seconds.
const THROTTLED_MS: u64 = 30_000;
/// The lag from which a mirror gets a notice.
const LAG_MS: u64 = 60_000;
/// The most problems of one mirror.
const LISTED_MAX: usize = 100;

pub(crate) const fn advice(kind: Trouble) -> &'static str {
    match kind {
        Trouble::Unreachable => {
            "check that the source runs, that every node reaches the addresses that its brokers advertise, and whether \
             they need TLS or a login"
        }
        Trouble::Login => {
            "check the user, the password and the certificates in the file for --config; a standby needs an administrator \
             of its source"
        }
        Trouble::Denied => {
            "at the source, allow Read, Describe and DescribeConfigs on the topics, and Describe on the groups; a group \
             can also be left out with `highwater mirror update --exclude-group`"
        }
        Trouble::Moved | Trouble::OutOfRange => "check the leaders and coordinators of the source",
        Trouble::Throttled => "at the source, raise consumer_byte_rate or request_percentage for the login",
        Trouble::Invalid => "check the address, and that the source is Kafka 2.1 or later, or Highwater",
        Trouble::Reverted => {
            "check the address; if the source was restored, keep the copies with `highwater mirror failover`, or delete the \
             mirror with --delete-topics and create it again"
        }
        Trouble::Local => "look for the cause among the other problems of this cluster",
    }
}

fn problem(mirror: &Mirror, text: &str, advice: impl Into<String>) -> v1::Problem {
    problem::warning(format!("mirror '{}' {text}", mirror.name), advice)
}

/// Returns the problems that only this node knows.
pub(crate) fn of_node(board: &Board, image: &MetadataImage, mirror: &Mirror, now: Uptime) -> Vec<v1::Problem> {
    let is_due = |since: &Uptime, kind| match kind {
        Trouble::Login => true,
        Trouble::Throttled => now.ms_since(*since) >= THROTTLED_MS,
        _ => now.ms_since(*since) >= TROUBLE_MS,
    };
    let mut troubles: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
    for (id, progress) in &board.partitions {
        if let Some(topic) = image
            .topic_by_id(id.topic)
            .filter(|it| it.as_copy().is_some_and(|it| it.stage.copies() || it.stage.is_final()))
            && let Some((_, error)) = progress.troubles().find(|(since, error)| is_due(since, error.kind))
        {
            troubles.entry((error.kind, &error.text)).or_default().insert(&topic.name);
        }
    }
    let mut problems = Vec::new();
    for ((kind, text), topics) in troubles {
        let more = if topics.len() > 1 { format!(" and {}", count(topics.len() - 1, "other")) } else { String::new() };
        let first = topics.first().map_or("", |name| name.as_str());
        problems.push(problem(mirror, &format!("cannot copy topic '{first}'{more}: {text}"), advice(kind)));
    }
    let Some(report) = &board.report else { return problems };
    if let Some((_, error)) = report.trouble.as_ref().filter(|(since, error)| is_due(since, error.kind)) {
        problems.push(problem(mirror, &format!("cannot follow its source: {error}"), advice(error.kind)));
    }
    for group in &report.split_groups {
        let text = format!("finds that group '{group}' has members here and still commits at the source");
        problems.push(problem(mirror, &text, "stop its members on one side; both read the same records"));
    }
    problems
}

/// Adds the problems that follow from the metadata and from the joined status.
pub(crate) fn complete(status: &mut v1::Mirror, image: &MetadataImage, mirror: &Mirror) {
    let name = &mirror.name;
    let mut problems = std::mem::take(&mut status.problems);
    for ((topic, copy), shown) in image.mirrored_topics(name).zip(&status.topics) {
        let topic = &topic.name;
        let again = if mirror.is_standby {
            "save what you need with `highwater consume`, and delete the topic here; it is copied again if the source has it"
                .to_owned()
        } else {
            format!(
                "delete the topic here to copy it again, or keep it as it is with `highwater mirror failover {name} {topic}`"
            )
        };
        if copy.stage == Stage::Failed {
            let skip = format!("skip those records with `highwater mirror resume {name} {topic} --accept-loss`");
            problems.push(problem(
                mirror,
                &format!("has stopped copying topic '{topic}': {}", copy.failure),
                if copy.is_skippable { skip } else { again },
            ));
        } else if copy.may_lack_tombstones && !copy.stage.is_final() {
            let text = format!(
                "was behind for longer than delete.retention.ms of topic '{topic}', so the copy may have keys that the source has deleted"
            );
            problems.push(problem(
                mirror,
                &text,
                "raise that setting at the source, and delete the topic here to copy it again",
            ));
        }
        let missing: u64 = shown.partitions.iter().filter_map(lag_records).fold(0, u64::saturating_add);
        if copy.stage == Stage::Open && missing > 0 {
            let cause = if copy.is_failed_over {
                "they were written before the failover, or a producer still writes there"
            } else {
                "a producer still writes there"
            };
            let text = format!(
                "has opened topic '{topic}', and its source has {} beyond the copy: {cause}",
                count(missing, "record")
            );
            let advice = format!(
                "move the producers here, and save those records from the offsets that `highwater mirror status {name} --partitions` \
                 shows; `highwater mirror delete {name}` ends this watch"
            );
            problems.push(problem(mirror, &text, advice));
        }
    }
    for omitted in status.omissions.iter().filter(|it| it.kind == "topic") {
        let advice = format!("remove the cause, or leave it out with `highwater mirror update {name} --exclude-topic`");
        problems.push(problem(mirror, &format!("does not copy topic '{}': {}", omitted.name, omitted.reason), advice));
    }
    problems.sort_by(|one, other| one.text.cmp(&other.text));
    problems.dedup();
    if let Some(more) = problems.len().checked_sub(LISTED_MAX).filter(|more| *more > 0) {
        problems.truncate(LISTED_MAX);
        problems.push(problem(mirror, &format!("has {more} more problems"), "solve those above first"));
    }
    status.problems = problems;
}

/// Names the copies to which exchanges or dead letters lead. That is no fault while the cluster is being prepared for a move.
fn of_routes(image: &MetadataImage) -> Vec<v1::Notice> {
    if image.mirrors().len() == 0 || image.standby().is_some() {
        return Vec::new();
    }
    let notice = |(topic, sender): (TopicId, String)| {
        let topic = image.topic_by_id(topic)?;
        let name = &topic.name;
        let mirror = &topic.as_copy()?.mirror;
        Some(v1::Notice {
            text: format!(
                "topic '{name}' is a read-only copy, and {sender} leads there: publishers are refused, and dead letters \
                 stay in their queues"
            ),
            advice: format!("open it with `highwater mirror promote {mirror} {name}`, or change the route"),
        })
    };
    image.routes_to_topics().into_iter().filter_map(notice).take(LISTED_MAX).collect()
}

impl MirrorService {
    pub async fn mirror_health(&self) -> v1::ClusterHealthResponse {
        let mut health = v1::ClusterHealthResponse { notices: of_routes(&self.router.image()), ..Default::default() };
        for mirror in Box::pin(self.list_mirrors(v1::ListMirrorsRequest::default())).await.unwrap_or_default().mirrors {
            let name = &mirror.name;
            let is_paused = mirror.topics.iter().any(|topic| topic.state == "paused");
            if let Some(lag_ms) = mirror.lag_ms.filter(|lag_ms| *lag_ms >= LAG_MS || is_paused) {
                let records =
                    mirror.lag_records.map_or_else(String::new, |records| format!(" and {}", count(records, "record")));
                let (paused, advice) = match is_paused {
                    true => ("has paused topics, and ", format!("end the pause with `highwater mirror resume {name}`")),
                    false => (
                        "",
                        format!(
                            "`highwater mirror status {name}` shows which topics; check its rate, and for open transactions at the source"
                        ),
                    ),
                };
                let text =
                    format!("mirror '{name}' {paused}is {}{records} behind its source", rounded_duration(lag_ms));
                health.notices.push(v1::Notice { text, advice });
            }
            if mirror.topics.is_empty() && mirror.groups_age_ms.is_some() && !mirror.standby {
                let advice = "check its patterns, and that its login may describe the topics at the source".to_owned();
                health.notices.push(v1::Notice { text: format!("mirror '{name}' has no topics"), advice });
            }
            health.problems.extend(mirror.problems);
        }
        health
    }
}
