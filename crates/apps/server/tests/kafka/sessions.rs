//! Fetch sessions (KIP-227): requests and answers name only what has changed, and no change is missed.

use highwater_client::{AccessRule, Operation, ResourceKind};
use kafka_protocol::messages::fetch_request::ForgottenTopic;
use kafka_protocol::messages::{DeleteTopicsRequest, FetchRequest, FetchResponse, TopicName};
use uuid::Uuid;

use super::harness::{Client, Fixture, until_some, with_client};
use super::permissions::log_in;
use super::requests::{fetch_request, name};
use super::transactions::Producer;
use super::{deletions, quotas};
use crate::batches::batch;
use crate::users::{self, TOPIC};

/// Longer than the client's timeout, so a fetch that is not woken fails its test.
const LONG_WAIT_MS: i32 = 60_000;

/// A partition in an answer: its number, error code and high watermark, and whether it has records.
type Told = (i32, i16, i64, bool);

/// A connection with a session.
struct Reader {
    client: Client,
    version: i16,
    id: i32,
    epoch: i32,
}

impl Reader {
    fn new(client: Client) -> Self {
        Self { client, version: 12, id: 0, epoch: 0 }
    }

    fn send(&mut self, request: FetchRequest) {
        self.client.send(self.version, 1, &request.with_session_id(self.id).with_session_epoch(self.epoch));
    }

    fn receive(&mut self) -> FetchResponse {
        let answer = self.client.receive::<FetchRequest>(self.version, 1);
        assert_eq!(answer.error_code, 0);
        assert!(answer.session_id > 0 && [0, answer.session_id].contains(&self.id), "{answer:?}");
        (self.id, self.epoch) = (answer.session_id, self.epoch + 1);
        answer
    }

    fn call(&mut self, request: FetchRequest) -> FetchResponse {
        self.send(request);
        self.receive()
    }

    /// Adds or moves partitions, and returns the answer without a wait.
    fn fetch(&mut self, partitions: &[(i32, i64)]) -> Vec<Told> {
        told(&self.call(at(partitions)))
    }
}

fn at(partitions: &[(i32, i64)]) -> FetchRequest {
    let mut request = fetch_request(TOPIC, 0, 1 << 20, partitions);
    request.topics.retain(|topic| !topic.partitions.is_empty());
    request
}

fn waiting() -> FetchRequest {
    at(&[]).with_max_wait_ms(LONG_WAIT_MS)
}

fn forgetting(partitions: &[i32]) -> FetchRequest {
    let topic = ForgottenTopic::default().with_topic(name(TOPIC)).with_partitions(partitions.to_vec());
    at(&[]).with_forgotten_topics_data(vec![topic])
}

fn by_id(mut request: FetchRequest, id: Uuid) -> FetchRequest {
    (request.topics[0].topic, request.topics[0].topic_id) = (TopicName::default(), id);
    request
}

fn told(answer: &FetchResponse) -> Vec<Told> {
    let partitions = answer.responses.iter().flat_map(|topic| &topic.partitions);
    partitions
        .map(|one| (one.partition_index, one.error_code, one.high_watermark, !one.records.as_ref().unwrap().is_empty()))
        .collect()
}

fn write(client: &mut Client, partition: i32) {
    assert_eq!(client.produce(TOPIC, partition, batch(&[b"record"])).0, 0);
}

