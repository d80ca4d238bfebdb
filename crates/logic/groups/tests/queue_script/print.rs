//! Formats answers and images as lines of a script.

use std::fmt::Write as _;

use highwater_groups::queue::command::{Acquired, Moved};
use highwater_groups::queue::{Answer, EntryState, QueuesImage, Reply, Settled, Stats};

use crate::script::print::result;

pub(crate) fn replies(replies: &[Reply]) -> String {
    let mut text = String::new();
    replies.iter().for_each(|Reply { to, answer }| writeln!(text, "{to}: {}", self::answer(answer)).unwrap());
    text
}

fn answer(answer: &Answer) -> String {
    let done = |_: &()| "done".to_owned();
    match answer {
        Answer::Acquire(acquired) => leases(acquired),
        Answer::Assignment(answer) => format!("{answer:?}"),
        Answer::Settle(answer) => result(answer, |results| {
            let mut texts: Vec<_> = results.iter().map(|one| result(one, settled)).collect();
            texts.dedup();
            texts.join("; ")
        }),
        Answer::SettleRanges(answer) => result(&answer.map_err(|(offset, error)| format!("{offset}: {error}")), done),
        Answer::Remove(results) => results.iter().map(|one| result(one, done)).collect::<Vec<_>>().join("; "),
        Answer::Move(answer) => result(answer, done),
        Answer::Dead(answer) => result(answer, moved),
        Answer::Replay { messages, rest: None } => format!("{messages} messages"),
        Answer::Replay { messages, rest: Some(rest) } => format!("{messages} messages, and no room for {rest}"),
        Answer::Purge(answer) => moved(answer),
        Answer::Configure(answer) => result(answer, done),
        Answer::LimitTenants(answer) => result(answer, done),
        Answer::Done => "done".to_owned(),
    }
}

fn moved(Moved { messages, has_more }: &Moved) -> String {
    format!("{messages} messages{}", if *has_more { " and more" } else { "" })
}

fn leases(acquired: &Acquired) -> String {
    let mut text = "leased".to_owned();
    for lease in &acquired.leases {
        write!(text, " {}#{}", lease.offset, lease.token.serial).unwrap();
        if lease.is_replayed {
            text.push_str("(replayed)");
        }
        if lease.attempt > 1 {
            write!(text, "(attempt {})", lease.attempt).unwrap();
        }
    }
    if let Some(stall) = acquired.stall {
        write!(text, " and no more: {stall:?}").unwrap();
    }
    text
}

fn settled(settled: &Settled) -> String {
    match settled {
        Settled::Acked => "acked".to_owned(),
        Settled::AlreadyDone => "already done".to_owned(),
        Settled::Released => "released".to_owned(),
        Settled::WillRetry { attempts, after_ms } => format!("failed {attempts} times, again in {after_ms} ms"),
        Settled::Dead { cause } => format!("dead: {cause:?}"),
        Settled::Extended { deadline } => format!("extended to {deadline}"),
    }
}

pub(crate) fn stats(stats: &Stats) -> String {
    let Stats { ready, blocked, delayed, resting, leased, settling, dead, unseen, workers, .. } = stats;
    let Stats { acked, dropped, trimmed, done_ranges, is_full, .. } = stats;
    format!(
        "ready={ready} blocked={blocked} delayed={delayed} resting={resting} leased={leased} settling={settling} \
         dead={dead} unseen={unseen} workers={workers} acked={acked} dropped={dropped} trimmed={trimmed} \
         ranges={done_ranges} full={is_full}\n"
    )
}

pub(crate) fn image(image: &QueuesImage) -> String {
    let mut text = String::new();
    for (group, queue) in image.queues() {
        write!(text, "queue {group} start={}", queue.start()).unwrap();
        queue.done().iter().for_each(|range| write!(text, " {range}").unwrap());
        if let Some(pause) = queue.pause() {
            write!(text, " paused by {:?}: {}", pause.by, pause.reason).unwrap();
        }
        text.push('\n');
        let everything = highwater_types::OffsetRange::new(queue.start(), highwater_types::Offset::MAX);
        for (offset, entry) in queue.entries(everything) {
            let state = match entry.state {
                EntryState::Retry(at) => format!("retry at {at}"),
                EntryState::Scheduled(deliver_at) => format!("scheduled at {deliver_at}"),
                EntryState::Dead { cause, at } => format!("dead since {at}: {cause:?}"),
            };
            let retained = if queue.retained(offset).is_some() { ", its record kept" } else { "" };
            let (attempts, journal) = (entry.attempts, entry.journal.len());
            writeln!(text, "  {offset} attempts={attempts} {state}, {journal} in the journal{retained}").unwrap();
        }
    }
    text
}
