//! The way of a change to a queue: its permissions, the controller, the wait for the other nodes, and the audit.
//!
//! Invariant: no change overwrites another one. A change that has lost a race is made again from the newer metadata.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use highwater_metadata::{Access, Command, MetadataImage, Reply, SqsCommand, SqsQueue};
use highwater_types::{ErrorCode, FeatureLevel, Operation};

use super::{Result, Sqs, SqsError};
use crate::{ApiError, Service};

/// The most races that a change may lose.
const ROUNDS_MAX: usize = 100;

/// Returns the command for a change, or `None` if nothing is left to change.
type Plan<'a> = &'a (dyn Fn(&MetadataImage) -> Result<Option<SqsCommand>> + Sync);
type Edit<'a> = &'a (dyn Fn(&mut SqsQueue) -> Result<()> + Sync);

impl Sqs {
    /// Checks, makes and audits a change. `about` names what changes, if that is less than the whole queue.
    pub(super) async fn change_queue(
        &self,
        action: &'static str,
        need: Access<'_>,
        about: &str,
        plan: Plan<'_>,
    ) -> Result<()> {
        let service = &self.service;
        let grant = service.authorize(action, &[need], &|| about.to_owned())?;
        match service.unless_isolated(action, pin!(service.commit_sqs(plan))).await {
            Ok(Err(refusal)) => {
                let _recorded = grant.end::<()>(Err(ApiError::invalid(&refusal.text)));
                Err(refusal)
            }
            other => grant.end(other)?,
        }
    }

    /// Does the same for a change to the definition of a queue.
    pub(super) async fn edit_queue(&self, action: &'static str, name: &str, about: &str, edit: Edit<'_>) -> Result<()> {
        let need = Access::topic(Operation::AlterConfigs, name);
        self.change_queue(action, need, about, &|image| edited(image, name, edit)).await
    }
}

impl Service {
    /// Commits a change, and waits until all nodes have it. The inner error is that of the plan.
    pub(super) fn commit_sqs<'a>(&'a self, plan: Plan<'a>) -> BoxFuture<'a, crate::Result<Result<()>>> {
        Box::pin(async move {
            self.require(FeatureLevel::ELEVEN, "an SQS queue")?;
            for _ in 0..ROUNDS_MAX {
                let reply = match plan(&self.router.image()) {
                    Ok(Some(command)) => self.charged_controller().submit(Command::Sqs(command)).await?,
                    Ok(None) => Reply::Done,
                    Err(refusal) => return Ok(Err(refusal)),
                };
                if reply != Reply::Outdated {
                    self.controller.until_applied_everywhere().await;
                    return Ok(Ok(()));
                }
            }
            Err(ApiError::new(ErrorCode::Overloaded, "too many requests change the queue at once; try again"))
        })
    }
}

/// Returns the command that replaces a queue with an edited copy, unless the two are equal.
pub(super) fn edited(image: &MetadataImage, name: &str, edit: Edit<'_>) -> Result<Option<SqsCommand>> {
    let now = image.sqs_queue(name).ok_or_else(SqsError::no_queue)?;
    let mut next = SqsQueue::clone(now);
    edit(&mut next)?;
    Ok((next != **now).then(|| SqsCommand::Replace(Arc::new(SqsQueue { version: now.version + 1, ..next }))))
}

/// Returns the names of attributes or tags for the audit, which records no values.
pub(super) fn names_in(map: &BTreeMap<String, String>) -> String {
    map.keys().map(String::as_str).collect::<Vec<_>>().join(",")
}
