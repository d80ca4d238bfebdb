//! The access policy of a topic, with Amazon's default. Programs read and edit it.
//!
//! Never: evaluates it.

use highwater_routing::table::Table;
use highwater_routing::topology::Exchange;
use highwater_types::Operation::AlterConfigs;
use serde_json::{Value, json};

use super::attributes::Holder;
use super::invalid;
use super::topics::ALTER;
use crate::is_account;
use crate::operations::policy::{Edit, POLICY, edited, position_of, statement};
use crate::operations::{Result, Sqs};

/// The actions that a policy of a topic can name.
const ACTIONS: [&str; 8] = [
    "GetTopicAttributes",
    "SetTopicAttributes",
    "AddPermission",
    "RemovePermission",
    "DeleteTopic",
    "Subscribe",
    "ListSubscriptionsByTopic",
    "Publish",
];

impl Sqs {
    /// Adds a statement to the policy of a topic.
    pub(crate) async fn add_topic_permission(
        &self,
        arn: &str,
        label: &str,
        accounts: &[&str],
        actions: &[&str],
    ) -> Result<()> {
        let add = |statements: &mut Vec<Value>| {
            Err(invalid(match position_of(statements, label) {
                Some(_) => "Statement already exists",
                None if actions.is_empty() || !actions.iter().all(|it| ACTIONS.contains(it) || *it == "Receive") => {
                    "Policy statement action out of service scope!"
                }
                None if accounts.is_empty() || !accounts.iter().all(|id| is_account(id)) => {
                    "AWSAccountId Reason: An account has twelve digits"
                }
                None => {
                    statements.push(statement(label, accounts, ("SNS", actions), arn));
                    return Ok(());
                }
            }))
        };
        self.edit_topic_policy(arn, &add).await
    }

    /// Removes a statement from the policy of a topic, if it has that.
    pub(crate) async fn remove_topic_permission(&self, arn: &str, label: &str) -> Result<()> {
        let remove = |statements: &mut Vec<Value>| {
            position_of(statements, label).into_iter().for_each(|place| drop(statements.remove(place)));
            Ok(())
        };
        self.edit_topic_policy(arn, &remove).await
    }

    async fn edit_topic_policy(&self, arn: &str, edit: Edit<'_>) -> Result<()> {
        let topic = self.permitted_topic(ALTER, AlterConfigs, arn)?.exchange;
        let (text, _) = edited(&self.topic_policy(&topic), edit)?;
        self.alter_topic(&topic, Table::from([(POLICY, Holder::topic(&topic.name).checked(POLICY, &text)?)])).await
    }

    /// Returns the policy that was set, or else one that allows the account everything.
    pub(super) fn topic_policy(&self, topic: &Exchange) -> String {
        let own = json!({
            "Sid": "__default_statement_ID",
            "Effect": "Allow",
            "Principal": {"AWS": "*"},
            "Action": ACTIONS.map(|action| format!("SNS:{action}")),
            "Resource": self.account.arn("sns", &topic.name),
            "Condition": {"StringEquals": {"AWS:SourceOwner": &*self.account.id}},
        });
        match Holder::topic(&topic.name).get(&topic.arguments, POLICY) {
            "" => json!({"Version": "2008-10-17", "Id": "__default_policy_ID", "Statement": [own]}).to_string(),
            stored => stored.to_owned(),
        }
    }
}
