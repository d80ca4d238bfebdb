//! The worker against a server that the test plays: credit, outcomes, leases, shutdown and faults.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use crate::scripted::queue::{default_answer, message, refused, settled};
use crate::scripted::{Server, Work, eventually};
use highwater_client::{
    Client, ErrorCode, MessageOutcome, QueueMessage, WorkError, WorkerBuilder, WorkerHandle, WorkerStats,
};
use highwater_proto::v1;
use highwater_proto::v1::work_response::Kind as Response;
use tokio::sync::Semaphore;
use tokio::task::JoinHandle;

type Running = JoinHandle<Result<WorkerStats, WorkError>>;

async fn start() -> (Server, Client) {
    let server = Server::start(1).await;
    let client = server.client().request_timeout(Duration::from_secs(10)).connect().await.unwrap();
    (server, client)
}

fn text(message: &QueueMessage) -> String {
    String::from_utf8(message.value().to_vec()).unwrap()
}

/// Creates a worker whose handlers each wait for a permit before they finish.
async fn gated(server: &mut Server, builder: WorkerBuilder) -> (Work, Running, WorkerHandle, Arc<Semaphore>) {
    let gate = Arc::new(Semaphore::new(0));
    let worker = builder.build();
    let handle = worker.handle();
    let pass = Arc::clone(&gate);
    let running = tokio::spawn(worker.run(move |_| {
        let pass = Arc::clone(&pass);
        async move { pass.acquire_owned().await.map(|permit| permit.forget()) }
    }));
    (server.next_work().await, running, handle, gate)
}

#[tokio::test]
async fn the_result_of_a_handler_settles_its_message() {
    let (mut server, client) = start().await;
    let observed_count = Arc::new(AtomicUsize::new(0));
    let count = Arc::clone(&observed_count);
    let observed = client.worker("t", "g").on_settled(move |settled| {
        assert!(settled.result.is_ok() && settled.offset.get() < 6);
        count.fetch_add(1, Ordering::Relaxed);
    });
    let worker = observed.name("me").concurrency(8).build();
    let handle = worker.handle();
    let running = tokio::spawn(worker.run(|message| async move {
        match text(&message).as_str() {
            "0" => Ok(MessageOutcome::Ack),
            "1" => Ok(MessageOutcome::Release),
            "2" => Ok(MessageOutcome::fail_for("later", Duration::from_secs(7))),
            "3" => Ok(MessageOutcome::reject("never")),
            "4" => panic!("number {}", text(&message)),
            other => Err(format!("what is {other}?")),
        }
    }));
    let mut work = server.next_work().await;
    let open = &work.open;
    assert_eq!((open.topic.as_str(), open.group.as_str(), open.worker.as_str(), open.credit), ("t", "g", "me", 8));
    work.messages(0..6).await;
    let outcomes = work.settle(6).await;
    let expected = [
        "ack 0",
        "fail 2: later (7000)",
        "fail 4: the handler panicked: number 4",
        "fail 5: what is 5?",
        "reject 3: never",
        "release 1",
    ];
    assert_eq!(outcomes, expected);
    eventually("all results are reported", || observed_count.load(Ordering::Relaxed) == 6).await;
    let stats = handle.stats();
    assert_eq!((stats.received, stats.acked, stats.released, stats.dead, stats.panicked), (6, 1, 1, 1, 1));
    handle.stop();
    work.draining().await;
    drop(work);
    assert_eq!(running.await.unwrap().unwrap(), stats);
}

#[tokio::test]
async fn credit_equals_the_concurrency_and_is_renewed_when_handlers_end() {
    let (mut server, client) = start().await;
    let (mut work, _running, handle, gate) = gated(&mut server, client.worker("t", "g").concurrency(2)).await;
    assert_eq!((work.open.credit, work.open.worker.as_str()), (2, ""));
    work.messages(0..2).await;
    gate.add_permits(1);
    work.settle(1).await;
    work.credit_until(3).await;
    work.messages(2..3).await;
    gate.add_permits(2);
    work.settle(2).await;
    work.credit_until(5).await;
    eventually("all are counted", || handle.stats().acked == 3).await;
}

