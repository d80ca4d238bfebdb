//! Assigned messages and erased records beside simple models, and the encodings of feature level 18.

use std::collections::{BTreeMap, BTreeSet};

use highwater_groups::queue::amendment::{Amended, Amendment, Amendments};
use highwater_groups::queue::assignment::{Count, Selection, Transfer};
use highwater_groups::queue::erased::Erasure;
use highwater_groups::queue::{
    Answer, Assignment, Backoff, Change, Command, LeaseTable, Mark, QueueConfig, QueueRecord, QueuesImage, WorkerId,
    record,
};
use highwater_types::{Holes, Offset, OffsetRange, RecordId};
use proptest::prelude::*;

use crate::format_checks::check_bytes;
use crate::queue_leader::{Leader, group, offset};

const MESSAGES: u64 = 12;

const fn id(number: u64) -> RecordId {
    RecordId { ms: 7, sequence: number }
}

fn name(number: u8) -> WorkerId {
    WorkerId::new(&format!("w{number}")).unwrap()
}

fn with_messages() -> Leader {
    let config = QueueConfig { retries_without_limit: true, backoff: Backoff::None, ..QueueConfig::default() };
    let mut leader = Leader::new(config, 1_700_000_000_000);
    leader.log_end = MESSAGES;
    leader
}

fn assign(leader: &mut Leader, assignment: Assignment) -> Vec<bool> {
    let Answer::Assignment(answer) = leader.ask(Command::Assignment(Box::new(assignment))) else { panic!() };
    answer.results
}

fn take(leader: &mut Leader, worker: u8) -> Option<u64> {
    let acquire = Command::Acquire { worker: name(worker), max: 1, terms: Default::default() };
    let Answer::Acquire(acquired) = leader.ask(acquire) else { panic!() };
    let (token, number) = acquired.leases.first().map(|lease| (lease.token, lease.offset.get()))?;
    assign(
        leader,
        Assignment::Assign { to: name(worker), messages: vec![(token, id(number))], last: Some(id(number)) },
    );
    Some(number)
}

#[test]
fn a_queue_with_assigned_messages_is_selective() {
    let mut leader = with_messages();
    assert!(!leader.with_leases(LeaseTable::report_usage).is_selective);
    take(&mut leader, 1).unwrap();
    assert!(leader.with_leases(LeaseTable::report_usage).is_selective);
}

fn claim(worker: u8, number: u64) -> Assignment {
    let to = Some(name(worker));
    let selection = Selection::Ids { ids: vec![id(number)] };
    let transfer =
        Transfer { to, selection, max: 1, idle_ms_min: 0, idle_ms: 0, count: Count::Raise, deliveries: None };
    Assignment::Transfer { transfer, forced: Vec::new(), erased: Default::default(), log_start: Offset::ZERO }
}

#[test]
fn a_cancelled_message_cannot_be_claimed() {
    let mut leader = with_messages();
    assert_eq!([take(&mut leader, 0), take(&mut leader, 0)], [Some(0), Some(1)]);
    assert_eq!(leader.ask(Command::Cancel { offset: offset(0), ends_lease: true }), Answer::Move(Ok(())));
    assert_eq!(leader.leases().assigned_span(), (1, Some((id(1), id(1)))));
}

#[test]
fn without_memory_known_assignees_may_still_claim_and_ack() {
    let mut leader = with_messages();
    leader.log_end = 100;
    let acquire = Command::Acquire { worker: name(0), max: 1, terms: Default::default() };
    for worker in 0..16 {
        assert!(!leader.leases().exceeds_allowance(&acquire));
        take(&mut leader, worker);
    }
    assert!(leader.leases().exceeds_allowance(&acquire));
    let is_refused = |it| leader.leases().exceeds_allowance(&Command::Assignment(Box::new(it)));
    assert!(is_refused(claim(16, 0)));
    assert!(is_refused(Assignment::Assign { to: name(16), messages: Vec::new(), last: None }));
    assert!(!is_refused(claim(1, 0)));
    assert!(!is_refused(Assignment::Ack { ids: vec![id(0)], inherited: Vec::new() }));
}

#[test]
fn a_claim_waits_for_the_commit_only_if_its_message_dies() {
    let mut leader = Leader::new(QueueConfig { attempts_max: 2, ..QueueConfig::default() }, 0);
    leader.log_end = MESSAGES;
    take(&mut leader, 1);
    for answers_at_once in [1, 0] {
        let (_, decision) = leader.decide(Command::Assignment(Box::new(claim(2, 0))));
        assert_eq!(leader.propose(decision).len(), answers_at_once);
    }
    assert_eq!(leader.commit().unwrap().len(), 1);
    assert_eq!(leader.queue().dead_count(), 1);
}

