//! The end of a run for the queues and the transactions: waits until all work is done, and records the final state.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use highwater_proto::v1;
use highwater_proto::v1::queue_service_client::QueueServiceClient;
use tokio::sync::watch;
use tonic::Status;
use tonic::transport::Channel;

use super::{JOBS, Positions, Topic, Via, library, plain};
use crate::Dice;
use crate::chaos::finish::{TIMEOUT, reached_end, read_to_end};
use crate::chaos::thin;
use crate::chaos::workload::Setting;
use crate::history::Kind;
use crate::history::queue::{Cause, Entry, Message};
use crate::wait::Deadline;

/// The number of the reader that reads each topic once more.
const FINAL_READER: u32 = 9_000;

/// Waits until no queue has a message left to work on. If one does not shrink for a minute, the invariants report it.
pub(super) async fn until_drained(setting: &Setting) {
    let admin = setting.client(0).admin();
    for via in Via::WITH_WORKERS {
        let (mut fewest, mut deadline) = (u64::MAX, Instant::now() + TIMEOUT);
        loop {
            let queue = admin.describe_queue(JOBS.name, via.name()).await;
            match queue.as_ref().map(|queue| queue.partitions.iter().map(|it| it.waiting + it.leased).sum()) {
                Ok(0) => break,
                Ok(open) if open < fewest => (fewest, deadline) = (open, Instant::now() + TIMEOUT),
                _ => {}
            }
            if Instant::now() > deadline {
                return setting.history.remark(format!("queue group {} is not drained: {queue:?}", via.name()));
            }
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    }
}

/// Reads the jobs, the state of their queues, and the topics of the groups, and lets the groups read as far.
pub(super) async fn read_everything(setting: &Setting, groups: &[(Via, Topic, watch::Receiver<Positions>)]) {
    let (history, jobs) = (&setting.history, JOBS.setting(setting));
    let deadline = Deadline::after(3 * TIMEOUT);
    while let Err(why) = read_to_end(&jobs, FINAL_READER, false).await {
        deadline.retry(format!("the jobs cannot be read: {why}")).await;
    }
    reached_end(&jobs, 0, FINAL_READER, true);
    for partition in 0..setting.partitions {
        while let Err(why) = read_queues(setting, partition).await {
            deadline.retry(format!("the queues of partition {partition} cannot be read: {why}")).await;
        }
    }
    let admin = setting.client(0).admin();
    loop {
        match admin.list_transactions().await {
            Ok(open) if open.is_empty() => break,
            other => deadline.retry(format!("transactions do not end: {other:?}")).await,
        }
    }
    for (via, topic, positions) in groups {
        let ends = loop {
            match read_committed(setting, *topic).await {
                Ok(ends) => break ends,
                Err(why) => deadline.retry(format!("{} cannot be read: {why}", topic.name)).await,
            }
        };
        history.note(Kind::ReadAllCommitted { reader: FINAL_READER, topic: topic.number });
        let has_read_all = |positions: &Positions| ends.iter().all(|(at, end)| positions.get(at) >= Some(end));
        // What the group has not read by then is reported as missing.
        let _late = tokio::time::timeout(TIMEOUT, positions.clone().wait_for(has_read_all)).await.is_err();
        history.note(Kind::ReadAllCommitted { reader: via.number(), topic: topic.number });
    }
}

/// Reads a topic that transactions wrote to, and returns the offsets after its last records.
async fn read_committed(setting: &Setting, topic: Topic) -> Result<Positions, String> {
    let reader = setting.client(0).reader().topic(topic.name).stop_at_end().build().await;
    let (mut reader, mut ends) = (reader.map_err(|error| error.to_string())?, Positions::new());
    while let Some(record) = tokio::time::timeout(TIMEOUT, reader.next_record()).await.map_err(|_| "timeout")? {
        let record = record.map_err(|error| error.to_string())?;
        library::polled_committed(&setting.history, FINAL_READER, topic, &record);
        ends.insert(record.partition.get(), record.offset.get() + 1);
    }
    Ok(ends)
}

/// Records the state of every message of one partition in the queues of the plain workers.
async fn read_queues(setting: &Setting, partition: u32) -> Result<(), String> {
    let address = setting.some_address(&mut Dice::new(setting.history.now_us())).ok_or("there is no node")?;
    let mut service = QueueServiceClient::new(thin::connect(&address).await?);
    let mut messages = Vec::new();
    for via in plain::WORKERS {
        let (topic, group) = (JOBS.name.to_owned(), via.name().to_owned());
        let request = v1::DescribeQueueRequest { topic, group: group.clone(), partition: Some(partition) };
        let mut queue = service.describe_queue(request).await.map_err(|status| status.to_string())?.into_inner();
        let end = queue.partitions.pop().ok_or("an answer without the partition")?.log_end;
        let mut open = not_done(&mut service, group, partition).await.map_err(|status| status.to_string())?;
        let message = |offset: i64| {
            let entry = open.remove(&offset);
            Message { offset: offset.unsigned_abs(), is_done: entry.is_none(), entry }
        };
        messages.push((via.number(), (0..end).map(message).collect()));
    }
    setting.history.note(Kind::QueuesSeen {
        node: 0,
        partition: JOBS.partition(partition),
        state: Vec::new(),
        messages,
    });
    Ok(())
}

/// Returns the messages of a queue that wait or are dead, by their offsets.
async fn not_done(
    service: &mut QueueServiceClient<Channel>,
    group: String,
    partition: u32,
) -> Result<BTreeMap<i64, Entry>, Status> {
    let (topic, partition) = (JOBS.name.to_owned(), Some(partition));
    // A drained queue has no waiting message, so the first page is enough to show that one is not drained.
    let peek = v1::PeekQueueRequest { topic: topic.clone(), group: group.clone(), partition, ..Default::default() };
    let waiting = service.peek_queue(peek).await?.into_inner().messages;
    let mut found: BTreeMap<i64, Entry> = waiting.into_iter().map(|it| (it.offset, entry(it.status))).collect();
    let (mut request, mut start) = (v1::ListDeadRequest { topic, group, ..Default::default() }, 0);
    loop {
        request.filter = Some(v1::DeadFilter { partition, start: Some(start), ..Default::default() });
        let dead = service.list_dead(request.clone()).await?.into_inner().messages;
        let Some(last) = dead.last() else { return Ok(found) };
        start = last.offset + 1;
        found.extend(dead.into_iter().map(|it| (it.offset, entry(it.status))));
    }
}

fn entry(status: Option<v1::MessageStatus>) -> Entry {
    let status = status.unwrap_or_default();
    let cause = status.death.as_ref().and_then(|death| match death.cause() {
        v1::DeathCause::Unspecified => None,
        v1::DeathCause::Attempts => Some(Cause::AttemptsSpent),
        v1::DeathCause::Rejected => Some(Cause::Rejected),
        v1::DeathCause::Expired => Some(Cause::Expired),
    });
    let journal = status.journal.iter().map(|attempt| attempt.number).collect();
    Entry { cause, attempts: status.attempts, is_redriven: false, journal }
}