#[test]
fn ids_and_epochs_open_continue_and_close_a_session() {
    with_client(|mut client| {
        client.create(TOPIC, 1);
        let mut other = client.another();
        let ask = |client: &mut Client, version, id, epoch, request: FetchRequest| {
            let answer = client.call(version, &request.with_session_id(id).with_session_epoch(epoch));
            (answer.error_code, answer.session_id, answer.responses.len())
        };
        let client = &mut client;
        assert_eq!(ask(client, 7, 0, -1, at(&[(0, 0)])), (0, 0, 1), "no session is wanted");
        assert_eq!(ask(client, 7, 0, 1, at(&[])), (70, 0, 0));
        assert_eq!(ask(client, 7, 0, 0, at(&[(0, 0)])), (0, 1, 1));
        assert_eq!(ask(client, 7, 1, 1, at(&[])), (0, 1, 0));
        assert_eq!(ask(client, 7, 1, 1, at(&[])), (71, 0, 0));
        assert_eq!(ask(client, 7, 9, 2, at(&[])), (70, 0, 0));
        assert_eq!(ask(client, 13, 1, 2, at(&[])), (106, 0, 0));
        assert_eq!(ask(&mut other, 7, 1, 2, at(&[])), (70, 0, 0), "another connection cannot use it");
        assert_eq!(ask(&mut other, 7, 1, -1, at(&[])), (0, 0, 0), "or close it");
        assert_eq!(ask(client, 12, 1, 2, at(&[])), (0, 1, 0));

        assert_eq!(ask(client, 12, 1, 0, at(&[(0, 0)])), (0, 2, 1), "a new session replaces it");
        assert_eq!(ask(client, 12, 1, 3, at(&[])), (70, 0, 0));
        assert_eq!(ask(client, 12, 2, -1, at(&[(0, 0)])), (0, 0, 1));
        assert_eq!(ask(client, 12, 2, 1, at(&[])), (70, 0, 0));

        assert_eq!(ask(client, 12, 0, 0, at(&[(0, 0)])), (0, 3, 1));
        assert_eq!(ask(client, 12, 3, 1, forgetting(&[0])), (0, 0, 0), "it ends with its last partition");
        assert_eq!(ask(client, 12, 3, 2, at(&[])), (70, 0, 0));
        let long_name = fetch_request(&"x".repeat(1_000), 0, 1 << 20, &[(0, 0)]);
        assert_eq!(ask(client, 12, 0, 0, long_name), (0, 0, 1), "it is answered, and not kept");
    });
}

#[test]
fn an_answer_has_only_the_partitions_with_news() {
    with_client(|mut client| {
        client.create(TOPIC, 4);
        let mut reader = Reader::new(client.another());
        assert_eq!(reader.fetch(&[(0, 0), (1, 0), (2, 0)]), [(0, 0, 0, false), (1, 0, 0, false), (2, 0, 0, false)]);
        assert_eq!(reader.fetch(&[]), []);
        for end in 1..=3 {
            write(&mut client, 1);
            assert_eq!(reader.fetch(&[]), [(1, 0, end, true)], "what is acknowledged can be read at once");
            assert_eq!(reader.fetch(&[]), [(1, 0, end, true)], "the client has not moved");
            assert_eq!(reader.fetch(&[(1, end)]), []);
        }
        reader.send(waiting());
        write(&mut client, 2);
        assert_eq!(told(&reader.receive()), [(2, 0, 1, true)]);

        assert_eq!(told(&reader.call(forgetting(&[0, 2, 9]))), []);
        write(&mut client, 0);
        assert_eq!(reader.fetch(&[(3, 0)]), [(3, 0, 0, false)]);
        assert_eq!(reader.fetch(&[(0, 0), (1, 2)]), [(0, 0, 1, true), (1, 0, 3, true)]);
        let errors = [(0, 1, -1, false), (1, 1, -1, false), (7, 3, -1, false)];
        assert_eq!(reader.fetch(&[(0, -1), (1, 99), (7, 0)]), errors);
        assert_eq!(told(&reader.call(waiting())), errors, "errors are repeated, without a wait");
        assert_eq!(reader.fetch(&[(0, 1), (1, 3)]), [(0, 0, 1, false), (1, 0, 3, false), (7, 3, -1, false)]);

        reader.call(forgetting(&[7]));
        assert_eq!(deletions::delete(&mut client, 2, TOPIC, 1, 2), (0, 2));
        let answer = until_some("the new start is reported", || reader.call(at(&[])).responses.pop());
        assert_eq!((answer.partitions.len(), answer.partitions[0].log_start_offset), (1, 2));
    });
}

#[test]
fn a_waiting_fetch_adds_up_the_bytes_of_the_partitions_that_wake_it() {
    with_client(|mut client| {
        client.create(TOPIC, 3);
        let bytes = i32::try_from(batch(&[b"record"]).len()).unwrap();
        let request = at(&[(0, 0), (1, 0), (2, 0)]).with_max_wait_ms(LONG_WAIT_MS).with_min_bytes(4 * bytes);
        let (mut reader, mut without_session) = (Reader::new(client.another()), client.another());
        without_session.send(12, 1, &request);
        reader.send(request);
        for partition in [0, 0, 0, 2] {
            write(&mut client, partition);
        }
        let due = [(0, 0, 3, true), (1, 0, 0, false), (2, 0, 1, true)];
        assert_eq!(told(&reader.receive()), due);
        assert_eq!(told(&without_session.receive::<FetchRequest>(12, 1)), due);
    });
}

