//! An operator who changes offsets, queue groups and transactions with plain gRPC calls, and looks for their effects.
//!
//! Invariant: each change is requested once. The operator takes a new group through a list of steps, and abandons it
//! at the first one that does not succeed. So nothing but that step can have its effect, which is looked for later, when
//! it has had the time to commit.

use std::time::Duration;

use highwater_client::{ErrorCode, PartitionId, Record};
use highwater_proto::v1::outcome::Kind as Reported;
use highwater_proto::{methods, v1};
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::grpc::Grpc;
use super::plain::Job;
use super::sticky::{Failure, Sticky, record};
use super::{OPERATED, Phase, Shared};
use crate::Dice;
use crate::history::{Answer, Call, Kind, Recorder};

const NAME: &str = "operator";
/// The pause between two steps.
const PAUSE: Duration = Duration::from_millis(250);
/// The time after which the effect of a rejected change is looked for.
const SETTLES_WITHIN: Duration = Duration::from_secs(20);
/// The topic has one message in each of these partitions, and the steps use them for different purposes.
const PARTITIONS: u32 = 3;
const WORKED: u32 = 0;
const RESCHEDULED: u32 = 1;
const CANCELLED: u32 = 2;
/// Values that only one step sets.
const LEASE_MS: u64 = 77_000;
const REASON: &str = "the operator says so";
/// The first day of the year 2100, in milliseconds since 1970.
const FAR_AWAY_MS: i64 = 4_102_444_800_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Commit,
    Seek,
    DeleteOffset,
    DeleteGroup,
    CreateQueue,
    Configure,
    Pause,
    Resume,
    Reschedule,
    Cancel,
    Fail,
    Reject,
    Redrive,
    DropDead,
    DeleteQueue,
}

/// The lives of a consumer group and of two queue groups.
const LIVES: [&[Step]; 3] = {
    use Step::*;
    [
        &[Commit, Seek, DeleteOffset, DeleteGroup],
        &[CreateQueue, Configure, Pause, Resume, Reject, DropDead, DeleteQueue],
        &[CreateQueue, Reschedule, Cancel, Fail, Reject, Redrive, DeleteQueue],
    ]
};

/// A group whose life has ended early.
struct Abandoned {
    group: String,
    /// The last step, if it was rejected.
    rejected: Option<Step>,
    at: Instant,
}

/// Runs one life after the other, and inspects the abandoned groups meanwhile.
pub(super) async fn operate(shared: Shared, mut dice: Dice) {
    shared.progress.add(NAME);
    // A repetition would store a second record, so this client has the default timeouts.
    let producer = super::library::client(&shared).producer().build();
    for partition in 0..PARTITIONS {
        let record = Record::new("message").partition(PartitionId::new(partition));
        producer.send_and_wait(OPERATED.name, record).await.expect("a record is stored before the faults");
    }
    drop(producer);
    let (abandon, mut abandoned) = mpsc::channel(128);
    let mut operator = Sticky::new(&shared, NAME, dice.part());
    let mut inspector = Sticky::new(&shared, "inspector", dice.part());
    let shared = &shared;
    let change = async move {
        let mut number = 0;
        while shared.is_before(Phase::Draining) {
            number += 1;
            let steps = *dice.pick(&LIVES);
            if let Err(group) = live(shared, &mut operator, format!("brief-{number}"), steps).await {
                abandon.send(group).await.expect("the inspector outlives the operator");
            }
        }
    };
    let inspect = async {
        while let Some(group) = abandoned.recv().await {
            let _early = tokio::time::timeout_at(group.at + SETTLES_WITHIN, shared.until(Phase::Draining)).await;
            inspect(&shared.setting.history, &mut inspector, &group).await;
        }
    };
    tokio::join!(change, inspect);
}

fn effect(step: Step, group: &str) -> String {
    format!("{step:?} is done to group {group}")
}

