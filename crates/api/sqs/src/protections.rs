//! Reports the SQS queues and SNS topics whose attributes ask for a protection that they do not get.
//!
//! These attributes cannot be refused, because frameworks and provisioning scripts set them.

use highwater_metadata::Access;
use highwater_proto::v1;
use highwater_types::Operation;

use crate::SqsOperations;

/// The most names in a notice. The rest is counted.
const NAMED_MAX: usize = 5;

struct Protection {
    attribute: &'static str,
    is_asked_by: fn(&str) -> bool,
    text: &'static str,
    advice: &'static str,
}

const PROTECTIONS: [Protection; 2] = [
    Protection {
        attribute: "Policy",
        is_asked_by: |policy| policy.contains("\"Deny\""),
        text: "a Policy with a Deny statement is not evaluated",
        advice: "restrict the access with `highwater acl deny`, and remove the statement",
    },
    Protection {
        attribute: "KmsMasterKeyId",
        is_asked_by: |key| !key.is_empty(),
        text: "messages are stored unencrypted despite a KmsMasterKeyId",
        advice: "encrypt the disks of the nodes, and remove the attribute",
    },
];

impl SqsOperations {
    /// Returns notices about the queues and topics that the client may see.
    pub fn missing_protections(&self) -> Vec<v1::Notice> {
        let image = self.0.router.image();
        let topics = self.topics("cluster_health").unwrap_or_default();
        let mut notices = Vec::new();
        for Protection { attribute, is_asked_by, text, advice } in PROTECTIONS {
            let mut names = Vec::new();
            for queue in image.sqs_queues() {
                let asks = queue.other_attributes.get(attribute).is_some_and(|value| is_asked_by(value));
                if asks && self.0.may(&Access::topic(Operation::Describe, queue.name.as_str())) {
                    names.push(format!("SQS queue '{}'", queue.name));
                }
            }
            for topic in &topics {
                if topic.exchange.arguments.get(attribute).and_then(|value| value.as_str()).is_some_and(is_asked_by) {
                    names.push(format!("SNS topic '{}'", topic.exchange.name));
                }
            }
            if names.len() > NAMED_MAX {
                let more = names.drain(NAMED_MAX..).count();
                names.push(format!("and {more} more"));
            }
            if !names.is_empty() {
                notices.push(v1::Notice { text: format!("{text}: {}", names.join(", ")), advice: advice.to_owned() });
            }
        }
        notices
    }
}