#[tokio::test]
async fn acks_gather_while_others_are_in_flight() {
    let (mut server, client) = start().await;
    let running = tokio::spawn(client.worker("t", "g").concurrency(2_000).run(|_| async {}));
    let mut work = server.next_work().await;
    work.messages(0..500).await;
    let mut batch_sizes = Vec::new();
    let mut waiting = Vec::new();
    while batch_sizes.iter().sum::<usize>() < 500 {
        let batch = work.batch().await;
        batch_sizes.push(batch.outcomes.len());
        waiting.push(batch);
        // The first batches are answered only when no more messages arrive without an answer.
        if waiting.len() == 4 {
            for batch in waiting.drain(..) {
                let results = batch.outcomes.iter().map(default_answer).collect();
                work.send(Response::Settled(v1::SettledBatch { request: batch.request, results })).await;
            }
        }
    }
    assert!(batch_sizes.len() < 250, "{batch_sizes:?}");
    running.abort();
}

#[tokio::test]
async fn a_lease_is_extended_while_the_handler_runs() {
    let (mut server, client) = start().await;
    let (mut work, running, _handle, gate) = gated(&mut server, client.worker("t", "g").concurrency(1)).await;
    work.send(Response::Messages(v1::WorkMessages { messages: vec![message(0, 8_000)] })).await;
    assert_eq!(work.settle(1).await, ["extend 0: 8000"]);
    gate.add_permits(1);
    assert_eq!(work.settle(1).await, ["ack 0"]);
    running.abort();
}

#[tokio::test]
async fn a_handler_is_cancelled_when_its_lease_runs_out() {
    let (mut server, client) = start().await;
    let builder = client.worker("t", "g").concurrency(1).extend_leases(false);
    let (mut work, running, handle, gate) = gated(&mut server, builder).await;
    work.send(Response::Messages(v1::WorkMessages { messages: vec![message(0, 20)] })).await;
    assert_eq!(work.outcomes(1, |_| refused(ErrorCode::LeaseLost)).await, ["fail 0: the lease has run out"]);
    eventually("only the test and the worker have the gate", || Arc::strong_count(&gate) == 2).await;
    assert_eq!(handle.stats().lost, 1);
    running.abort();
}

#[tokio::test]
async fn a_lease_runs_out_without_a_server_too() {
    let (mut server, client) = start().await;
    let (work, running, handle, gate) = gated(&mut server, client.worker("t", "g")).await;
    work.send(Response::Messages(v1::WorkMessages { messages: vec![message(0, 300)] })).await;
    eventually("the handler has begun", || handle.stats().received == 1).await;
    server.stop();
    drop(work);
    eventually("it is cancelled", || handle.stats().lost == 1 && Arc::strong_count(&gate) == 2).await;
    running.abort();
}

#[tokio::test]
async fn after_a_break_only_the_handlers_of_lost_leases_are_cancelled_even_while_stopping() {
    let (mut server, client) = start().await;
    let (mut work, running, handle, gate) = gated(&mut server, client.worker("t", "g")).await;
    work.messages(0..3).await;
    eventually("all handlers run", || handle.stats().received == 3).await;
    handle.stop();
    work.draining().await;
    drop(work);

    let mut work = server.next_work().await;
    let answer = |outcome: &v1::Outcome| match &outcome.token[..] {
        b"0" => refused(ErrorCode::LeaseLost),
        b"1" => refused(ErrorCode::MessageSettled),
        _ => default_answer(outcome),
    };
    assert_eq!(work.outcomes(3, answer).await, ["extend 0: 30000", "extend 1: 30000", "extend 2: 30000"]);
    eventually("one handler is left", || Arc::strong_count(&gate) == 3).await;
    gate.add_permits(3);
    assert_eq!(work.settle(1).await, ["ack 2"]);
    drop(work);
    let stats = running.await.unwrap().unwrap();
    assert_eq!((stats.acked, stats.lost), (1, 2));
}

