//! The leader of one queue, driven by lines of text.

mod print;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use bytes::Bytes;
use highwater_groups::queue::{
    AckToken, Answer, Backoff, Batching, BreakerConfig, Command, Decision, KeyHash, Message, Nonce, OnExpiry, Order,
    Outcome, Priority, QueueConfig, QueueRecord, Reason, Reply, Serial, ShareConfig, Tenant, TenantChange,
    TenantLimits, Terms, WorkerId,
};
use highwater_types::{Holes, Offset, OffsetRange, Timestamp};

use crate::queue_leader::{Leader, group, offset, read};

/// A leader, and the log of its partition.
#[derive(Default)]
pub(crate) struct Script {
    leader: Leader,
    log: Vec<Message>,
    /// The messages whose records are unreadable.
    unreadable: BTreeSet<Offset>,
    /// The newest lease of each message.
    leases: BTreeMap<u64, AckToken>,
    /// `true` while records are proposed but not committed.
    is_held: bool,
}

/// The words of a command: plain ones, and `key=value` pairs.
struct Words<'a> {
    plain: Vec<&'a str>,
    pairs: BTreeMap<&'a str, &'a str>,
}

impl<'a> Words<'a> {
    fn new(words: &'a str) -> Self {
        let (mut plain, mut pairs) = (Vec::new(), BTreeMap::new());
        for word in words.split_whitespace() {
            match word.split_once('=') {
                Some((key, value)) => drop(pairs.insert(key, value)),
                None => plain.push(word),
            }
        }
        Self { plain, pairs }
    }

    fn number<N: std::str::FromStr>(&self, key: &str) -> Option<N>
    where
        N::Err: std::fmt::Debug,
    {
        self.pairs.get(key).map(|text| text.parse().unwrap())
    }

    fn worker(&self) -> WorkerId {
        WorkerId::new(self.plain[0]).unwrap()
    }

    fn reason(&self) -> Reason {
        Reason::new(self.pairs.get("reason").unwrap_or(&"broken"))
    }

    fn tenant_change(&self) -> TenantChange {
        let limits = TenantLimits { rate: self.number("rate"), concurrency: self.number("concurrency") };
        TenantChange { tenant: self.plain[0].to_owned(), resets: self.plain.contains(&"reset"), limits }
    }

    fn offset(&self) -> Offset {
        offset(self.plain[0].parse().unwrap())
    }
}

/// Parses `3..5` or `3`.
fn range(text: &str) -> OffsetRange {
    let (start, end) = text.split_once("..").unwrap_or((text, ""));
    let start: u64 = start.parse().unwrap();
    OffsetRange::new(offset(start), offset(end.parse().unwrap_or(start + 1)))
}

/// Turns letters into a number.
fn hash(text: &str) -> u64 {
    text.bytes().fold(0, |hash, byte| hash * 31 + u64::from(byte))
}

impl Script {
    /// Runs one line and returns its result as lines of text.
    pub(crate) fn run(&mut self, line: &str) -> String {
        let (verb, rest) = line.split_once(' ').unwrap_or((line, ""));
        let words = Words::new(rest);
        match verb {
            "create" => self.create(&words),
            "produce" => self.produce(&words),
            "wait" => self.wait(words.plain[0].parse().unwrap()),
            "wall" => {
                self.leader.wall_ms += words.plain[0].parse::<i64>().unwrap();
                String::new()
            }
            "hold" => {
                self.is_held = true;
                String::new()
            }
            "commit-log" => self.commit(),
            "crash" => self.crash(),
            "where" => self.state(words.offset()),
            "stats" => print::stats(&self.leader.leases().stats(
                self.leader.queue(),
                &self.leader.context(),
                &Holes::default(),
            )),
            "image" => print::image(&self.leader.image),
            "deadline" => {
                let deadline = self.leader.leases().next_deadline(self.leader.queue(), &self.leader.context());
                format!("{}\n", deadline.map_or("none".to_owned(), |at| at.to_string()))
            }
            _ => {
                let command = self.command(verb, &words);
                self.decide(command)
            }
        }
    }

