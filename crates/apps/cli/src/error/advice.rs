//! The advice that is printed below an error.

use highwater_client::{ConnectError, RequestError, SendError};
use highwater_notation::shown::shell_word;
use highwater_server::StartError;
use highwater_types::{ErrorCode, TopicName};

use super::{CliError, ClientError, Subject};
use crate::produce::deliveries::ProduceStop;
use crate::queue::QueueName;

const START_ONE: &str =
    "start a node with 'highwater dev', or name one with --server HOST:PORT, HIGHWATER_SERVER or 'highwater profile'";

const ASK_AN_ADMINISTRATOR: &str = "an administrator can allow it: see 'highwater acl allow --help'";

impl CliError {
    /// Returns advice for the user, if there is any.
    pub(crate) fn advice(&self) -> Option<String> {
        match self {
            Self::Client { subject, source } => match &**source {
                ClientError::Connect(ConnectError::Unreachable(_))
                | ClientError::Request(RequestError::Unreachable(_)) => Some(START_ONE.to_owned()),
                error => subject.advice(error.code()?),
            },
            Self::Produce { topic, cause, .. } => match &**cause {
                ProduceStop::Send(SendError::Topic { source, .. }) => {
                    Subject::Topic(topic.clone()).advice(source.code()?)
                }
                ProduceStop::Send(SendError::UnknownPartition { .. }) => {
                    about_topic(topic, ErrorCode::UnknownPartition)
                }
                _ => None,
            },
            Self::Mistyped { source, hint } => Some(match source.advice() {
                Some(advice) => format!("{hint}\n  {advice}"),
                None => hint.clone(),
            }),
            Self::NamesQueue { queue, topic, .. } => {
                Some(format!("name the topic '{topic}' instead, or see 'highwater queue stats {queue}'"))
            }
            Self::WrongPort { advice, .. } => Some((*advice).to_owned()),
            Self::Start(error) => about_port(error),
            Self::NeedsYes(_) => Some("add --yes, or -y, to confirm".to_owned()),
            Self::NoPeers => {
                Some("set cluster.listen and cluster.advertised on its nodes, and restart them".to_owned())
            }
            _ => None,
        }
    }
}

impl Subject {
    fn advice(&self, code: ErrorCode) -> Option<String> {
        match self {
            _ if code == ErrorCode::PermissionDenied => Some(ASK_AN_ADMINISTRATOR.to_owned()),
            Self::Cluster => None,
            Self::Topic(topic) => about_topic(topic, code),
            Self::Group(group, in_use) => about_group(group, code, *in_use),
            Self::Queue(queue) => about_queue(queue, code),
        }
    }
}

fn about_topic(topic: &TopicName, code: ErrorCode) -> Option<String> {
    match code {
        ErrorCode::UnknownTopic => Some(format!("create it with 'highwater topic create {topic}'")),
        ErrorCode::UnknownPartition | ErrorCode::OffsetOutOfRange => {
            Some(format!("'highwater topic describe {topic}' shows its partitions and offsets"))
        }
        _ => None,
    }
}

fn about_group(group: &str, code: ErrorCode, in_use: Option<&str>) -> Option<String> {
    let group = shell_word(group);
    match code {
        ErrorCode::GroupNotEmpty => in_use.map(str::to_owned),
        ErrorCode::UnknownGroup => Some("'highwater group list' lists the groups".to_owned()),
        ErrorCode::UnknownMember => Some(format!("'highwater group describe {group}' shows its members")),
        ErrorCode::UnknownTopic | ErrorCode::UnknownPartition => {
            Some("'highwater topic list' lists the topics and their numbers of partitions".to_owned())
        }
        _ => None,
    }
}

fn about_queue(QueueName { topic, group, .. }: &QueueName, code: ErrorCode) -> Option<String> {
    let group = shell_word(group);
    match code {
        ErrorCode::UnknownGroup => Some(format!(
            "create it with 'highwater queue set {topic} --group {group}'; 'highwater queue list {topic}' lists all"
        )),
        ErrorCode::MessageLeased => Some(format!(
            "'highwater queue peek {topic} --group {group}' shows which worker has it; 'queue cancel --running' ends its lease"
        )),
        ErrorCode::MessageSettled => {
            Some(format!("'highwater message where {topic}' shows its state; 'highwater dlq' manages dead messages"))
        }
        other => about_topic(topic, other),
    }
}

fn about_port(error: &StartError) -> Option<String> {
    let StartError::Bind(error) = error else { return None };
    let (flag, service) = match error.key.split('.').next()? {
        "grpc" => {
            let advice = "stop the program that uses it, or choose another port with --listen 127.0.0.1:PORT";
            return Some(advice.to_owned());
        }
        "http" => ("--http-listen", "metrics and health over HTTP"),
        "kafka" => ("--kafka-listen", "the Kafka protocol"),
        "amqp" => ("--amqp-listen", "AMQP"),
        "redis" => ("--redis-listen", "Redis's protocol"),
        _ => return None,
    };
    Some(format!(
        "stop the program that uses it, choose another port with {flag} 127.0.0.1:PORT, or disable {service} with \
         {flag} ''"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_to_do_about_a_group_depends_on_the_verb_and_on_what_is_wrong() {
        let advice = |code| about_group("billing", code, Some("use --force")).unwrap_or_default();
        assert_eq!(advice(ErrorCode::GroupNotEmpty), "use --force");
        assert!(advice(ErrorCode::UnknownGroup).contains("group list"));
        assert!(advice(ErrorCode::UnknownMember).contains("group describe billing"));
        assert_eq!(advice(ErrorCode::Overloaded), "");
        assert_eq!(Subject::Cluster.advice(ErrorCode::PermissionDenied).as_deref(), Some(ASK_AN_ADMINISTRATOR));
    }

    #[test]
    fn what_to_do_about_a_queue_names_it() {
        let queue = QueueName::new(TopicName::new("orders").unwrap(), "billing".to_owned());
        for (code, words) in [
            (ErrorCode::UnknownGroup, "queue set orders --group billing"),
            (ErrorCode::UnknownTopic, "topic create orders"),
            (ErrorCode::MessageLeased, "queue peek orders --group billing"),
            (ErrorCode::MessageSettled, "message where orders"),
        ] {
            assert!(about_queue(&queue, code).unwrap().contains(words), "{code:?}");
        }
    }
}
