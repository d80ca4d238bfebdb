//! The producer against a server with faults: order, no duplicates, limits and timeouts.

use std::time::Duration;

use crate::scripted::records::{numbers, send_in_order, send_numbers};
use crate::scripted::{Log, ProduceFault, Server, TIMEOUT, eventually};
use highwater_client::{
    Acks, Compression, ErrorCode, Outcome, PartitionId, ProduceError, Record, SendError, Timestamp,
};

#[tokio::test]
async fn records_arrive_in_order_with_their_offsets_in_batches_that_grow_under_load() {
    let server = Server::start(1).await;
    let producer = server.connect().await.producer().build();
    send_in_order(&producer, 0..5_000).await;
    assert_eq!(server.values(0), numbers(0..5_000));
    let batches = server.batch_sizes(0);
    assert!(batches.len() < 1_000, "{} batches", batches.len());
}

#[tokio::test]
async fn the_longest_duration_is_a_valid_timeout() {
    let server = Server::start(1).await;
    let client = server.client().connect_timeout(Duration::MAX).request_timeout(Duration::MAX);
    let producer = client.connect().await.unwrap().producer().delivery_timeout(Duration::MAX).build();
    send_in_order(&producer, 0..3).await;
    assert_eq!(server.values(0), numbers(0..3));
}

#[tokio::test]
async fn each_record_is_stored_once_and_in_order_whatever_fails() {
    let server = Server::start(1).await;
    let client = server.client().request_timeout(Duration::from_millis(300)).connect().await.unwrap();
    let producer = client.producer().batch_bytes(2_000).build();
    let refuse = |code| ProduceFault::Refuse(code);
    server.fail_next([
        ProduceFault::CutAfter,
        ProduceFault::None,
        ProduceFault::CutBefore,
        refuse(ErrorCode::Overloaded),
        ProduceFault::None,
        refuse(ErrorCode::OutcomeUnknown),
        ProduceFault::None,
        ProduceFault::None,
        ProduceFault::WrongCorrelation,
        ProduceFault::None,
        refuse(ErrorCode::NotLeader),
        ProduceFault::Stall,
        ProduceFault::None,
        refuse(ErrorCode::DiskFull),
        ProduceFault::CutAfter,
        ProduceFault::CutAfter,
    ]);
    send_in_order(&producer, 0..2_000).await;
    assert_eq!(server.values(0), numbers(0..2_000));
    let state = server.state.lock().unwrap();
    assert!(state.produce_faults.is_empty(), "all faults happened");
    assert!(state.streams_opened > 5, "{} streams", state.streams_opened);
    assert!(state.in_flight_max <= 5, "{} batches in flight", state.in_flight_max);
}

#[tokio::test]
async fn a_server_that_comes_back_on_the_same_port_gets_the_rest() {
    let mut server = Server::start(1).await;
    let producer = server.connect().await.producer().build();
    let sender = {
        let producer = producer.clone();
        tokio::spawn(async move { send_in_order(&producer, 0..20_000).await })
    };
    eventually("some records are stored", || !server.batch_sizes(0).is_empty()).await;
    server.fail_next([ProduceFault::CutAfter]);
    server.stop();
    server.resume().await;
    sender.await.unwrap();
    assert_eq!(server.values(0), numbers(0..20_000));
}

#[tokio::test]
async fn a_refused_record_fails_and_later_ones_are_stored() {
    let server = Server::start(1).await;
    let producer = server.connect().await.producer().batch_bytes(100).build();
    server.fail_next([ProduceFault::None, ProduceFault::Refuse(ErrorCode::BatchTooLarge)]);
    let results = send_numbers(&producer, 0..100).await;
    let failed: Vec<_> = results.iter().filter_map(|result| result.as_ref().err()).collect();
    assert!(!failed.is_empty());
    for error in failed {
        assert_eq!((error.code(), error.outcome()), (Some(ErrorCode::BatchTooLarge), Outcome::NotDone), "{error}");
        assert!(!error.is_retryable());
    }
    let expected: Vec<String> =
        (0..100_u32).filter(|number| results[*number as usize].is_ok()).map(|number| number.to_string()).collect();
    assert_eq!(server.values(0), expected);
}

#[tokio::test]
async fn accepted_records_are_limited_by_the_memory() {
    let server = Server::start(1).await;
    let producer = server.connect().await.producer().memory_bytes(100_000).build();
    server.pause_answers(true);
    let mut deliveries = Vec::new();
    let value = vec![b'x'; 1_000];
    while let Ok(delivery) =
        tokio::time::timeout(Duration::from_millis(300), producer.send("t", Record::new(value.clone()))).await
    {
        deliveries.push(delivery.unwrap());
    }
    assert!((80..=100).contains(&deliveries.len()), "{} records of 1,000 bytes in 100,000", deliveries.len());
    server.pause_answers(false);
    for delivery in deliveries {
        delivery.await.unwrap();
    }
    producer.send_and_wait("t", Record::new(value)).await.unwrap();
    let too_large = producer.send("t", Record::new(vec![0; 100_000])).await.unwrap_err();
    assert!(matches!(too_large, SendError::LargerThanMemory { memory_bytes: 100_000, .. }), "{too_large}");
}