    fn create(&mut self, words: &Words<'_>) -> String {
        let start = offset(words.number("start").unwrap_or(0));
        match QueueRecord::create(group(), config(words), start) {
            Ok(record) => self.take(Decision { records: vec![record], ..Decision::default() }),
            Err(error) => format!("refused: {error}\n"),
        }
    }

    /// Parses `produce count=3 key=a priority=9 at=500 ttl=100 tenant=x`, `produce unreadable` or `produce from-source`.
    fn produce(&mut self, words: &Words<'_>) -> String {
        let after = |key| words.number::<i64>(key).map(|ms| Timestamp::from_ms(self.leader.wall_ms + ms));
        if words.plain.contains(&"unreadable") {
            self.unreadable.insert(offset(self.log.len() as u64));
        }
        for _ in 0..words.number("count").unwrap_or(1) {
            self.log.push(Message {
                key: words.pairs.get("key").map(|key| KeyHash::new(hash(key))),
                priority: words.number("priority").map_or(Priority::DEFAULT, Priority::new),
                tenant: Tenant::named(words.pairs.get("tenant").unwrap_or(&"").as_bytes()),
                deliver_at: after("in"),
                expires_at: after("ttl"),
                is_from_source: words.plain.contains(&"from-source"),
                ..Message::plain(offset(self.log.len() as u64))
            });
        }
        self.leader.log_end = self.log.len() as u64;
        String::new()
    }

    fn token(&self, text: &str) -> AckToken {
        let (at, serial) = text.split_once('#').unwrap_or((text, ""));
        let at: u64 = at.parse().unwrap();
        // A message that was never leased gets a token that matches no lease.
        let none = AckToken { offset: offset(at), nonce: Nonce::new(self.leader.term), serial: Serial::new(0) };
        match serial.parse() {
            Ok(serial) => AckToken { serial: Serial::new(serial), ..none },
            Err(_) => self.leases.get(&at).copied().unwrap_or(none),
        }
    }

    /// Returns the tokens of a command: each word after the worker is an offset or a range of offsets.
    fn tokens(&self, words: &Words<'_>) -> Vec<AckToken> {
        let numbers = words.plain[1..].iter().flat_map(|word| match word.split_once("..") {
            Some(_) => {
                let range = range(word);
                (range.start.get()..range.end.get()).map(|at| at.to_string()).collect()
            }
            None => vec![(*word).to_owned()],
        });
        numbers.map(|text| self.token(&text)).collect()
    }

