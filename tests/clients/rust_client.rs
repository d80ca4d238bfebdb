//! The Rust client against real nodes: typed jobs, requests, the sink, replay and wrong ports. The failure scenarios that
//! all clients share, such as SIGTERM, are in `client_scenarios`.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::time::{Duration, UNIX_EPOCH};

use futures_util::future::try_join_all;
use futures_util::{SinkExt, TryStreamExt};
use highwater_client::{
    AccessRule, Client, DeathCause, ErrorCode, JobError, Json, MessageOutcome, MessageState, NewTopic, Operation,
    OutOfRange, Outcome, PartitionId, QueueBackoff, QueueMessage, QueueSettings, QueueStart, ReadRecord, ReaderBuilder,
    Record, ResourceKind, Timestamp, TopicChange, service_handler, typed,
};
use highwater_tests::binary::highwater_binary;
use highwater_tests::cluster::Cluster;
use highwater_tests::wait::until;

const TIMEOUT: Duration = Duration::from_secs(60);
const SHORT: Duration = Duration::from_millis(300);

/// Starts a cluster with the topic `sums`, which has three partitions.
async fn start(nodes: u64) -> (Cluster, Client) {
    let mut cluster = Cluster::new(&highwater_binary(), nodes, &[]).await;
    cluster.start().await;
    let client = Client::connect(&cluster.addresses()).await.unwrap();
    let topic = NewTopic::new("sums").partitions(3).replicas(nodes.try_into().unwrap());
    until("the topic is created", async || client.admin().create_topic_if_missing(topic.clone()).await.is_ok()).await;
    (cluster, client)
}

async fn add(terms: Vec<u64>, message: QueueMessage) -> Result<MessageOutcome, String> {
    if terms.is_empty() {
        return Err(format!("no terms in attempt {}", message.attempt));
    }
    Ok(MessageOutcome::reply_json(&terms.iter().sum::<u64>()))
}

fn start_adder(client: &Client) {
    tokio::spawn(client.worker("sums", "adders").run(typed(Json, add)));
}