#[tokio::test]
async fn a_lost_lease_is_counted_and_the_worker_continues() {
    let (mut server, client) = start().await;
    let worker = client.worker("t", "g").build();
    let handle = worker.handle();
    let running = tokio::spawn(worker.run(|_| async {}));
    let mut work = server.next_work().await;
    work.messages(0..1).await;
    work.outcomes(1, |_| refused(ErrorCode::LeaseLost)).await;
    eventually("it is counted", || handle.stats().lost == 1).await;
    work.messages(1..2).await;
    assert_eq!(work.outcomes(1, |_| refused(ErrorCode::LeaderUnavailable)).await, ["ack 1"]);
    assert_eq!(work.settle(1).await, ["ack 1"], "retried after a temporary error");
    eventually("it is counted", || handle.stats().acked == 1).await;
    running.abort();
}

#[tokio::test]
async fn a_stopped_worker_finishes_its_handlers_and_releases_new_messages() {
    let (mut server, client) = start().await;
    let (mut work, running, handle, gate) = gated(&mut server, client.worker("t", "g").concurrency(4)).await;
    work.messages(0..2).await;
    eventually("both handlers run", || handle.stats().received == 2).await;
    handle.stop();
    work.draining().await;
    work.messages(2..3).await;
    assert_eq!(work.settle(1).await, ["release 2"]);
    gate.add_permits(2);
    assert_eq!(work.settle(2).await, ["ack 0", "ack 1"]);
    drop(work);
    let stats = running.await.unwrap().unwrap();
    assert_eq!((stats.received, stats.acked, stats.released, stats.lost), (2, 2, 1, 0));
}

#[tokio::test]
async fn a_worker_that_is_stopped_while_its_stream_opens_waits_for_the_server() {
    let (mut server, client) = start().await;
    server.pause_answers(true);
    let (mut work, running, handle, _gate) = gated(&mut server, client.worker("t", "g")).await;
    handle.stop();
    tokio::task::yield_now().await;
    server.pause_answers(false);
    work.draining().await;
    assert!(!running.is_finished());
    drop(work);
    running.await.unwrap().unwrap();
}

#[tokio::test]
async fn handlers_are_aborted_after_the_drain_timeout_and_their_messages_released() {
    let (mut server, client) = start().await;
    let builder = client.worker("t", "g").drain_timeout(Duration::from_millis(50));
    let (mut work, running, handle, _gate) = gated(&mut server, builder).await;
    work.messages(0..2).await;
    eventually("both handlers run", || handle.stats().received == 2).await;
    handle.stop();
    assert_eq!(work.settle(2).await, ["release 0", "release 1"]);
    drop(work);
    let stats = running.await.unwrap().unwrap();
    assert_eq!((stats.acked, stats.released, stats.lost), (0, 2, 0));
}

#[tokio::test]
async fn outcomes_are_sent_again_after_the_stream_broke() {
    let (mut server, client) = start().await;
    let (mut work, running, handle, gate) = gated(&mut server, client.worker("t", "g").concurrency(3)).await;
    work.messages(0..2).await;
    gate.add_permits(1);
    let unanswered = work.batch().await;
    assert_eq!(unanswered.outcomes.len(), 1);
    drop(work);

    let mut work = server.next_work().await;
    assert_eq!((work.open.worker.as_str(), work.open.credit), ("w-7", 2), "one handler still runs");
    let done_before = |outcome: &v1::Outcome| match outcome.kind {
        Some(v1::outcome::Kind::Ack(_)) => settled(v1::SettledState::AlreadyDone),
        _ => default_answer(outcome),
    };
    let outcomes = work.outcomes(2, done_before).await;
    assert!(outcomes == ["ack 0", "extend 1: 30000"] || outcomes == ["ack 1", "extend 0: 30000"], "{outcomes:?}");
    gate.add_permits(1);
    work.outcomes(1, |_| refused(ErrorCode::LeaseLost)).await;
    eventually("both are counted", || handle.stats().lost == 1).await;
    let stats = handle.stats();
    assert_eq!((stats.acked, stats.reconnects), (1, 1));
    running.abort();
}

