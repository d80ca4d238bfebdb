//! The IAM policy of a queue or a topic, to which `AddPermission` adds a statement.
//!
//! Never: evaluates a policy. Only the rules of the cluster decide what a user may do.

use std::collections::BTreeMap;

use highwater_service::sqs::SqsQueue;
use highwater_types::xml::forbidden_in;
use serde_json::{Map, Value, json};

use super::attributes::{invalid, invalid_because};
use super::queues::is_plain_name;
use super::{ErrorKind, Result, Sqs, SqsError};
use crate::is_account;

pub(super) const POLICY: &str = "Policy";
/// Every node keeps the policies in memory.
const BYTES_MAX: usize = 20 << 10;
const ACTIONS_MAX: usize = 7;
/// The actions that the owner of a queue can allow to other accounts.
const SHARED_ACTIONS: [&str; 9] = [
    "*",
    "ChangeMessageVisibility",
    "DeleteMessage",
    "GetQueueAttributes",
    "GetQueueUrl",
    "ListDeadLetterSourceQueues",
    "PurgeQueue",
    "ReceiveMessage",
    "SendMessage",
];

pub(super) type Edit<'a> = &'a (dyn Fn(&mut Vec<Value>) -> Result<()> + Sync);

impl Sqs {
    /// Adds a statement to the policy of a queue.
    pub(crate) async fn add_permission(
        &self,
        queue: &str,
        label: &str,
        accounts: &[&str],
        actions: &[&str],
    ) -> Result<()> {
        let add = |statements: &mut Vec<Value>| {
            check_permission(label, accounts, actions)?;
            let statement = statement(label, accounts, ("SQS", actions), &self.account.arn("sqs", queue));
            if position_of(statements, label).is_some() {
                return Err(SqsError::invalid_value("Label", label, "Already exists"));
            }
            statements.push(statement);
            Ok(())
        };
        self.edit_statements("add_permission", queue, &add).await
    }

    /// Removes a statement from the policy of a queue.
    pub(crate) async fn remove_permission(&self, queue: &str, label: &str) -> Result<()> {
        let unknown = || SqsError::invalid_value("Label", label, "can't find label");
        let remove = |statements: &mut Vec<Value>| {
            statements.remove(position_of(statements, label).ok_or_else(unknown)?);
            Ok(())
        };
        self.edit_statements("remove_permission", queue, &remove).await
    }

    async fn edit_statements(&self, action: &'static str, name: &str, edit: Edit<'_>) -> Result<()> {
        let id = self.account.arn("sqs", name) + "/SQSDefaultPolicy";
        let empty = json!({ "Version": "2008-10-17", "Id": id }).to_string();
        let edit_policy = |queue: &mut SqsQueue| {
            let (text, is_empty) = edited(queue.other_attributes.get(POLICY).unwrap_or(&empty), edit)?;
            let text = if is_empty { String::new() } else { text };
            self.apply_attributes(action, queue, &BTreeMap::from([(POLICY.to_owned(), text)]))
        };
        self.service.edit(action, name, POLICY, &edit_policy).await
    }
}

/// Returns a statement that allows actions of a service to accounts.
pub(super) fn statement(label: &str, accounts: &[&str], (service, actions): (&str, &[&str]), arn: &str) -> Value {
    json!({
        "Sid": label,
        "Effect": "Allow",
        "Principal": { "AWS": one_or_list(accounts, |id| format!("arn:aws:iam::{id}:root")) },
        "Action": one_or_list(actions, |action| format!("{service}:{action}")),
        "Resource": arn,
    })
}

/// Returns a policy with other statements, and whether it has none left.
pub(super) fn edited(text: &str, edit: Edit<'_>) -> Result<(String, bool)> {
    let mut policy: Map<String, Value> = highwater_json::read(text).map_err(|_| invalid(POLICY))?;
    let mut statements = match policy.remove("Statement") {
        Some(Value::Array(statements)) => statements,
        single => Vec::from_iter(single),
    };
    edit(&mut statements)?;
    let is_empty = statements.is_empty();
    policy.insert("Statement".to_owned(), Value::Array(statements));
    Ok((Value::Object(policy).to_string(), is_empty))
}

/// Parses an attribute that is stored as a JSON object.
pub(super) fn parse(attribute: &str, text: &str) -> Result<Map<String, Value>> {
    if text.len() > BYTES_MAX {
        return Err(invalid_because(attribute, &format!("A policy can have at most {BYTES_MAX} bytes")));
    }
    if forbidden_in(text).is_some() {
        return Err(invalid(attribute));
    }
    highwater_json::read(text).map_err(|_| invalid(attribute))
}

fn check_permission(label: &str, accounts: &[&str], actions: &[&str]) -> Result<()> {
    Err(if !is_plain_name(label) {
        SqsError::invalid_value("Label", label, "Must be 1 to 80 alphanumeric characters, hyphens, or underscores")
    } else if actions.is_empty() {
        SqsError::missing("Actions")
    } else if actions.len() > ACTIONS_MAX {
        SqsError::new(
            ErrorKind::OverLimit,
            format!("{} Actions were found, maximum allowed is {ACTIONS_MAX}.", actions.len()),
        )
    } else if let Some(action) = actions.iter().find(|action| !SHARED_ACTIONS.contains(action)) {
        SqsError::invalid_value(
            "ActionName",
            format!("SQS:{action}"),
            "Only the queue owner is allowed to invoke this action",
        )
    } else if accounts.is_empty() || !accounts.iter().all(|id| is_account(id)) {
        SqsError::invalid_value("PrincipalId", format!("[{}]", accounts.join(", ")), "Unable to verify")
    } else {
        return Ok(());
    })
}

pub(super) fn position_of(statements: &[Value], label: &str) -> Option<usize> {
    statements.iter().position(|statement| statement.get("Sid").is_some_and(|sid| sid == label))
}

fn one_or_list(items: &[&str], text: impl Fn(&str) -> String) -> Value {
    if let [one] = items { text(one).into() } else { items.iter().copied().map(text).collect() }
}