#[test]
fn partitions_take_turns_in_small_answers_and_a_quota_counts_them() {
    with_client(|mut client| {
        client.create(TOPIC, 3);
        let mut reader = Reader::new(client.another());
        reader.fetch(&[(0, 0), (1, 0), (2, 0)]);
        for partition in 0..3 {
            assert_eq!(client.produce(TOPIC, partition, batch(&[&[7; 50_000]])).0, 0);
        }
        let answers = (0..6).flat_map(|_| told(&reader.call(at(&[]).with_max_bytes(100))));
        let served: Vec<i32> = answers.filter(|told| told.3).map(|told| told.0).collect();
        assert_eq!(served, [0, 1, 2, 0, 1, 2]);

        assert_eq!(quotas::limit(&mut client, "consumer_byte_rate", "", false), 0);
        let answer = reader.call(at(&[]));
        assert_eq!(told(&answer), [(0, 0, 1, true)]);
        assert!(answer.throttle_time_ms > 5_000, "{}", answer.throttle_time_ms);
    });
}

/// librdkafka has no sessions, and begins each request with the next partition.
#[test]
fn partitions_take_turns_also_if_the_client_rotates_them() {
    with_client(|mut client| {
        client.create(TOPIC, 4);
        (0..4).for_each(|partition| write(&mut client, partition));
        for step in 0..4 {
            let mut served = [0; 4];
            for round in 0..40 {
                let rotated = [0, 1, 2, 3].map(|place| ((place + round * step) % 4, 0));
                let answer = told(&client.call(12, &at(&rotated).with_max_bytes(1)));
                answer.iter().filter(|told| told.3).for_each(|told| served[usize::try_from(told.0).unwrap()] += 1);
            }
            assert!(served.iter().all(|count| (5..=15).contains(count)), "a step of {step}: {served:?}");
        }
    });
}

#[test]
fn a_full_answer_reads_no_more_batches_and_still_reports_errors() {
    with_client(|mut client| {
        client.create(TOPIC, 4);
        let mut reader = Reader::new(client.another());
        reader.fetch(&[(0, 0), (1, 0), (2, 0)]);
        for (partition, bytes) in [(0, 300_000), (1, 300_000), (2, 1)] {
            assert_eq!(client.produce(TOPIC, partition, batch(&[&vec![7; bytes]])).0, 0);
        }
        let mut fetch = |partitions| told(&reader.call(at(partitions).with_max_bytes(400_000)));
        assert_eq!(fetch(&[]), [(0, 0, 1, true), (1, 0, 1, false), (2, 0, 1, false)]);
        let next = fetch(&[(3, 9)]);
        assert_eq!(next[..2], [(1, 0, 1, true), (2, 0, 1, true)]);
        assert_eq!((next[2].0, next[2].1), (3, 1), "the offset is out of range");
    });
}

#[test]
fn the_end_of_a_transaction_wakes_a_reader_of_committed_records() {
    with_client(|mut client| {
        client.create(TOPIC, 1);
        let mut reader = Reader::new(client.another());
        let producer = Producer::start(&mut client, 60_000);
        reader.call(at(&[(0, 0)]).with_isolation_level(1));
        assert_eq!(producer.produce(&mut client, 12, 0), 0);
        let open = reader.call(at(&[]).with_isolation_level(1));
        assert_eq!((told(&open), open.responses[0].partitions[0].last_stable_offset), (vec![(0, 0, 1, false)], 0));
        assert_eq!(told(&reader.call(at(&[]).with_isolation_level(1))), []);
        assert_eq!(reader.fetch(&[]), [(0, 0, 1, true)], "each request has its own isolation level");

        reader.send(waiting().with_isolation_level(1));
        assert_eq!(producer.end(&mut client, 5, false), 0);
        let ended = reader.receive();
        let read = &ended.responses[0].partitions[0];
        assert_eq!((told(&ended), read.last_stable_offset), (vec![(0, 0, 2, true)], 2));
        assert_eq!(read.aborted_transactions.as_ref().unwrap()[0].first_offset, 0);
    });
}

