//! Names the queues that cannot deliver or that keep a log on disk, as far as the client may see them.
//!
//! What may be intended, such as a pause or a long job, is a notice: scripts that wait for a healthy cluster must go on.

use std::collections::BTreeMap;

use highwater_api_core::problem;
use highwater_api_queues::Declared;
use highwater_api_sqs::SqsOperations;
use highwater_api_topology::Declarations;
use highwater_metadata::{Access, MetadataImage};
use highwater_proto::internal::v1::queue_finding::Cause;
use highwater_proto::internal::v1::{QueueFinding, ReplicasDescribed};
use highwater_proto::v1;
use highwater_routing::topology::QueueId;
use highwater_types::{NodeId, Operation, TopicId, open_transaction};

use crate::AdminService;

/// The most queues that are listed for one cause. The rest is counted.
const LISTED_MAX: usize = 500;

/// The commands in the other advice need a topic.
const MEMORY_ADVICE: &str = "check that its consumers acknowledge their messages, and that the targets of its dead \
                             letters accept them";

impl AdminService {
    /// Returns the warnings and the notices about queues.
    pub(super) fn queue_health(&self, described: &[(NodeId, ReplicasDescribed)]) -> v1::ClusterHealthResponse {
        let image = self.router.image();
        // By name, because an old leader and a new one may both report.
        let mut by_cause: BTreeMap<Cause, BTreeMap<String, &QueueFinding>> = BTreeMap::new();
        for finding in described.iter().flat_map(|(_, node)| &node.queue_findings) {
            by_cause.entry(finding.cause()).or_default().extend(self.shown_queue(&image, finding).zip(Some(finding)));
        }
        let mut health = v1::ClusterHealthResponse::default();
        for (cause, findings) in by_cause {
            let (why, advice) = explain(cause);
            let more = findings.len().saturating_sub(LISTED_MAX);
            let rest = (more > 0).then(|| (format!("and {more} more queues, each because {why}"), advice));
            let listed = findings.into_iter().take(LISTED_MAX).map(|(name, finding)| {
                (describe(&name, finding, why), if finding.partition.is_some() { advice } else { MEMORY_ADVICE })
            });
            for (text, advice) in listed.chain(rest) {
                let advice = advice.to_owned();
                if matches!(cause, Cause::Unreadable | Cause::DeadFull | Cause::WindowFull | Cause::Breaker) {
                    health.problems.push(problem::warning(text, advice));
                } else {
                    health.notices.push(v1::Notice { text, advice });
                }
            }
        }
        health.notices.extend(SqsOperations::new(self).missing_protections());
        health
    }

    /// Returns the name of a queue in its own protocol and for the commands; `None` if the client may not see it.
    fn shown_queue(&self, image: &MetadataImage, finding: &QueueFinding) -> Option<String> {
        let id = <[u8; 16]>::try_from(finding.id.as_ref()).ok()?;
        let group = &finding.group;
        let Some(partition) = finding.partition else {
            let queue = image.topology().queue_by_id(QueueId::from_bytes(id))?;
            let vhost = Declarations::new(self, &queue.vhost);
            let access = vhost.queue_access(Operation::Describe, &queue.name);
            let is_visible = vhost.may_enter() && access.is_none_or(|access| self.may(&access));
            return is_visible.then(|| format!("AMQP {queue}"));
        };
        let topic = image.topic_by_id(TopicId::from_bytes(id))?;
        let is_consumer = finding.cause() == Cause::Unread;
        let kind = if is_consumer { "consumer" } else { "queue" };
        let name = match topic.partition_count() {
            1 => format!("{kind} group '{group}' of topic '{}'", topic.name),
            _ => format!("{kind} group '{group}' in partition {partition} of topic '{}'", topic.name),
        };
        let is_visible = self.may(&Access::topic(Operation::Describe, topic.name.as_str())) && self.sees_group(group);
        let declared = if is_consumer { None } else { Declared::of(image, topic.id, group) };
        is_visible.then(|| match declared {
            Some(Declared::Amqp(queue)) if queue.is_attached() => name,
            Some(Declared::Amqp(queue)) => format!("AMQP {queue} ({name})"),
            Some(Declared::Sqs(queue)) => format!("SQS queue '{}' ({name})", queue.name.as_str()),
            None => name,
        })
    }
}

fn describe(name: &str, finding: &QueueFinding, why: &str) -> String {
    let QueueFinding { reason, seconds, kept_bytes, .. } = finding;
    match finding.cause() {
        Cause::Idle => {
            format!("{name} keeps about {} MiB on disk that another group has finished: {why}", kept_bytes >> 20)
        }
        Cause::DiskFull | Cause::Unread => format!("{name} keeps about {} MiB on disk: {why}", kept_bytes >> 20),
        Cause::Paused | Cause::Breaker if reason.is_empty() => format!("{name} delivers nothing: {why}"),
        Cause::Paused | Cause::Breaker => format!("{name} delivers nothing: {why} ({reason})"),
        Cause::Transaction => format!("{name} delivers nothing: {why} for {seconds} s"),
        _ if reason.is_empty() => format!("{name} has delivered nothing for {seconds} s: {why}"),
        _ => format!("{name} has delivered nothing for {seconds} s: {why} ({reason})"),
    }
}

/// Returns the cause in words, and the advice.
const fn explain(cause: Cause) -> (&'static str, &'static str) {
    match cause {
        Cause::Unreadable => (
            "its next messages cannot be read from the log",
            "look for a damaged segment or a failing bucket among the other problems, and check the log of its leader",
        ),
        Cause::DeadFull => (
            "it has reached its limit of dead messages",
            "run `highwater dlq redrive` or `highwater dlq drop`, or raise `highwater queue set --max-dead`; if it has \
             a dead-letter target, make room there",
        ),
        Cause::WindowFull => (
            "its window is full of unfinished messages",
            "finish or cancel the messages that `highwater queue peek` shows, or raise `highwater queue set --window`",
        ),
        Cause::Breaker => (
            "the breaker has paused it",
            "correct what makes the workers fail; it resumes when a probe succeeds, or with `highwater queue resume`",
        ),
        Cause::Paused => ("an operator has paused it", "end the pause with `highwater queue resume`"),
        Cause::InFlight => (
            "it has reached its limit of messages in flight",
            "check that its workers acknowledge their messages, or raise `highwater queue set --in-flight`",
        ),
        Cause::Workers => (
            "its workers take no more messages",
            "check that they acknowledge their messages; add workers, or raise their prefetch or \
             `highwater queue set --worker-in-flight`",
        ),
        Cause::Order => (
            "its messages are ordered behind others that are not finished",
            "check the workers of the first messages that `highwater queue peek` shows",
        ),
        Cause::Transaction => ("its next messages wait for a transaction that has been open", open_transaction::ADVICE),
        Cause::Idle => ("it has no workers", "start its workers, or remove it with `highwater queue delete`"),
        Cause::DiskFull => (
            "it has unfinished messages, which a full disk does not delete",
            "start its workers, or give its messages up with `highwater queue purge TOPIC --group GROUP` and \
             `highwater dlq drop`, or with `highwater queue delete`",
        ),
        Cause::Unread => (
            "it has unread messages, which stay until its committed offset expires",
            "start its consumers, or give its messages up with `highwater group seek GROUP --topic TOPIC --to end` or \
             `highwater group delete GROUP`",
        ),
        Cause::Unspecified => {
            ("its leader knows a cause that this version does not", "ask a node of the newer version")
        }
    }
}
