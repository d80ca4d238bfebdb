//! The attributes `RedrivePolicy` and `RedriveAllowPolicy`.

use highwater_service::sqs::{Redrive, SqsQueue};
use highwater_types::{ErrorCode, Operation};
use serde_json::{Map, Value, json};

use super::{Account, Result, Sqs, SqsError};

pub(super) const REDRIVE_POLICY: &str = "RedrivePolicy";
pub(super) const ALLOW_POLICY: &str = "RedriveAllowPolicy";
const NO_TARGET: &str = "Dead letter target does not exist";

impl Sqs {
    /// Checks the target of a queue's new redrive policy, whose text is `policy`.
    pub(super) fn check_redrive(&self, action: &'static str, queue: &SqsQueue, policy: &str) -> Result<()> {
        let (Some(redrive), name) = (&queue.redrive, queue.name.as_str()) else { return Ok(()) };
        let reason = match self.service.queue(action, Operation::Write, &redrive.target) {
            Err(error) if error.code == ErrorCode::UnknownTopic => NO_TARGET,
            Err(error) => return Err(error.into()),
            Ok(target) if target.named_group.is_some() => "Dead-letter queue must have been created over SQS",
            Ok(target) if target.is_fifo != queue.is_fifo => {
                "Dead-letter queue must be same type of queue as the source"
            }
            Ok(target) if !accepts(&self.account, &target, name)? => {
                "The RedriveAllowPolicy of the dead-letter queue does not allow this queue"
            }
            Ok(_) => return Ok(()),
        };
        Err(SqsError::invalid_value(REDRIVE_POLICY, policy, reason))
    }
}

pub(super) fn is_source_of(queue: &SqsQueue, dead_letter_queue: &str) -> bool {
    queue.redrive.as_ref().is_some_and(|redrive| redrive.target == dead_letter_queue)
}

pub(super) fn to_json(account: &Account, redrive: &Redrive) -> String {
    json!({ "deadLetterTargetArn": account.arn("sqs", &redrive.target), "maxReceiveCount": redrive.receives_max })
        .to_string()
}

pub(super) fn parse(account: &Account, text: &str) -> Result<Redrive> {
    let invalid = |reason: &str| SqsError::invalid_value(REDRIVE_POLICY, text, reason);
    let [arn, count] = fields(REDRIVE_POLICY, text, ["deadLetterTargetArn", "maxReceiveCount"])?;
    let missing = |name| invalid(&format!("Redrive policy does not contain mandatory attribute: {name}"));
    let (arn, count) =
        (arn.ok_or_else(|| missing("deadLetterTargetArn"))?, count.ok_or_else(|| missing("maxReceiveCount"))?);
    let target = arn.as_str().and_then(|arn| account.name_in("sqs", arn)).ok_or_else(|| invalid(NO_TARGET))?;
    // Programs send the count as a number or as a string.
    let count = match count {
        Value::String(count) => count,
        count => count.to_string(),
    };
    let out_of_range = || {
        invalid(&format!("Invalid value for maxReceiveCount: {count}, valid values are from 1 to 1000 both inclusive"))
    };
    let receives_max =
        count.parse::<u32>().ok().filter(|count| (1..=1_000).contains(count)).ok_or_else(out_of_range)?;
    Ok(Redrive { target: target.to_owned(), receives_max })
}

fn accepts(account: &Account, target: &SqsQueue, source: &str) -> Result<bool> {
    let Some(policy) = target.other_attributes.get(ALLOW_POLICY) else { return Ok(true) };
    let is_source = |arn: &Value| arn.as_str().and_then(|arn| account.name_in("sqs", arn)) == Some(source);
    Ok(allowed_sources(policy)?.is_none_or(|arns| arns.iter().any(is_source)))
}

/// Returns the ARNs of the queues that a `RedriveAllowPolicy` allows, or `None` if it allows all.
pub(super) fn allowed_sources(text: &str) -> Result<Option<Vec<Value>>> {
    let [permission, arns] = fields(ALLOW_POLICY, text, ["redrivePermission", "sourceQueueArns"])?;
    let reason = match (permission.as_ref().map_or(Some("allowAll"), Value::as_str), arns) {
        (Some("allowAll"), None) => return Ok(None),
        (Some("denyAll"), None) => return Ok(Some(Vec::new())),
        (Some("byQueue"), Some(Value::Array(arns)))
            if (1..=10).contains(&arns.len()) && arns.iter().all(Value::is_string) =>
        {
            return Ok(Some(arns));
        }
        _ => "redrivePermission must be allowAll, denyAll, or byQueue with 1 to 10 sourceQueueArns",
    };
    Err(SqsError::invalid_value(ALLOW_POLICY, text, reason))
}

/// Returns the two fields of a policy, which may have no others. Tools write a missing one as null.
fn fields(attribute: &str, text: &str, names: [&str; 2]) -> Result<[Option<Value>; 2]> {
    let invalid = |reason: &str| SqsError::invalid_value(attribute, text, reason);
    let mut map: Map<String, Value> =
        highwater_json::read(text).map_err(|_| invalid("Redrive policy is not a valid JSON map"))?;
    let values = names.map(|name| map.remove(name).filter(|value| !value.is_null()));
    match map.is_empty() {
        true => Ok(values),
        false => Err(invalid(&format!("Only following attributes are supported: [{}]", names.join(", ")))),
    }
}