proptest! {
    #[test]
    fn a_message_stays_with_its_assignee_until_it_is_acked_or_the_leader_crashes(
        steps in prop::collection::vec((0..10_u8, 0..3_u8, 0..MESSAGES), 1..60),
    ) {
        let (mut leader, mut pending, mut acked) = (with_messages(), BTreeMap::new(), BTreeSet::new());
        for (step, worker, number) in steps {
            match step {
                0..=2 => {
                    let next = (0..MESSAGES).find(|it| !pending.contains_key(it) && !acked.contains(it));
                    prop_assert_eq!(take(&mut leader, worker), next);
                    pending.extend(next.map(|next| (next, (name(worker), 1))));
                }
                3 | 4 => {
                    let results = assign(&mut leader, Assignment::Ack { ids: vec![id(number)], inherited: Vec::new() });
                    prop_assert_eq!(results, [pending.remove(&number).is_some() && acked.insert(number)]);
                }
                5 | 6 => {
                    assign(&mut leader, claim(worker, number));
                    pending.entry(number).and_modify(|it| *it = (name(worker), it.1 + 1));
                }
                7 => {
                    let later = leader.now_ms + 86_400_000;
                    while leader.now_ms < later {
                        let decision = leader.tick(later);
                        leader.propose(decision);
                    }
                }
                8 => {
                    leader.ask(Command::HandOver);
                    leader.crash();
                }
                _ => {
                    leader.crash();
                    pending.clear();
                }
            }
            assign(&mut leader, Assignment::Ack { ids: Vec::new(), inherited: Vec::new() });
            let seen = leader.leases().assigned_in(RecordId::MIN..=RecordId::MAX, None, leader.context().now);
            let seen: BTreeMap<_, _> = seen.map(|it| (it.id.sequence, (it.assignee.unwrap(), it.deliveries))).collect();
            prop_assert_eq!(&seen, &pending);
        }
    }

    #[test]
    fn each_record_is_erased_once(steps in prop::collection::vec((0..4_u64, 0..30_u64, 0..4_u64), 1..20)) {
        let (mut image, mut kept) = (QueuesImage::default(), BTreeSet::from_iter(0..40_u64));
        let mut amendments = Amendments::new(&image);
        for (turn, (below, start, length)) in (0..).zip(steps) {
            let (below, range) = (below * turn / 3, OffsetRange::new(offset(start), offset(start + length)));
            let erasure = Erasure { below: offset(below), ranges: vec![range], ..Erasure::default() };
            let (record, answer) = amendments.decide(Amendment::Erase { erasure, log_start: Offset::ZERO, holes: Holes::default(), ranges_max: usize::MAX });
            let mut remove = |numbers: std::ops::Range<u64>| numbers.filter(|it| kept.remove(it)).count() as u64;
            prop_assert_eq!(answer, Amended::Erased { trimmed: remove(0..below), counts: vec![remove(start..start + length)] });
            image.replay(&record);
            prop_assert!((0..40).all(|it| image.erased().contains(offset(it)) != kept.contains(&it)));
        }
    }
}

#[test]
fn the_state_of_a_stream_has_the_bytes_of_feature_level_18() {
    const RECORDS: &str = include_str!("fixtures/v1/queue_streams.hex");
    const IMAGE: &str = include_str!("fixtures/v1/queue_streams_image.hex");
    let mut leader = with_messages();
    take(&mut leader, 1);
    leader.now_ms += 1_500;
    let ranges = vec![OffsetRange::new(offset(5), offset(7))];
    let changes = [
        Change::Marked { mark: Mark { id: id(2), offset: offset(3), messages_before: Some(3) }, rewinds: true },
        Change::Erased { erasure: Erasure { below: offset(1), ranges, last_id: id(9), deleted_id: id(6) } },
        Change::Noted { notes: vec![("a".into(), Some("1".into())), ("b".into(), None)] },
    ];
    let mut records = Vec::from(changes.map(|change| QueueRecord { group: group(), change }));
    records.extend(leader.decide(Command::HandOver).1.records);
    check_bytes(("queue_streams", RECORDS), records.clone(), &record::encode(&records), record::decode);
    let mut image = leader.image;
    records.iter().for_each(|record| image.replay(record));
    check_bytes(("queue_streams_image", IMAGE), image.clone(), &image.to_bytes(), QueuesImage::from_bytes);
}