#[test]
fn a_deleted_topic_is_reported_and_only_its_name_leads_to_its_successor() {
    with_client(|mut client| {
        let id = client.create(TOPIC, 1);
        let (mut named, mut with_id) = (Reader::new(client.another()), Reader::new(client.another()));
        with_id.version = 16;
        assert_eq!(named.fetch(&[(0, 0)]), [(0, 0, 0, false)]);
        assert_eq!(told(&with_id.call(by_id(at(&[(0, 0)]), id))), [(0, 0, 0, false)]);
        with_id.send(waiting());
        let deletion = DeleteTopicsRequest::default().with_topic_names(vec![name(TOPIC)]);
        assert_eq!(client.call(5, &deletion).responses[0].error_code, 0);
        with_id.receive();
        assert_eq!(named.fetch(&[]), [(0, 3, -1, false)]);

        let new_id = client.create(TOPIC, 1);
        write(&mut client, 0);
        assert_eq!(named.fetch(&[]), [(0, 0, 1, true)]);
        assert_eq!(with_id.fetch(&[]), [(0, 100, -1, false)]);
        let old = ForgottenTopic::default().with_topic_id(id).with_partitions(vec![0]);
        let answer = with_id.call(by_id(at(&[(0, 0)]), new_id).with_forgotten_topics_data(vec![old]));
        assert_eq!((answer.responses[0].topic_id, told(&answer)), (new_id, vec![(0, 0, 1, true)]));
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_withdrawn_permission_takes_effect_in_waiting_and_in_idle_sessions() {
    let fixture = Fixture::new().await;
    let admin = users::create(fixture.server.address()).await;
    let begin = |mut writer: Client| {
        log_in(&mut writer, "admin");
        writer.create(TOPIC, 1);
        let mut readers = [(); 2].map(|()| Reader::new(writer.another()));
        for reader in &mut readers {
            log_in(&mut reader.client, "prefix");
            assert_eq!(reader.fetch(&[(0, 0)]), [(0, 0, 0, false)]);
        }
        log_in(&mut readers[1].client, "prefix");
        assert_eq!(readers[1].fetch(&[]), [], "the session outlives a renewed login");
        readers[0].send(waiting());
        (readers, writer)
    };
    let ([mut waits, mut idle], mut writer) = fixture.client(begin).await;
    let denial = AccessRule::allow("prefix", Operation::Read, ResourceKind::Topic, TOPIC).denied();
    admin.add_rules(vec![denial.clone()]).await.unwrap();
    let denied = move |_| {
        assert_eq!(told(&waits.receive()), [(0, 29, -1, false)]);
        write(&mut writer, 0);
        assert_eq!(idle.fetch(&[]), [(0, 29, -1, false)]);
        idle
    };
    let mut idle = fixture.client(denied).await;
    admin.remove_rules(vec![denial]).await.unwrap();
    fixture.client(move |_| assert_eq!(idle.fetch(&[]), [(0, 0, 1, true)])).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_session_reports_a_wrong_epoch_and_a_leader_that_has_moved() {
    let nodes = Fixture::three().await;
    let ids = nodes.each_ref().map(|node| node.server.node().identity().node);
    let places = nodes.each_ref().map(|node| (node.server.node().router().clone(), node.address()));
    let run = move |mut client: Client| {
        client.create_replicated(TOPIC, 1, 3);
        let (leader, mut reader) = until_some("a node leads", || {
            places.iter().find_map(|(router, address)| {
                let mut reader = Reader::new(Client::connect(*address));
                let leads = reader.fetch(&[(0, 0)]) == [(0, 0, 0, false)];
                let mut ahead = at(&[(0, 0)]);
                ahead.topics[0].partitions[0].current_leader_epoch = i32::MAX;
                // A new partition may still change its leader, which then answers with another code.
                let checks_epoch = told(&reader.call(ahead)) == [(0, 75, -1, false)];
                let recovers = reader.fetch(&[(0, 0)]) == [(0, 0, 0, false)];
                (leads && checks_epoch && recovers).then_some((router, reader))
            })
        });
        reader.send(waiting());
        // At the replica itself, so that no change of the metadata wakes the fetch.
        let (_, partition) = leader.open_partitions().remove(0);
        let other = ids.into_iter().find(|node| *node != leader.node()).unwrap();
        until_some("another node leads", || {
            let _refused = tokio::runtime::Handle::current().block_on(partition.replica().transfer_leader(other));
            (!partition.leadership().is_leader).then_some(())
        });
        // A fetch that was reading during the change ends without the error, and the next one has it.
        let first = told(&reader.receive());
        assert_eq!(if first.is_empty() { reader.fetch(&[]) } else { first }, [(0, 6, -1, false)]);
    };
    nodes[0].client(run).await;
}