    fn command(&self, verb: &str, words: &Words<'_>) -> Command {
        let reason = words.reason();
        let outcome = match verb {
            "ack" => Some(Outcome::Ack),
            "release" => Some(Outcome::Release),
            "requeue" => Some(Outcome::Requeue),
            "discard" => Some(Outcome::Cancel),
            "unsent" => Some(Outcome::Unsent),
            "fail" => Some(Outcome::Fail { reason: reason.clone(), retry_after_ms: words.number("after") }),
            "lost" => Some(Outcome::Lost { reason: reason.clone() }),
            "reject" => Some(Outcome::Reject { reason: reason.clone() }),
            "extend" => Some(Outcome::Extend { lease_ms: words.number("ms").unwrap() }),
            _ => None,
        };
        if let Some(outcome) = outcome {
            if words.pairs.get("by") == Some(&"offset") {
                let outcomes = words.plain[1..].iter().map(|text| (range(text), outcome.clone())).collect();
                return Command::SettleRanges { worker: words.worker(), outcomes };
            }
            let outcomes = self.tokens(words).into_iter().map(|token| (token, outcome.clone())).collect();
            return Command::Settle { worker: words.worker(), outcomes };
        }
        let ranges = || words.plain.iter().map(|text| range(text)).collect();
        let acquire = |terms| Command::Acquire { worker: words.worker(), max: words.plain[1].parse().unwrap(), terms };
        match verb {
            "acquire" => acquire(Terms::default()),
            "acquire-held" => acquire(Terms::held()),
            "hold-again" => {
                let claimed = Some(words.plain[1..].iter().map(|text| range(text).start).collect());
                Command::Acquire { worker: words.worker(), max: 0, terms: Terms { claimed, ..Terms::held() } }
            }
            "lock" => {
                acquire(Terms { batching: Batching::FewAfterFailures, settles_by_offset: true, ..Terms::default() })
            }
            "end-locks" => Command::EndLocks { worker: words.worker() },
            "receive" => acquire(Terms {
                lease_ms: words.number("ms").or(Some(1_000)),
                batching: Batching::WithFollowers,
                tells_first_attempt: true,
                ..Terms::default()
            }),
            "remove" => Command::Remove { tokens: self.tokens(words) },
            "purge-leased" => Command::PurgeLeased,
            "end-holds" => Command::EndHolds,
            "reschedule" => Command::Reschedule {
                offset: words.offset(),
                deliver_at: Timestamp::from_ms(words.number("at").unwrap()),
            },
            "cancel" => Command::Cancel { offset: words.offset(), ends_lease: words.plain.contains(&"running") },
            "redrive" => Command::Redrive { ranges: ranges() },
            "replay" => Command::Replay { offsets: offsets_in(&ranges()) },
            "drop-waiting" => Command::Discard { offsets: offsets_in(&ranges()) },
            "drop-dead" => Command::DropDead { ranges: ranges() },
            "pause" => Command::Pause { reason },
            "purge" => Command::Purge { end: Offset::MAX, holes: words.plain.iter().map(|text| range(text)).collect() },
            "hand-over" => Command::HandOver,
            "resume" => Command::Resume,
            "configure" => Command::Configure { config: Box::new(config(words)) },
            "limit" => Command::LimitTenants { changes: vec![words.tenant_change()] },
            "restart" => Command::Restart { start: words.offset(), delivered_below: None },
            "keep" => {
                let record = |at: &&str| (Offset::new(at.parse().unwrap()).unwrap(), Bytes::from_static(b"its record"));
                Command::Retain { records: words.plain.iter().map(record).collect() }
            }
            "trim" => Command::Trim { start: words.offset(), cause: Default::default() },
            "delete" => Command::Delete,
            _ => panic!("no such command: {verb}"),
        }
    }

    fn decide(&mut self, command: Command) -> String {
        let mut text = String::new();
        if let Command::Acquire { .. } = command {
            // The caller reads the parts of the log that the queue wants before an acquisition.
            loop {
                let is_unreadable = |message: &Message| self.unreadable.contains(&message.offset);
                let decision = self.leader.scan(|range| read(&self.log, range, is_unreadable));
                let Some(decision) = decision else { break };
                text += &self.take(decision);
            }
        }
        let (_, decision) = self.leader.decide(command);
        text + &self.take(decision)
    }

    fn take(&mut self, decision: Decision) -> String {
        let mut text = String::new();
        decision.records.iter().for_each(|record| writeln!(text, "record {record}").unwrap());
        let replies = self.leader.propose(decision);
        text += &self.tell(&replies);
        if !self.is_held {
            text += &self.commit();
        }
        text
    }

    fn tell(&mut self, replies: &[Reply]) -> String {
        for reply in replies {
            if let Answer::Acquire(acquired) = &reply.answer {
                self.leases.extend(acquired.leases.iter().map(|lease| (lease.offset.get(), lease.token)));
            }
        }
        print::replies(replies)
    }

    /// Commits all proposed records.
    fn commit(&mut self) -> String {
        self.is_held = false;
        let mut text = String::new();
        while let Some(records) = self.leader.next_records() {
            let replies = self.leader.commit().unwrap();
            self.leader.check_replay(&records);
            text += &self.tell(&replies);
        }
        text
    }