#[tokio::test]
async fn the_error_of_a_late_record_tells_whether_it_may_be_stored() {
    let mut server = Server::start(1).await;
    let client = server.connect().await;
    // The last record has to outlast the pauses between attempts to connect, which are 160 ms each by then.
    let producer = client.producer().delivery_timeout(Duration::from_millis(1_500)).build();
    producer.send_and_wait("t", Record::new("before")).await.unwrap();

    server.fail_next([ProduceFault::Stall]);
    let error = producer.send("t", Record::new("stalled")).await.unwrap().await.unwrap_err();
    assert!(matches!(error, ProduceError::TimedOut { .. }), "{error}");
    assert_eq!((error.outcome(), error.is_retryable()), (Outcome::Unknown, true));

    server.fail_next((0..100).map(|_| ProduceFault::Refuse(ErrorCode::Overloaded)));
    let error = producer.send("t", Record::new("refused")).await.unwrap().await.unwrap_err();
    // The time may also end while an attempt waits for its refusal.
    let is_in_flight = error.to_string().contains("no answer within");
    assert_eq!(error.outcome(), if is_in_flight { Outcome::Unknown } else { Outcome::NotDone }, "{error}");
    server.state.lock().unwrap().produce_faults.clear();
    producer.send_and_wait("t", Record::new("between")).await.unwrap();

    server.stop();
    server.fail_next([ProduceFault::CutBefore]);
    let _ = producer.send("t", Record::new("cut")).await.unwrap().await;
    let error = producer.send("t", Record::new("unreachable")).await.unwrap().await.unwrap_err();
    assert_eq!(error.outcome(), Outcome::NotDone, "{error}");
    assert!(error.to_string().contains("refused"), "{error}");

    server.state.lock().unwrap().produce_faults.clear();
    server.resume().await;
    producer.send_and_wait("t", Record::new("after")).await.unwrap();
    assert_eq!(server.values(0), ["before", "stalled", "between", "after"]);
}

#[tokio::test]
async fn records_linger_until_a_flush() {
    let server = Server::start(1).await;
    let producer = server.connect().await.producer().linger(Duration::from_secs(60)).build();
    for number in 0..10 {
        drop(producer.send("t", Record::new(number.to_string())).await.unwrap());
    }
    tokio::time::sleep(Duration::from_millis(100)).await;
    assert!(server.batch_sizes(0).is_empty());
    producer.flush().await.unwrap();
    assert_eq!(server.batch_sizes(0), [10]);

    let producer = server.connect().await.producer().linger(Duration::from_millis(50)).build();
    let delivery = producer.send("t", Record::new("alone")).await.unwrap();
    drop(producer.send("t", Record::new("not alone")).await.unwrap());
    delivery.await.unwrap();
    assert_eq!(server.batch_sizes(0), [10, 2]);
}

#[tokio::test]
async fn flush_returns_the_first_failure_once() {
    let server = Server::start(2).await;
    let producer = server.connect().await.producer().build();
    server.fail_next([ProduceFault::Refuse(ErrorCode::InvalidBatch)]);
    drop(producer.send("t", Record::new("bad")).await.unwrap());
    let error = producer.flush().await.unwrap_err();
    assert_eq!(error.code(), Some(ErrorCode::InvalidBatch));
    producer.flush().await.unwrap();
}

#[tokio::test]
async fn close_sends_accepted_records_and_accepts_no_more() {
    let server = Server::start(1).await;
    let producer = server.connect().await.producer().linger(Duration::from_secs(60)).build();
    drop(producer.send("t", Record::new("last")).await.unwrap());
    producer.close().await.unwrap();
    assert_eq!(server.values(0), ["last"]);
    assert!(matches!(producer.send("t", Record::new("late")).await, Err(SendError::Closed)));
    assert!(matches!(producer.send("other", Record::new("late")).await, Err(SendError::Closed)));
}

#[tokio::test]
async fn accepted_records_are_sent_after_the_producer_is_dropped() {
    let server = Server::start(1).await;
    let producer = server.connect().await.producer().linger(Duration::from_secs(60)).build();
    let delivery = producer.send("t", Record::new("left behind")).await.unwrap();
    drop(producer);
    delivery.await.unwrap();
    assert_eq!(server.values(0), ["left behind"]);
}

