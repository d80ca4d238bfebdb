//! What workers do in the model of a queue: they acquire messages, and settle them.

use highwater_groups::queue::{
    AckToken, Answer, Command, DeathCause, Entry, EntryState, Message, Order, Outcome, PausedBy, Settled,
};
use highwater_types::Offset;

use super::{Lease, World, worker_id};
use crate::queue_ops::is_unreadable;

impl World {
    pub(super) fn acquire(&mut self, worker: usize, max: usize) {
        self.scan();
        self.lease(worker, max, Command::Acquire { worker: worker_id(worker), max, terms: Default::default() });
    }

    /// Asks for the messages that a selector has found in the log, whether the queue has scanned them or not.
    pub(super) fn acquire_among(&mut self, worker: usize, max: usize, picks: &[usize]) {
        let is_found = |message: &&Message| message.offset.get() >= self.log_start && !is_unreadable(message);
        let found: Vec<Message> = self.log.iter().filter(is_found).copied().collect();
        if found.is_empty() {
            return;
        }
        let messages: Vec<Message> = picks.iter().map(|pick| found[pick % found.len()]).collect();
        let asked: Vec<Offset> = messages.iter().map(|message| message.offset).collect();
        let command = Command::AcquireAmong { worker: worker_id(worker), max, terms: Default::default(), messages };
        for at in self.lease(worker, max, command) {
            assert!(asked.contains(&at), "the selector does not match {at}");
        }
    }

    /// Carries out a command that acquires messages, and returns these.
    fn lease(&mut self, worker: usize, max: usize, command: Command) -> Vec<Offset> {
        self.end_leases();
        let (_, decision) = self.leader.decide(command);
        let reply = decision.now.iter().chain(&decision.then).next().unwrap();
        let Answer::Acquire(acquired) = &reply.answer else { panic!("no answer") };
        assert!(acquired.leases.len() <= max);
        match self.leader.queue().pause().map(|pause| pause.by) {
            Some(PausedBy::Operator) => assert!(acquired.leases.is_empty()),
            Some(PausedBy::Breaker) => {
                assert!(acquired.leases.len() <= 1);
                self.probes.0.extend(acquired.leases.first().map(|lease| lease.offset));
                self.probes.1 = acquired.leases.first().map(|lease| lease.token).or(self.probes.1);
            }
            None => {}
        }
        for lease in &acquired.leases {
            assert_eq!(lease.attempt, self.attempts.get(&lease.offset).unwrap_or(&0) + 1);
            assert!(!lease.is_replayed || self.history.contains(&lease.offset));
            assert_eq!(lease.is_annotated, self.annotations.contains_key(&lease.offset), "{}", lease.offset);
            self.check_lease(lease.offset);
            self.tokens.push(lease.token);
            self.leases.insert(lease.offset, Lease { token: lease.token, worker, deadline: lease.deadline });
        }
        let config = self.leader.queue().config();
        assert!(acquired.leases.is_empty() || self.leases.len() <= config.in_flight_max);
        let of_worker = self.leases.values().filter(|lease| lease.worker == worker).count();
        assert!(acquired.leases.is_empty() || of_worker <= config.worker_in_flight_max);
        let is_within = |count: usize, limit: u32| limit == 0 || count <= limit as usize;
        for lease in &acquired.leases {
            let tenant = self.message(lease.offset).tenant;
            let of_tenant = self.leases.keys().filter(|other| self.message(**other).tenant == tenant).count();
            assert!(
                is_within(self.leases.len(), config.concurrency) && is_within(of_tenant, config.tenant_concurrency)
            );
        }
        let leased = acquired.leases.iter().map(|lease| lease.offset).collect();
        self.take(decision);
        leased
    }

    /// Checks that a message may be leased now.
    fn check_lease(&self, at: Offset) {
        let message = self.message(at);
        let queue = self.leader.queue();
        assert!(!self.confirmed.contains(&at), "{at} was acked");
        assert!(!is_unreadable(message), "{at} is unreadable");
        assert!(!queue.is_done(at) && !queue.entry(at).is_some_and(Entry::is_dead));
        assert!(!self.leases.contains_key(&at), "{at} is with another worker");
        assert!(!self.reserved().contains(&at), "{at} is reserved");
        let deliver_at = match queue.entry(at).map(|entry| entry.state) {
            Some(EntryState::Scheduled(deliver_at)) => Some(deliver_at),
            Some(_) => None,
            None => message.deliver_at,
        };
        // A message that has become deliverable stays so when the wall clock is set back.
        assert!(deliver_at.is_none_or(|at| at.as_ms() <= self.latest_ms), "{at} is leased too early");
        let is_redriven = queue.entry(at).is_some_and(|entry| entry.is_redriven);
        let is_over = message.expires_at.is_some_and(|at| at.as_ms() <= self.leader.wall_ms);
        assert!(is_redriven || !is_over, "{at} has expired");
        let has_same_key = |other: &&Offset| message.key.is_some() && self.message(**other).key == message.key;
        let mut in_progress = self.reserved();
        // Their workers have finished them, so they only have to stay ahead of later messages.
        in_progress.retain(|reserved| *reserved < at);
        in_progress.extend(self.leases.keys());
        let before_it = match self.order {
            Order::None => 0,
            Order::Partition => in_progress.len(),
            Order::Key => in_progress.iter().filter(has_same_key).count(),
        };
        assert_eq!(before_it, 0, "{at} does not wait for its turn");
    }

    fn message(&self, at: Offset) -> &Message {
        &self.log[self.log.binary_search_by_key(&at, |message| message.offset).unwrap()]
    }

    /// Removes expired leases.
    pub(super) fn end_leases(&mut self) {
        self.leases.retain(|_, lease| lease.deadline.get() > self.leader.now_ms);
    }

    pub(super) fn settle(&mut self, worker: usize, outcomes: Vec<(AckToken, Outcome)>) {
        self.end_leases();
        let tokens: Vec<_> = outcomes.iter().map(|(token, _)| *token).collect();
        let (ticket, decision) = self.leader.decide(Command::Settle { worker: worker_id(worker), outcomes });
        self.settling.insert(ticket, tokens.iter().map(|it| (*it, self.leader.queue().is_done(it.offset))).collect());
        let mut replies = decision.now.iter().chain(&decision.then);
        let Some(Answer::Settle(Ok(results))) = replies.find(|reply| reply.to == ticket).map(|reply| &reply.answer)
        else {
            panic!("no answer")
        };
        for (token, result) in tokens.iter().zip(results) {
            let is_valid = |lease: &&mut Lease| lease.token == *token && lease.worker == worker;
            let lease = self.leases.get_mut(&token.offset).filter(is_valid);
            if self.probes.1 == Some(*token) {
                assert_ne!(
                    *result,
                    Ok(Settled::Dead { cause: DeathCause::AttemptsSpent }),
                    "a probe used up an attempt"
                );
            }
            match result {
                Ok(Settled::Extended { deadline }) => lease.unwrap().deadline = *deadline,
                Ok(Settled::AlreadyDone) | Err(_) => {}
                Ok(_) => {
                    assert!(lease.is_some(), "a token of an ended lease had an effect");
                    self.leases.remove(&token.offset);
                }
            }
        }
        self.take(decision);
    }
}