async fn live(shared: &Shared, sticky: &mut Sticky<Grpc>, group: String, steps: &[Step]) -> Result<(), Abandoned> {
    let history = &shared.setting.history;
    let abandoned = |rejected: Option<Step>| Abandoned { group: group.clone(), rejected, at: Instant::now() };
    for step in steps.iter().copied() {
        let mut job = None;
        if matches!(step, Step::Fail | Step::Reject) {
            let leased = sticky.connection().await.lease(OPERATED.name, &group, Some(WORKED)).await;
            job = Some(sticky.check(leased).await.and_then(|mut jobs| jobs.pop()).ok_or_else(|| abandoned(None))?);
        }
        let grpc = sticky.connection().await;
        let op = history.invoke(Call::Change { effect: effect(step, &group) });
        let result = request(grpc, step, &group, job.as_ref()).await;
        record(history, op, result.as_ref().map(|()| Answer::Plain));
        let rejected = result.as_ref().is_err_and(|failure| failure.is_refusal).then_some(step);
        sticky.check(result).await.ok_or_else(|| abandoned(rejected))?;
        shared.progress.made(NAME);
        // This shows that an effect would be noticed.
        let found = has_effect(sticky.connection().await, step, &group).await;
        match sticky.check(found).await {
            Some(true) => history.note(Kind::EffectSeen { effect: effect(step, &group) }),
            Some(false) => history.remark(format!("not seen: {}", effect(step, &group))),
            None => {}
        }
        tokio::time::sleep(PAUSE).await;
    }
    Ok(())
}

/// Looks for the effect of the step that was rejected, and then deletes the group.
async fn inspect(history: &Recorder, sticky: &mut Sticky<Grpc>, Abandoned { group, rejected, .. }: &Abandoned) {
    if let Some(step) = *rejected {
        // Two nodes have to agree: one that has just resumed may not know the group yet, as if it were deleted.
        let mut witnesses = 0;
        while witnesses < 2 {
            let found = has_effect(sticky.connection().await, step, group).await;
            match sticky.check(found).await {
                Some(true) => witnesses += 1,
                Some(false) => break,
                None => continue,
            }
            sticky.move_on();
        }
        if witnesses == 2 {
            history.note(Kind::EffectSeen { effect: effect(step, group) });
        }
    }
    // A topic has room for 256 queue groups. Consumer groups cost little, and stay.
    for partition in (0..PARTITIONS).map(Some) {
        loop {
            let request = v1::DeleteQueueRequest { topic: OPERATED.name.to_owned(), group: group.clone(), partition };
            let result = if_it_exists(sticky.connection().await.call(methods::DELETE_QUEUE, request).await);
            if sticky.check(result).await.is_some() {
                break;
            }
        }
    }
}

async fn request(grpc: &mut Grpc, step: Step, group: &str, job: Option<&Job>) -> Result<(), Failure> {
    let (topic, group, reason) = (OPERATED.name.to_owned(), group.to_owned(), REASON.to_owned());
    match step {
        Step::Commit | Step::Seek | Step::DeleteOffset | Step::DeleteGroup => change_offsets(grpc, step, group).await,
        Step::CreateQueue | Step::Configure => {
            let lease_ms = (step == Step::Configure).then_some(LEASE_MS);
            let settings = Some(v1::QueueSettings { lease_ms, ..Default::default() });
            let request = v1::SetQueueRequest { topic, group, settings, ..Default::default() };
            grpc.call(methods::SET_QUEUE, request).await.map(drop)
        }
        Step::Pause => {
            let request = v1::PauseQueueRequest { topic, group, reason, partition: None };
            grpc.call(methods::PAUSE_QUEUE, request).await.map(drop)
        }
        Step::Resume => {
            grpc.call(methods::RESUME_QUEUE, v1::ResumeQueueRequest { topic, group, partition: None }).await.map(drop)
        }
        Step::Reschedule => {
            let (partition, deliver_at_ms) = (RESCHEDULED, FAR_AWAY_MS);
            let request =
                v1::RescheduleRequest { topic, group, partition, offset: 0, deliver_at_ms, ..Default::default() };
            grpc.call(methods::RESCHEDULE, request).await.map(drop)
        }
        Step::Cancel => {
            let request = v1::CancelRequest { topic, group, partition: CANCELLED, offset: 0, ..Default::default() };
            grpc.call(methods::CANCEL, request).await.map(drop)
        }
        Step::Fail | Step::Reject => {
            let outcome = match step {
                Step::Fail => Reported::Fail(v1::Fail { reason, retry_after_ms: Some(0) }),
                _ => Reported::Reject(v1::Reject::default()),
            };
            let outcome =
                v1::Outcome { token: job.expect("the message was leased").token.clone(), kind: Some(outcome) };
            grpc.report(&topic, &group, vec![outcome]).await?.into_iter().try_for_each(|result| result.map(drop))
        }
        Step::Redrive | Step::DropDead => {
            let method = if step == Step::Redrive { methods::REDRIVE } else { methods::DROP_DEAD };
            grpc.call(method, v1::MoveDeadRequest { topic, group, ..Default::default() }).await.map(drop)
        }
        Step::DeleteQueue => {
            grpc.call(methods::DELETE_QUEUE, v1::DeleteQueueRequest { topic, group, partition: None }).await.map(drop)
        }
    }
}

