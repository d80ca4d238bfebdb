//! Tells the user of open transactions, at which the command waits although the topic has later records.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::time::Duration;

use highwater_client::{Admin, PartitionId};
use highwater_types::TopicName;
use highwater_types::open_transaction::{ADVICE, NOTICEABLE_MS, describe};

use crate::clock;
use crate::console::remark;

/// The least pause between two checks. With [`NOTICEABLE_MS`], a transaction is named within two seconds.
const PAUSE_MIN: Duration = Duration::from_millis(600);
/// The longest pause. Between the two, it is a multiple of the time that a check takes, which grows with the partitions.
const PAUSE_MAX: Duration = Duration::from_secs(5);
/// The most producers that are remembered as reported.
const TOLD_MAX: usize = 1_024;

/// Names each producer whose transaction holds back the topic, or the given partition of it, once. Never ends.
pub(super) async fn tell_of_transactions(admin: Admin, topic: TopicName, only: Option<PartitionId>) -> Infallible {
    let (mut told, mut pause) = (BTreeSet::<Option<String>>::new(), PAUSE_MIN);
    loop {
        tokio::time::sleep(pause).await;
        let began = clock::now();
        // The reader itself reports a failure of the cluster or a missing permission.
        let partitions = admin.describe_topic(topic.as_str()).await.map(|found| found.topic.partitions);
        pause = ((clock::now() - began) * 5).clamp(PAUSE_MIN, PAUSE_MAX);
        let read = partitions.into_iter().flatten().filter(|it| only.is_none_or(|only| only == it.partition));
        let open = read.filter_map(|it| Some((it.partition, it.open_transaction?)));
        let new: Vec<_> =
            open.filter(|(_, open)| open.open_ms >= NOTICEABLE_MS && !told.contains(&open.transactional_id)).collect();
        if told.len() > TOLD_MAX {
            told.clear();
        }
        told.extend(new.iter().map(|(_, open)| open.transactional_id.clone()));
        for line in describe(topic.as_str(), new) {
            remark(format_args!("{line}; {ADVICE}"));
        }
    }
}
