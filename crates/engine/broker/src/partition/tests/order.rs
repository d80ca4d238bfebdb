//! Tests idempotent producers with several batches on the wire, the first of which is refused or undecided: each batch
//! is stored once and in order, whichever node leads.

use super::cluster::{TIMEOUT, Three, sequences};
use super::*;
use crate::test_rig::hand_over;

impl Running {
    /// Sends a batch under the rules for Kafka clients.
    async fn send_from_kafka(&self, bytes: Bytes) -> AppendTicket {
        let permit = self.budget.acquire(bytes.len()).await.unwrap();
        let valid = ValidBatch::check(bytes, usize::MAX).unwrap();
        self.handle
            .append_from(
                Conditions { first_sequence: FirstSequence::Any, ..Conditions::default() },
                valid,
                Acks::Quorum,
                Some(permit),
            )
            .await
            .unwrap()
    }

    async fn append_from_kafka(&self, bytes: Bytes) -> Result<AppendAck, AppendError> {
        self.send_from_kafka(bytes).await.await
    }
}

/// Sends batches of one record as a client does that gets an answer to each: all at once, then again from the first one
/// that was not stored. Sequence errors make such clients restart their sequence numbers, so none may occur.
async fn insist(three: &Three, id: i64, numbers: std::ops::Range<i32>) {
    let mut next = numbers.start;
    while next < numbers.end {
        let leader = three.leader(&[]).await;
        let mut sent = Vec::new();
        for n in next..numbers.end {
            sent.push(leader.run.send_from_kafka(stamped(id, 0, n, 1)).await);
        }
        let mut is_stored = true;
        for ticket in sent {
            match tokio::time::timeout(TIMEOUT, ticket).await.expect("in bounded time") {
                Ok(_) if is_stored => next += 1,
                Ok(ack) => panic!("{ack:?} was stored before an earlier batch"),
                Err(error) => {
                    assert!(!matches!(error, AppendError::Sequence(_)), "clients restart their sequences: {error}");
                    is_stored = false;
                }
            }
        }
        if !is_stored {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }
}

#[tokio::test]
async fn a_batch_that_names_its_offset_is_stored_there_or_not_at_all() {
    let (running, mut tickets) = (Running::new().await, Vec::new());
    for (id, at) in (0..).zip([0, 2, 2, 5, 4]) {
        let batch = ValidBatch::check(stamped(id, 0, 0, 2), usize::MAX).unwrap();
        let conditions = Conditions { at: Offset::new(at), ..Conditions::default() };
        tickets.push(running.handle.append_from(conditions, batch, Acks::Quorum, None).await.unwrap());
    }
    let mut stored = Vec::new();
    for ticket in tickets {
        stored.push(ticket.await.ok().map(|ack| base(&ack)));
    }
    assert_eq!(stored, [Some(0), Some(2), None, None, Some(4)]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_follows_an_undecided_batch_shares_its_outcome() {
    let three = Three::start().await;
    let leader = three.leader(&[]).await;
    leader.run.append_from_kafka(stamped(5, 0, 0, 1)).await.unwrap();
    three.cut_all();
    let undecided = leader.run.send_from_kafka(stamped(5, 0, 1, 1)).await;
    let error = tokio::time::timeout(TIMEOUT, undecided).await.expect("in bounded time").unwrap_err();
    assert_eq!(error, AppendError::OutcomeUnknown);
    let behind = leader.run.append_from_kafka(stamped(5, 0, 2, 1)).await.unwrap_err();
    assert!(behind.is_retryable() && !matches!(behind, AppendError::Sequence(_)), "{behind}");
    three.heal();
    // Later batches that were still on the wire reach the current leader, which may or may not have the first one.
    let now = three.leader(&[]).await;
    let late = now.run.append_from_kafka(stamped(5, 0, 3, 1)).await.unwrap_err();
    assert!(late.is_retryable() && !matches!(late, AppendError::Sequence(_)), "{late}");
    insist(&three, 5, 1..6).await;
    three.until_committed(6).await;
    for member in &three.members {
        assert_eq!(sequences(member).await, (0..6).collect::<Vec<_>>(), "once each and in order, on {}", member.node);
    }
    three.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_first_of_five_is_refused_by_a_leader_that_was() {
    let three = Three::start().await;
    let old = three.leader(&[]).await;
    let to = three.members.iter().find(|member| member.node != old.node).unwrap();
    hand_over(old.run.handle.replica(), to.node).await;
    let new = three.leader(&[old.node]).await;
    // Two producers are unknown to the log: one is new, the records of the other one were deleted with its topic.
    for (id, first) in [(5, 0), (6, 70)] {
        let refused = old.run.append_from_kafka(stamped(id, 0, first, 1)).await.unwrap_err();
        assert!(refused.is_retryable(), "{refused}");
        // The client learned about the new leader before it got that answer.
        let mut behind = Vec::new();
        for n in first + 1..first + 5 {
            behind.push(new.run.send_from_kafka(stamped(id, 0, n, 1)).await);
        }
        for ticket in behind {
            let refused = ticket.await.unwrap_err();
            assert!(refused.is_retryable() && !matches!(refused, AppendError::Sequence(_)), "{refused}");
        }
        insist(&three, id, first..first + 5).await;
    }
    three.until_committed(10).await;
    for member in &three.members {
        assert_eq!(sequences(member).await, [0, 1, 2, 3, 4, 70, 71, 72, 73, 74], "on {}", member.node);
    }
    three.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_refused_start_is_not_overtaken() {
    for (id, first) in [(5, 0), (6, 70)] {
        let run = Running::new().await;
        run.append(batch(1, 20, None)).await.unwrap();
        let stamp = ProducerStamp {
            id: ProducerId::new(id),
            epoch: ProducerEpoch::new(0),
            first_sequence: Sequence::new(first),
        };
        let large = batch(1, 4 << 20, Some(stamp));
        // Room for the small batches, beside everything that the partition's queues may have reserved by now.
        run.handle.reader.log.reserve(512 << 10).unwrap();
        run.rig.disk.set_capacity(Some(0));
        assert_eq!(run.append_from_kafka(large.clone()).await.unwrap_err().code(), ErrorCode::DiskFull);
        // These batches fit into the remaining space, but must not be stored before the first one.
        for n in first + 1..first + 5 {
            let next = run.append_from_kafka(stamped(id, 0, n, 1)).await.unwrap_err();
            assert_eq!(next, AppendError::OutOfTurn);
        }
        run.rig.disk.set_capacity(None);
        assert_eq!(run.append_from_kafka(stamped(id, 0, first + 2, 1)).await.unwrap_err(), AppendError::OutOfTurn);
        assert_eq!(base(&run.append_from_kafka(large).await.unwrap()), 1);
        for n in first + 1..first + 5 {
            let ack = run.append_from_kafka(stamped(id, 0, n, 1)).await.unwrap();
            assert_eq!(base(&ack), 1 + u64::try_from(n - first).unwrap());
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn who_may_begin_where_depends_on_the_protocol() {
    let run = Running::new().await;
    assert_eq!(run.append(stamped(5, 0, 9, 1)).await.unwrap_err().code(), ErrorCode::UnknownProducer);
    // Just after the partition's creation an earlier batch may still be on the wire; a batch that comes again has none
    // before it.
    let mut acks = Vec::new();
    while acks.is_empty() {
        acks.extend(run.append_from_kafka(stamped(6, 0, 9, 1)).await);
    }
    assert_eq!(base(&acks[0]), 0);
    assert_eq!(base(&run.append_from_kafka(stamped(6, 0, 10, 1)).await.unwrap()), 1);
    // A gap after known records is still refused.
    let gap = run.append_from_kafka(stamped(6, 0, 12, 1)).await.unwrap_err();
    assert_eq!(gap.code(), ErrorCode::OutOfOrderSequence);
    let again = run.append_from_kafka(stamped(6, 0, 9, 1)).await.unwrap();
    assert!(again.duplicate && base(&again) == 0);
    let run = run.restart().await;
    assert_eq!(base(&run.append_from_kafka(stamped(6, 0, 11, 1)).await.unwrap()), 2, "still known after a restart");
}