    fn crash(&mut self) -> String {
        self.is_held = false;
        let (lost, unknown) = self.leader.crash();
        let unknown = unknown.iter().map(|ticket| format!("{ticket}: unknown\n"));
        format!("lost {lost} records\n{}", unknown.collect::<String>())
    }

    fn wait(&mut self, ms: u64) -> String {
        let (mut text, until) = (String::new(), self.leader.now_ms + ms);
        loop {
            let decision = self.leader.tick(until);
            let now = self.leader.now_ms;
            let came = self.take(decision);
            if !came.is_empty() {
                write!(text, "at {now}\n{came}").unwrap();
            }
            if now == until {
                return text;
            }
        }
    }

    fn state(&self, at: Offset) -> String {
        let state = self.leader.leases().state_of(self.leader.queue(), at, &self.leader.context());
        let mut text = format!("{state:?}\n");
        if let Some(entry) = self.leader.queue().entry(at) {
            write!(text, "attempts={}", entry.attempts).unwrap();
            entry.journal.iter().for_each(|attempt| write!(text, " {attempt}").unwrap());
            text.push('\n');
        }
        text
    }
}

fn config(words: &Words<'_>) -> QueueConfig {
    let mut config = QueueConfig { breaker: None, backoff: Backoff::Fixed { pause_ms: 100 }, ..QueueConfig::default() };
    config.lease_ms = words.number("lease").unwrap_or(1_000);
    config.lease_total_ms_max = words.number("total").unwrap_or(5_000).max(config.lease_ms);
    config.attempts_max = words.number("attempts").unwrap_or(config.attempts_max);
    config.in_flight_max = words.number("group").unwrap_or(config.in_flight_max);
    config.worker_in_flight_max = words.number("worker").unwrap_or(config.worker_in_flight_max);
    config.oldest_every = words.number("oldest").unwrap_or(config.oldest_every);
    config.look_ahead = words.number("ahead").unwrap_or(config.look_ahead);
    config.entries_max = words.number("entries").unwrap_or(config.entries_max);
    config.dead_max = words.number("dead").unwrap_or(config.dead_max);
    config.rate = words.number("rate").unwrap_or_default();
    config.concurrency = words.number("concurrency").unwrap_or(0);
    config.tenant_rate = words.number("tenant-rate").unwrap_or_default();
    config.tenant_concurrency = words.number("tenant-concurrency").unwrap_or(0);
    config.share =
        words.plain.contains(&"share").then(|| ShareConfig { first_partitions: Some(1), ..ShareConfig::default() });
    config.retries_without_limit = words.plain.contains(&"unlimited");
    config.order = match words.pairs.get("order").copied() {
        Some("key") => Order::Key,
        Some("partition") => Order::Partition,
        _ => Order::None,
    };
    if words.pairs.get("expired").copied() == Some("drop") {
        config.on_expiry = OnExpiry::Drop;
    }
    let parts: Vec<_> = words.pairs.get("backoff").unwrap_or(&"").split(':').collect();
    let ms = |place: usize| parts[place].parse().unwrap();
    match parts[0] {
        "none" => config.backoff = Backoff::None,
        "fixed" => config.backoff = Backoff::Fixed { pause_ms: ms(1) },
        "linear" => config.backoff = Backoff::Linear { step_ms: ms(1), cap_ms: ms(2) },
        "exponential" => config.backoff = Backoff::Exponential { first_ms: ms(1), cap_ms: ms(2) },
        _ => {}
    }
    if let Some(failures_percent) = words.number("breaker") {
        config.breaker =
            Some(BreakerConfig { failures_percent, outcomes_min: 4, window_ms: 10_000, probe_after_ms: 2_000 });
    }
    config
}

fn offsets_in(ranges: &[OffsetRange]) -> Vec<Offset> {
    ranges.iter().flat_map(|range| range.start.get()..range.end.get()).filter_map(Offset::new).collect()
}