/// Requests a step of a consumer group. Two partitions get the offset 1, and the later steps change the first.
async fn change_offsets(grpc: &mut Grpc, step: Step, group: String) -> Result<(), Failure> {
    let topic = || OPERATED.name.to_owned();
    let (refused, asked) = match step {
        Step::Commit => {
            let commit = |partition| v1::OffsetCommit { topic: topic(), partition, offset: 1, ..Default::default() };
            let request =
                v1::CommitOffsetsRequest { group, offsets: vec![commit(0), commit(1)], of_share_group: false };
            (grpc.call(methods::COMMIT_OFFSETS, request).await?.refused, 2)
        }
        Step::Seek => {
            let to = v1::seek_target::To::Position(v1::Position { at: Some(v1::position::At::Offset(0)) });
            let targets = vec![v1::SeekTarget { topic: topic(), partition: Some(0), to: Some(to) }];
            let request = v1::SeekGroupRequest { group, targets, ..Default::default() };
            return grpc.call(methods::SEEK_GROUP, request).await.map(drop);
        }
        Step::DeleteOffset => {
            let partitions = vec![v1::PartitionName { topic: topic(), partition: 0 }];
            (grpc.call(methods::DELETE_OFFSETS, v1::DeleteOffsetsRequest { group, partitions }).await?.refused, 1)
        }
        _ => return grpc.call(methods::DELETE_GROUP, v1::DeleteGroupRequest { group }).await.map(drop),
    };
    let is_whole = refused.len() == asked;
    let Some(first) = refused.into_iter().next() else { return Ok(()) };
    let failure = Failure::from(first.error.unwrap_or_default());
    Err(Failure { is_refusal: failure.is_refusal && is_whole, ..failure })
}

