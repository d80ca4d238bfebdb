//! Offsets without messages, between those that a worker has.

use highwater_groups::queue::{Answer, Command, Message, Outcome, QueueConfig, Scan, Terms, WorkerId};
use highwater_types::OffsetRange;

use crate::queue_leader::{Leader, offset};

#[test]
fn an_ack_may_cover_a_gap_whose_record_is_not_committed_yet() {
    let (mut leader, worker) = (Leader::new(QueueConfig::default(), 0), WorkerId::new("w").unwrap());
    leader.log_end = 10;
    let messages = [0, 9].map(|at| Message::plain(offset(at))).to_vec();
    let scanned = leader.scan(|range| Scan { range, messages, ..Scan::default() }).unwrap();
    let mut replies = leader.propose(scanned);
    let terms = Terms { settles_by_offset: true, ..Terms::default() };
    let outcomes = vec![(OffsetRange::new(offset(0), offset(10)), Outcome::Ack)];
    for command in
        [Command::Acquire { worker: worker.clone(), max: 2, terms }, Command::SettleRanges { worker, outcomes }]
    {
        let (_, decision) = leader.decide(command);
        replies.extend(leader.propose(decision));
    }
    replies.extend(std::iter::from_fn(|| leader.commit()).flatten());
    assert_eq!(replies.pop().map(|reply| reply.answer), Some(Answer::SettleRanges(Ok(()))));
    assert_eq!(leader.queue().start(), offset(10));
}