#[tokio::test]
async fn a_worker_reconnects_after_its_server_was_gone() {
    let (mut server, client) = start().await;
    let running = tokio::spawn(client.worker("t", "g").run(|_| async {}));
    let work = server.next_work().await;
    server.stop();
    drop(work);
    server.resume().await;
    let mut work = server.next_work().await;
    work.messages(0..1).await;
    assert_eq!(work.settle(1).await, ["ack 0"]);
    running.abort();
}

#[tokio::test]
async fn permanent_errors_end_the_worker() {
    let (mut server, client) = start().await;
    let failed = client.worker("nowhere", "g").run(|_| async {}).await.unwrap_err();
    assert_eq!((failed.code(), failed.is_retryable()), (Some(ErrorCode::UnknownTopic), false));
    assert!(failed.to_string().contains("nowhere") && failed.to_string().contains("no such topic"), "{failed}");
    let failed = client.worker("a/b", "g").run(|_| async {}).await.unwrap_err();
    assert!(matches!(failed, WorkError::InvalidTopicName { .. }), "{failed}");
    let failed = client.worker("t", "g").concurrency(0).run(|_| async {}).await.unwrap_err();
    assert!(matches!(failed, WorkError::Settings { .. }), "{failed}");

    let running = tokio::spawn(client.worker("t", "g").run(|_| async {}));
    server.next_work().await.refuse(ErrorCode::Overloaded).await;
    server.next_work().await.refuse(ErrorCode::UnknownGroup).await;
    assert_eq!(running.await.unwrap().unwrap_err().code(), Some(ErrorCode::UnknownGroup));

    server.stop();
    let given_up = client.worker("t", "g").retry_timeout(Some(Duration::from_millis(50))).run(|_| async {}).await;
    assert!(matches!(given_up, Err(WorkError::Unavailable { .. })), "{given_up:?}");
}

#[tokio::test]
async fn a_worker_ends_when_the_queue_is_empty_for_all_workers() {
    let (mut server, client) = start().await;
    server.set_queue([v1::QueuePartition { waiting: 1, resting: 1, ..Default::default() }]);
    let handled = Arc::new(AtomicUsize::new(0));
    let count = Arc::clone(&handled);
    let running = tokio::spawn(client.worker("t", "g").exit_when_empty(true).run(move |_| {
        count.fetch_add(1, Ordering::Relaxed);
        async {}
    }));
    let mut work = server.next_work().await;
    let described = || server.state.lock().unwrap().calls.len();
    eventually("it checks again while a message is in back-off", || described() >= 2).await;
    work.messages(0..1).await;
    work.settle(1).await;
    server.set_queue([v1::QueuePartition { waiting: 5, delayed: 5, dead: 2, ..Default::default() }]);
    work.draining().await;
    drop(work);
    running.await.unwrap().unwrap();
    assert_eq!(handled.load(Ordering::Relaxed), 1);

    server.set_queue([]);
    let running = tokio::spawn(client.worker("t", "g").exit_when_empty(true).run(|_| async {}));
    let _work = server.next_work().await;
    // The worker looks for its queue for half a minute, so the clock runs faster.
    while !running.is_finished() {
        tokio::time::pause();
        tokio::time::advance(Duration::from_millis(50)).await;
        tokio::time::resume();
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    let failed = running.await.unwrap().unwrap_err();
    assert_eq!((failed.code(), failed.is_retryable()), (Some(ErrorCode::UnknownGroup), false));
}

#[tokio::test]
async fn an_outcome_that_a_handler_names_without_returning_it_is_no_ack() {
    let (mut server, client) = start().await;
    let running = tokio::spawn(client.worker("t", "g").concurrency(8).build().run(|message| async move {
        let _forgotten = match text(&message).as_str() {
            "0" => message.reject("bad"),
            "1" => message.clone().fail("later"),
            "2" => message.release(),
            _ => message.settle(MessageOutcome::ack_and_publish("results", [])),
        };
        if text(&message) == "3" { Err("no ink") } else { Ok(()) }
    }));
    let mut work = server.next_work().await;
    work.messages(0..4).await;
    assert_eq!(work.settle(4).await, ["fail 1: later", "fail 3: no ink", "reject 0: bad", "release 2"]);
    running.abort();
}