/// Returns whether a step has taken effect, in any partition, provided that the steps before it have.
async fn has_effect(grpc: &mut Grpc, step: Step, group: &str) -> Result<bool, Failure> {
    let (topic, group) = (OPERATED.name.to_owned(), group.to_owned());
    let partition = match step {
        Step::Commit | Step::Seek | Step::DeleteOffset | Step::DeleteGroup => {
            let found = if_it_exists(grpc.call(methods::DESCRIBE_GROUP, v1::DescribeGroupRequest { group }).await)?;
            let offsets = found.and_then(|found| found.group).map(|group| group.offsets).unwrap_or_default();
            let offset = |partition| offsets.iter().find(|it| it.partition == partition).and_then(|it| it.offset);
            return Ok(match step {
                Step::Commit => offset(0).or(offset(1)).is_some(),
                Step::Seek => offset(0) == Some(0),
                Step::DeleteOffset => offset(0).is_none(),
                _ => offset(1).is_none(),
            });
        }
        Step::CreateQueue | Step::Configure | Step::Pause | Step::Resume | Step::DeleteQueue => {
            return queue_shows(grpc, step, &group).await;
        }
        Step::Reschedule => RESCHEDULED,
        Step::Cancel => CANCELLED,
        Step::Fail | Step::Reject | Step::Redrive | Step::DropDead => WORKED,
    };
    let request = v1::DescribeMessageRequest { topic, group, partition, ..Default::default() };
    let status = grpc.call(methods::DESCRIBE_MESSAGE, request).await?.status.unwrap_or_default();
    Ok(match step {
        Step::Reschedule => status.state() == v1::MessageState::Delayed,
        Step::Fail => status.journal.iter().any(|attempt| attempt.reason == REASON),
        Step::Reject => status.state() == v1::MessageState::Dead,
        Step::Redrive => status.state() != v1::MessageState::Dead,
        _ => status.state() == v1::MessageState::Done,
    })
}

/// Returns whether any partition shows the effect of a step that concerns a whole queue group.
async fn queue_shows(grpc: &mut Grpc, step: Step, group: &str) -> Result<bool, Failure> {
    for partition in (0..PARTITIONS).map(Some) {
        let request = v1::DescribeQueueRequest { topic: OPERATED.name.to_owned(), group: group.to_owned(), partition };
        let shows = match (step, if_it_exists(grpc.call(methods::DESCRIBE_QUEUE, request).await)?) {
            (_, None) => step == Step::DeleteQueue,
            (Step::Configure, Some(queue)) => queue.settings.is_some_and(|it| it.lease_ms == Some(LEASE_MS)),
            (Step::Pause, Some(queue)) => queue.partitions.iter().any(|it| it.pause.is_some()),
            (Step::Resume, Some(queue)) => queue.partitions.iter().any(|it| it.pause.is_none()),
            (_, Some(_)) => step == Step::CreateQueue,
        };
        if shows {
            return Ok(true);
        }
    }
    Ok(false)
}

fn if_it_exists<T>(result: Result<T, Failure>) -> Result<Option<T>, Failure> {
    match result {
        Err(failure) if failure.code == Some(ErrorCode::UnknownGroup) => Ok(None),
        result => result.map(Some),
    }
}

/// Requests that the open transaction of a producer is aborted, while the producer waits. Returns whether that was
/// confirmed.
pub(super) async fn abort_transaction(history: &Recorder, sticky: &mut Sticky<Grpc>, id: &str, number: u64) -> bool {
    let Some(before) = describe_transaction(sticky, id).await.filter(|it| it.state == "Ongoing") else { return false };
    let effect = format!("transaction {number} of {id} is aborted");
    let grpc = sticky.connection().await;
    let op = history.invoke(Call::Change { effect: effect.clone() });
    let request = v1::AbortTransactionRequest { transactional_id: id.to_owned() };
    let result = grpc.call(methods::ABORT_TRANSACTION, request).await;
    record(history, op, result.as_ref().map(|_| Answer::Plain));
    let is_confirmed = sticky.check(result).await.is_some();
    let after = describe_transaction(sticky, id).await;
    let is_aborted = after.is_some_and(|it| it.began_at_ms == before.began_at_ms && it.state.ends_with("Abort"));
    // Later, its timeout may have aborted it.
    let age_ms = highwater_client::Timestamp::from(std::time::SystemTime::now()).as_ms() - before.began_at_ms;
    if is_aborted && age_ms.unsigned_abs() < before.timeout_ms {
        history.note(Kind::EffectSeen { effect });
    }
    is_confirmed
}

async fn describe_transaction(sticky: &mut Sticky<Grpc>, id: &str) -> Option<v1::Transaction> {
    let request = v1::DescribeTransactionRequest { transactional_id: id.to_owned() };
    let result = sticky.connection().await.call(methods::DESCRIBE_TRANSACTION, request).await;
    sticky.check(result).await?.transaction
}