fn terms(terms: &[u64]) -> Record {
    Record::json(terms).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn results_and_replies_arrive_although_the_leader_is_killed() {
    let (mut cluster, client) = start(3).await;
    let jobs = client.jobs("sums", "adders");
    let job = jobs.submit(terms(&[1, 2]).partition(PartitionId::new(0))).await.unwrap();
    let found_again = jobs.job(0, job.id().offset.get());
    let waiting = tokio::spawn(async move { found_again.result(TIMEOUT).await });
    let early = job.result(SHORT).await.unwrap_err();
    assert!(early.is_retryable() && early.to_string().contains("sums/adders/0/0 has no result"), "{early}");

    let topic = client.admin().describe_topic("sums").await.unwrap().topic;
    cluster.kill(topic.partitions.first().unwrap().leader.unwrap().get());
    start_adder(&client);
    assert_eq!(waiting.await.unwrap().unwrap().json(), Ok(3));
    assert_eq!(job.result(TIMEOUT).await.unwrap().json(), Ok(3));

    let requests = (0..30).map(|number| jobs.request(terms(&[number, 100]).key(number.to_string()), TIMEOUT));
    for (reply, expected) in try_join_all(requests).await.unwrap().iter().zip(100..) {
        assert_eq!(reply.json::<u64>(), Ok(expected));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_job_without_a_result_says_why() {
    let (_cluster, client) = start(1).await;
    let missing = client.jobs("missing", "adders").submit(terms(&[1])).await.unwrap_err();
    assert!(matches!(&missing, JobError::Queue(error) if error.code() == Some(ErrorCode::UnknownTopic)), "{missing}");
    assert_eq!(missing.outcome(), Outcome::NotDone);

    let settings = QueueSettings::new().attempts_max(2).backoff(QueueBackoff::Fixed { pause: SHORT });
    client.admin().set_queue("sums", "adders", settings, QueueStart::Kept).await.unwrap();
    let jobs = client.jobs("sums", "adders");
    let purged = jobs.submit(terms(&[1])).await.unwrap();
    client.admin().purge_queue("sums", "adders", false).await.unwrap();
    let error = purged.result(TIMEOUT).await.unwrap_err();
    assert!(matches!(error, JobError::Ended { state: MessageState::Cancelled, .. }), "{error}");

    start_adder(&client);
    let error = jobs.request(terms(&[]), TIMEOUT).await.unwrap_err();
    assert!(error.to_string().ends_with("is a dead letter: no terms in attempt 2"), "{error}");
    let error = jobs.request(Record::new("{}"), TIMEOUT).await.unwrap_err();
    assert!(matches!(error, JobError::Dead { cause: Some(DeathCause::Rejected), .. }), "{error}");
    assert!(error.to_string().contains("cannot be decoded: invalid type: map, expected a sequence"), "{error}");

    let only_ack = tower::service_fn(|_: QueueMessage| async { Ok::<(), String>(()) });
    tokio::spawn(client.worker("sums", "silent").run(service_handler(only_ack)));
    let job = client.jobs("sums", "silent").submit(terms(&[1])).await.unwrap();
    assert_eq!(job.result(TIMEOUT).await.unwrap().value, None);
    let error = jobs.job(job.id().partition.get(), job.id().offset.get()).result(TIMEOUT).await.unwrap_err();
    assert!(matches!(error, JobError::Ended { state: MessageState::Skipped, .. }), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_job_of_a_deleted_topic_does_not_get_the_result_of_another() {
    let (_cluster, client) = start(3).await;
    let old = client.jobs("sums", "adders").submit(terms(&[1]).partition(PartitionId::new(0))).await.unwrap();
    client.admin().delete_topic("sums").await.unwrap();
    client.admin().create_topic(NewTopic::new("sums").partitions(1)).await.unwrap();
    start_adder(&client);
    let jobs = client.jobs("sums", "adders");
    let new = jobs.submit(terms(&[2])).await.unwrap();
    assert_eq!(new.id().to_string(), old.id().to_string());
    assert_eq!(new.result(TIMEOUT).await.unwrap().json(), Ok(2));

    let stored = old.id().topic_id.unwrap().to_string();
    for job in [old, jobs.job(0, 0).with_topic_id(stored.parse().ok())] {
        let error = job.result(TIMEOUT).await.unwrap_err();
        assert!(error.to_string().contains("was deleted"), "{error}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reader_skips_no_record_of_a_topic_that_was_created_again() {
    let (_cluster, client) = start(1).await;
    let write = async |value| {
        let record = Record::new(value).partition(PartitionId::new(0));
        client.producer().build().send_and_wait("sums", record).await.unwrap();
    };
    write("old").await;
    let open = |policy| client.reader().topic("sums").partition(0).from(0).on_out_of_range(policy).build();
    let mut strict = open(OutOfRange::Error).await.unwrap();
    let mut lenient = open(OutOfRange::Earliest).await.unwrap();
    for reader in [&mut strict, &mut lenient] {
        assert_eq!(reader.try_next().await.unwrap().unwrap().value.unwrap(), "old");
    }
    client.admin().delete_topic("sums").await.unwrap();
    client.admin().create_topic(NewTopic::new("sums").partitions(1)).await.unwrap();
    write("first").await;
    write("second").await;
    let error = strict.try_next().await.unwrap_err();
    assert_eq!(error.code(), Some(ErrorCode::UnknownTopic), "{error}");
    assert_eq!(lenient.try_next().await.unwrap().unwrap().value.unwrap(), "first");
}

#[tokio::test(flavor = "multi_thread")]
async fn no_worker_begins_a_request_that_has_timed_out() {
    let (_cluster, client) = start(1).await;
    let jobs = client.jobs("sums", "adders");
    let mut stored = None;
    // On a slow machine, a request can time out before it is stored.
    until("a stored request times out", async || {
        if let Err(JobError::TimedOut { job, .. }) = jobs.request(terms(&[1]), SHORT).await {
            stored = job;
        }
        stored.is_some()
    })
    .await;
    let id = stored.unwrap();
    let job = jobs.job(id.partition.get(), id.offset.get());
    let expiry = UNIX_EPOCH.elapsed().unwrap() + SHORT;
    until("the time to live is over", async || UNIX_EPOCH.elapsed().unwrap() > expiry).await;
    start_adder(&client);
    let error = job.result(TIMEOUT).await.unwrap_err();
    assert!(matches!(error, JobError::Dead { cause: Some(DeathCause::Expired), .. }), "{error}");
    assert_eq!(jobs.request(terms(&[3]), Duration::MAX).await.unwrap().json(), Ok(3));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_job_in_a_new_partition_waits_for_a_worker() {
    let (_cluster, client) = start(1).await;
    let jobs = client.jobs("sums", "adders");
    jobs.submit(terms(&[1])).await.unwrap();
    client.admin().alter_topic("sums", TopicChange::new().partitions(4)).await.unwrap();
    let job = jobs.submit(terms(&[4]).partition(PartitionId::new(3))).await.unwrap();
    let early = job.result(SHORT).await.unwrap_err();
    assert!(matches!(early, JobError::TimedOut { .. }), "{early}");
    start_adder(&client);
    assert_eq!(job.result(TIMEOUT).await.unwrap().json(), Ok(4));
}

#[tokio::test(flavor = "multi_thread")]
async fn more_jobs_can_be_awaited_than_a_connection_has_streams() {
    let (_cluster, client) = start(1).await;
    let jobs = client.jobs("sums", "adders");
    let submitted = try_join_all((0..600).map(|number| jobs.submit(terms(&[number])))).await.unwrap();
    let mut results = try_join_all(submitted.iter().map(|job| job.result(TIMEOUT)));
    assert!(tokio::time::timeout(SHORT, &mut results).await.is_err());
    start_adder(&client);
    let sums = results.await.unwrap().into_iter().map(|result| result.json::<u64>().unwrap());
    assert!(sums.eq(0..600));
}

async fn replay(reader: ReaderBuilder) -> Vec<ReadRecord> {
    let mut records: Vec<_> = reader.stop_at_end().build().await.unwrap().try_collect().await.unwrap();
    records.sort_by_key(|record| record.timestamp);
    records
}

fn numbers(records: &[ReadRecord]) -> Vec<u32> {
    records.iter().map(|record| record.json().unwrap()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_records_of_a_sink_are_replayed_from_a_number_a_record_and_a_time() {
    let (_cluster, client) = start(3).await;
    let first = UNIX_EPOCH + UNIX_EPOCH.elapsed().unwrap() - Duration::from_secs(60);
    let time_of = |number: u32| first + Duration::from_secs(number.into());
    let mut sink = client.producer().build().sink("sums");
    // Partition 2 stays empty.
    for number in 0..8 {
        let record = Record::json(&number).unwrap().partition(PartitionId::new(number % 2));
        sink.feed(record.timestamp(Timestamp::from(time_of(number)))).await.unwrap();
    }
    sink.close().await.unwrap();

    let sums = || client.reader().topic("sums");
    assert_eq!(numbers(&replay(sums().partition(1).from(2)).await), [5, 7]);
    let recent = replay(sums().from(time_of(4))).await;
    assert_eq!(numbers(&recent), [4, 5, 6, 7]);
    assert_eq!(numbers(&replay(client.reader().from_record(recent.first().unwrap())).await), [4, 6]);

    let error = sums().from(1).stop_at_end().build().await.unwrap_err().to_string();
    assert!(error.starts_with("sums-2: offset 1 cannot be read; the partition is empty"), "{error}");
    assert!(error.contains("select the partition"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wrong_port_is_named_by_its_protocol() {
    let data = tempfile::tempdir().unwrap();
    let node = highwater_tests::Node::start(highwater_binary().to_str().unwrap(), data.path());
    for protocol in ["Kafka", "AMQP", "Redis", "HTTP"] {
        let line = node.banner().iter().find_map(|line| line.trim().strip_prefix(protocol)).unwrap();
        let address = line.split_whitespace().next().unwrap();
        let error = Client::builder().server(address).connect_timeout(TIMEOUT).connect().await.unwrap_err().to_string();
        assert!(error.starts_with(&format!("{address} answers in the {protocol} protocol")), "{error}");
        Client::connect(&format!("{address},{}", node.address())).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_is_not_stored_if_its_sender_may_not_read_the_result() {
    let (cluster, anonymous) = start(1).await;
    let password = "test-password-1";
    anonymous.admin().create_user("admin", password).await.unwrap();
    let builder = || Client::builder().server(cluster.address(1).to_owned());
    let owner = builder().login("admin", password).connect().await.unwrap();
    owner.admin().create_user("shop", password).await.unwrap();
    let may_write = AccessRule::allow("shop", Operation::Write, ResourceKind::Topic, "sums");
    owner.admin().add_rules(vec![may_write]).await.unwrap();

    let shop = builder().login("shop", password).connect().await.unwrap();
    let jobs = shop.jobs("sums", "adders");
    let refused = jobs.request(Record::new("[1]"), TIMEOUT).await.unwrap_err();
    assert!(matches!(refused, JobError::Queue(_)), "{refused}");
    let job = jobs.submit(Record::new("[1]")).await.unwrap();
    assert_eq!(job.result(TIMEOUT).await.unwrap_err().outcome(), Outcome::Unknown);

    let may_read = AccessRule::allow("shop", Operation::Read, ResourceKind::Group, "adders");
    owner.admin().add_rules(vec![may_read]).await.unwrap();
    start_adder(&owner);
    assert_eq!(jobs.request(Record::new("[1,2]"), TIMEOUT).await.unwrap().value(), b"3");
}