#[tokio::test]
async fn records_go_to_the_partition_that_the_java_client_chooses() {
    let server = Server::start(4).await;
    let producer = server.connect().await.producer().build();
    // murmur2("21") & 0x7fffffff = 1,173,551,340; murmur2("foobar") & 0x7fffffff = 1,357,151,166.
    let record = || Record::new("r");
    let chosen = PartitionId::new(3);
    for (record, expected) in [(record().key("21"), 0), (record().key("foobar"), 2), (record().partition(chosen), 3)] {
        assert_eq!(producer.send_and_wait("t", record).await.unwrap().partition, PartitionId::new(expected));
    }
    let error = producer.send("t", Record::new("d").partition(PartitionId::new(4))).await.unwrap_err();
    assert_eq!(error.to_string(), "topic t has partitions 0 to 3, not 4");
    for number in 0..400 {
        producer.send_and_wait("t", Record::new(number.to_string())).await.unwrap();
    }
    for partition in 0..4 {
        let count = server.values(partition).len();
        assert!((80..=120).contains(&count), "{count} records in partition {partition}");
    }
}

#[tokio::test]
async fn all_parts_of_a_record_arrive_with_every_codec() {
    let server = Server::start(1).await;
    for compression in Compression::ALL {
        let client = server.connect().await;
        let producer = client.producer().compression(compression).build();
        let record = Record::new("v").key("k").header("h", "1").header("h", "2").timestamp(Timestamp::from_ms(5));
        let placed = producer.send_and_wait("t", record).await.unwrap();
        assert_eq!(placed.timestamp, Timestamp::from_ms(5));
        let mut reader = client.reader().topic("t").from(placed.offset.unwrap()).build().await.unwrap();
        let read = reader.next_record().await.unwrap().unwrap();
        assert_eq!((read.key.as_deref(), read.value.as_deref()), (Some(&b"k"[..]), Some(&b"v"[..])));
        assert_eq!((read.timestamp, read.header("h")), (Timestamp::from_ms(5), Some(&b"1"[..])));
        assert_eq!(read.headers.len(), 2);
    }
}

#[tokio::test]
async fn acks_are_requested_and_without_them_there_is_no_offset() {
    let server = Server::start(1).await;
    let client = server.connect().await;
    let placed = client.producer().acks(Acks::None).build().send_and_wait("t", Record::new("a")).await.unwrap();
    assert_eq!(placed.offset, None);
    client.producer().acks(Acks::Leader).build().send_and_wait("t", Record::new("b")).await.unwrap();
    client.producer().build().send_and_wait("t", Record::new("c")).await.unwrap();
    let state = server.state.lock().unwrap();
    assert_eq!(
        state.acks_seen.iter().map(|acks| acks.as_str_name()).collect::<Vec<_>>(),
        ["ACKS_NONE", "ACKS_LEADER", "ACKS_QUORUM"]
    );
    assert!(state.logs[0].batches[0].0.producer.is_none(), "no idempotence without acks");
    assert!(state.logs[0].batches[2].0.producer.is_some());
}

#[tokio::test]
async fn a_record_for_an_unknown_topic_is_not_accepted() {
    let server = Server::start(1).await;
    let producer = server.connect().await.producer().build();
    let error = producer.send("nothing", Record::new("x")).await.unwrap_err();
    assert_eq!(error.to_string(), "topic nothing: there is no topic nothing (UNKNOWN_TOPIC)");
    let error = producer.send("no/name", Record::new("x")).await.unwrap_err();
    assert!(error.to_string().contains("can contain only"), "{error}");
}

#[tokio::test]
async fn new_partitions_are_found_on_demand_and_periodically() {
    let server = Server::start(1).await;
    // The periodic check is so rare that only the first record to the new partition can trigger the check.
    let rarely = server.client().topics_refresh(Duration::from_secs(3_600)).connect().await.unwrap();
    let producer = rarely.producer().build();
    let to = |partition| Record::new("r").partition(PartitionId::new(partition));
    producer.send_and_wait("t", to(0)).await.unwrap();
    let unknown = producer.send("t", to(1)).await.unwrap_err();
    assert!(matches!(unknown, SendError::UnknownPartition { count: 1, .. }), "{unknown}");
    server.state.lock().unwrap().logs.push(Log::default());
    producer.send_and_wait("t", to(1)).await.unwrap();

    // Records without a partition go there too, once the periodic check has found it.
    let often = server.client().topics_refresh(Duration::from_millis(40)).connect().await.unwrap();
    let producer = often.producer().build();
    producer.send_and_wait("t", Record::new("r")).await.unwrap();
    server.state.lock().unwrap().logs.push(Log::default());
    let until_found = async {
        while producer.send_and_wait("t", Record::new("r")).await.unwrap().partition != PartitionId::new(2) {}
    };
    tokio::time::timeout(TIMEOUT, until_found).await.expect("the new partition gets its share");
}
