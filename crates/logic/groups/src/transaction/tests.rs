//! Tests of the decisions about a transactional id.

use highwater_types::{PartitionId, TopicId, wire};

use super::TransactionError::{Concurrent, Fenced, NotOpen};
use super::*;

#[derive(Default)]
struct Coordinator {
    status: Option<Status>,
    spare: i64,
}

impl Coordinator {
    /// Decides a command, with a spare producer id at hand. Command and status go through their encodings.
    fn run(&mut self, command: impl Fn(Option<ProducerId>) -> Command) -> Result<Producer, TransactionError> {
        self.spare += 1;
        for spare in [None, Some(ProducerId::new(self.spare))] {
            let command = wire::decode(1, &wire::encode(1, &command(spare))).unwrap();
            let id = TransactionalId::new("t").unwrap();
            let decision = decide(&id, self.status.as_ref(), &command, Timestamp::from_ms(0));
            self.status = decision.status.map(|status| wire::decode(1, &wire::encode(1, &status)).unwrap());
            if let Answer::Done(status) = decision.answer? {
                return Ok(status.producer);
            }
        }
        panic!("a spare id is enough");
    }

    fn init(&mut self, current: Option<Producer>) -> Result<Producer, TransactionError> {
        self.run(|spare| Command::Init { timeout_ms: 100, current, spare, creator: None })
    }

    fn join(&mut self, producer: Producer, may_add: bool) -> Result<Producer, TransactionError> {
        let at = TopicPartition { topic: TopicId::from_bytes([1; 16]), partition: PartitionId::new(0) };
        self.run(|_| Command::Join { producer, participants: vec![at], may_add })
    }

    fn end(&mut self, producer: Producer, is_commit: bool, raises_epoch: bool) -> Result<Producer, TransactionError> {
        self.run(|spare| Command::End(Ending { spare, ..Ending::new(producer, is_commit, raises_epoch) }))
    }

    fn mark(&mut self) {
        let transaction = self.status().transaction.clone();
        self.run(|_| Command::Marked(transaction.clone())).unwrap();
    }

    fn status(&self) -> &Status {
        self.status.as_ref().unwrap()
    }
}

fn with_open_transaction() -> (Coordinator, Producer) {
    let mut coordinator = Coordinator::default();
    let producer = coordinator.init(None).unwrap();
    assert_eq!(coordinator.join(producer, false), Err(NotOpen));
    coordinator.join(producer, true).unwrap();
    (coordinator, producer)
}

#[test]
fn a_delayed_end_does_not_end_the_next_transaction() {
    let (mut coordinator, first) = with_open_transaction();
    let second = coordinator.end(first, true, true).unwrap();
    assert_eq!(coordinator.end(first, true, true), Ok(second), "a repeat gets the same answer");
    assert_eq!(coordinator.end(first, false, true), Err(Fenced));
    assert_eq!(coordinator.join(second, true), Err(Concurrent));
    coordinator.mark();
    coordinator.join(second, true).unwrap();
    assert_eq!(coordinator.end(first, true, true), Err(Fenced));
    assert_eq!(coordinator.status().phase, Phase::Open);
}

#[test]
fn in_version_1_an_outcome_can_be_repeated_and_not_changed() {
    let (mut coordinator, producer) = with_open_transaction();
    assert_eq!(coordinator.end(producer, false, false), Ok(producer));
    assert_eq!(coordinator.join(producer, false), Err(NotOpen));
    coordinator.mark();
    assert_eq!(coordinator.end(producer, false, false), Ok(producer));
    assert_eq!(coordinator.end(producer, true, false), Err(NotOpen));
}

#[test]
fn a_new_instance_aborts_and_fences_the_old_one_for_good() {
    let (mut coordinator, old) = with_open_transaction();
    assert_eq!(coordinator.init(None), Err(Concurrent));
    assert_eq!(coordinator.status().phase, Phase::Ending { is_commit: false });
    assert_eq!(coordinator.end(old, true, false), Err(Fenced));
    coordinator.mark();
    assert!(coordinator.init(None).unwrap() > old);
    assert_eq!(coordinator.init(Some(old)), Err(Fenced));
}

#[test]
fn a_producer_whose_transaction_expired_cannot_commit_and_may_go_on_with_a_new_epoch() {
    let (mut coordinator, producer) = with_open_transaction();
    assert_eq!([100, 101].map(|ms| coordinator.status().is_expired(Timestamp::from_ms(ms))), [false, true]);
    coordinator.run(|_| Command::Abort).unwrap();
    coordinator.mark();
    assert_eq!(coordinator.end(producer, true, true), Err(Fenced));
    let renewed = coordinator.init(Some(producer)).unwrap();
    assert_eq!(coordinator.init(Some(producer)), Ok(renewed));
    assert_eq!(coordinator.join(producer, true), Err(Fenced));
    coordinator.join(renewed, true).unwrap();
}

#[test]
fn a_producer_outlives_its_epochs_and_markers_name_the_instance_that_wrote() {
    let (mut coordinator, mut producer) = with_open_transaction();
    for _ in 0..33_000 {
        let next = coordinator.end(producer, true, true).unwrap();
        assert!(next > producer && coordinator.status().transaction.producer == producer);
        coordinator.mark();
        producer = coordinator.join(next, true).unwrap();
    }
}
