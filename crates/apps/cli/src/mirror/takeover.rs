//! `highwater mirror promote|failover`: the commands that run until the cluster has finished.

use std::time::Duration;

use clap::Args;
use highwater_client::{Admin, Mirror, MirrorAction, MirroredPartition};

use super::Selection;
use super::report::{Status, lag};
use crate::console::remark;
use crate::error::CliError;
use crate::signals::Signals;
use crate::text::{count, parse_duration};

const POLL_INTERVAL: Duration = Duration::from_millis(250);

#[derive(Debug, Args)]
pub(crate) struct TakeoverArgs {
    #[command(flatten)]
    pub(super) selection: Selection,
    /// How long to wait; a promotion is cancelled after that, or by Ctrl-C
    #[arg(long, value_name = "DURATION", default_value = "1m", value_parser = parse_duration)]
    timeout: Duration,
}

pub(super) async fn status(admin: &Admin, name: &str) -> Result<Mirror, CliError> {
    admin
        .list_mirrors(Some(name))
        .await?
        .pop()
        .ok_or_else(|| CliError::NotThere(format!("there is no mirror '{name}'")))
}

fn has(mirror: &Mirror, states: &[&str]) -> bool {
    mirror.topics.iter().any(|topic| states.contains(&topic.state.as_str()))
}

fn partitions_of<'a>(mirror: &'a Mirror, name: &str) -> &'a [MirroredPartition] {
    mirror.topics.iter().find(|topic| topic.name == name).map_or(&[], |topic| &topic.partitions)
}

/// The cluster knows the ends of the source again only after it has next asked for them, which it cannot do if that is lost.
fn keep_source_ends(after: &mut Mirror, before: &Mirror) {
    for topic in &mut after.topics {
        for (now, then) in topic.partitions.iter_mut().zip(partitions_of(before, &topic.name)) {
            now.source_end = now.source_end.max(then.source_end);
        }
    }
}

/// The figures of such a topic are from before it stopped, so they can look as if nothing were missing.
fn warn_of_stopped_topics(mirror: &Mirror) {
    if !has(mirror, &["failed"]) {
        return;
    }
    for topic in mirror.topics.iter().filter(|topic| topic.state == "failed") {
        remark(format_args!(
            "the copy of '{}' has stopped, so it may lack more records than its figures say",
            topic.name
        ));
    }
    mirror.problems.iter().for_each(|problem| remark(&problem.text));
}

impl TakeoverArgs {
    pub(super) async fn run(&self, admin: &Admin, action: MirrorAction, accept_loss: bool) -> Result<(), CliError> {
        let Selection { name, topics, dry_run, output } = &self.selection;
        let (before, mut signals) = (self.selected(admin).await?, Signals::listen()?);
        if *dry_run && action == MirrorAction::Promote {
            signals.interrupt(self.rehearse(admin, accept_loss, &before)).await?;
        } else {
            let changed = admin.steer_mirror(name, action, topics, accept_loss, *dry_run).await?;
            if action == MirrorAction::FailOver {
                let verb = if *dry_run { "would open" } else { "opening" };
                let topics = count(changed.len(), "topic");
                remark(format_args!("{verb} {topics}; the copy is {} behind", lag(before.lag_ms)));
                warn_of_stopped_topics(&before);
            }
        }
        if *dry_run {
            return output.print(&Status::new(before, true));
        }
        let waited = signals.interrupt(self.wait(admin, &["promoting", "opening"]));
        let waited = tokio::time::timeout(self.timeout, waited).await;
        // A promotion that nobody waits for would open the topics whenever the source pauses.
        if action == MirrorAction::Promote && matches!(waited, Err(_) | Ok(Err(CliError::Interrupted))) {
            admin.steer_mirror(name, MirrorAction::Cancel, &[], false, false).await?;
        } else if let Ok(waited) = waited {
            waited?;
        }
        // Whatever has passed the promotion opens without the source.
        let mut after =
            match tokio::time::timeout(self.timeout, signals.interrupt(self.wait(admin, &["opening"]))).await {
                Ok(after) => after?,
                Err(_) => {
                    return Err(CliError::NotYet {
                        still: "some partitions have no leader".to_owned(),
                        waited: self.timeout,
                    });
                }
            };
        let is_unfinished = action == MirrorAction::Promote && topics.is_empty() && after.state != "finished";
        if is_unfinished || has(&after, &["copying", "paused", "failed", "promoting"]) {
            after.problems.iter().for_each(|problem| remark(&problem.text));
            return Err(CliError::Incomplete(
                "the promotion was cancelled, and the topics are still copies".to_owned(),
            ));
        }
        keep_source_ends(&mut after, &before);
        output.print(&Status::new(after, action == MirrorAction::FailOver))
    }

    async fn rehearse(&self, admin: &Admin, accept_loss: bool, before: &Mirror) -> Result<(), CliError> {
        let check = admin.check_promotion(&self.selection.name, &self.selection.topics, accept_loss).await?;
        let topics = count(check.topics.len(), "topic");
        let lag = lag(before.lag_ms);
        remark(format_args!(
            "would open {topics} once the source is quiet and all is copied; the copy is {lag} behind"
        ));
        for topic in before.topics.iter().filter(|topic| topic.state == "failed") {
            remark(format_args!("would open '{}' as it is, and copy no more of its records", topic.name));
        }
        check.waits_for.iter().for_each(|what| remark(format_args!("would wait for {what}")));
        Ok(())
    }

    async fn selected(&self, admin: &Admin) -> Result<Mirror, CliError> {
        let (mut mirror, named) = (status(admin, &self.selection.name).await?, &self.selection.topics);
        if !named.is_empty() {
            mirror.topics.retain(|topic| named.contains(&topic.name));
            mirror.omissions.clear();
            mirror.lag_records = mirror.topics.iter().map(|topic| topic.lag_records).sum();
            mirror.lag_ms = mirror.topics.iter().try_fold(0, |most, topic| Some(topic.lag_ms?.max(most)));
        }
        Ok(mirror)
    }

    /// Waits until no topic has one of these states.
    async fn wait(&self, admin: &Admin, states: &[&str]) -> Result<Mirror, CliError> {
        let mut said = String::new();
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            let mirror = self.selected(admin).await?;
            if !has(&mirror, states) && !states.contains(&mirror.state.as_str()) {
                return Ok(mirror);
            }
            if !mirror.waits_for.is_empty() && mirror.waits_for != said {
                remark(format_args!("waiting for {}", mirror.waits_for));
                said = mirror.waits_for;
            }
        }
    }
}
