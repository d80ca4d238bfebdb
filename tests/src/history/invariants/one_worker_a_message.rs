//! While a worker holds a message, the leader that leased it gives it to no other worker before the lease has ended,
//! whatever the wall clocks say, unless the worker has settled it. An outcome that was rejected settles nothing. Leases
//! end with their leader, so tokens of two leaders are not compared.

use super::*;

/// The tolerance for machines that were paused, and for rounding to whole milliseconds.
const SLACK_MS: u64 = 5;

#[derive(Default)]
pub(super) struct OneWorkerAMessage {
    held: BTreeMap<(Queue, u64), Held>,
}

struct Held {
    token: Token,
    worker: u32,
    /// The earliest end of the lease, unless an outcome shortens it.
    until_ms: u64,
    /// The earlier ends that outcomes may have caused, by the position of their request and their index in it.
    shortened: BTreeMap<(usize, usize), u64>,
    at: usize,
}

impl Held {
    /// Returns the time until which the worker certainly holds the message.
    fn certain_until_ms(&self) -> u64 {
        self.shortened.values().copied().fold(self.until_ms, u64::min)
    }
}

impl Invariant for OneWorkerAMessage {
    fn see(&mut self, now: &Moment<'_>, found: &mut Found<'_>) {
        match now.step {
            Step::Done(Call::Acquire { queue, worker }, Answer::Leased { leases }) => {
                let lease_ms = now.past.queues.get(queue).map_or(0, |settings| settings.lease_ms);
                // The lease began after the request.
                let until_ms = (now.since_ms + lease_ms).saturating_sub(SLACK_MS);
                for token in leases.iter().map(|lease| lease.token) {
                    let next = Held { token, worker: *worker, until_ms, shortened: BTreeMap::new(), at: now.at };
                    let before = self.held.insert((*queue, token.offset), next);
                    let held =
                        before.filter(|held| held.token.leader == token.leader && held.certain_until_ms() > now.ms);
                    // Two answers may arrive in another order than they were sent.
                    if let Some(held) = held.filter(|held| held.token.serial < token.serial) {
                        let text = format!("{queue}: {} is given to worker {worker}, but", token.offset);
                        found.add(
                            [held.at],
                            format!("{text} worker {} has it until {} ms", held.worker, held.certain_until_ms()),
                        );
                    }
                }
            }
            Step::Asked(Call::Settle { queue, worker, outcomes }) => {
                for (index, (token, outcome)) in outcomes.iter().enumerate() {
                    // An extension may also shorten the lease.
                    let until_ms = if let Outcome::Extend(lease_ms) = outcome { now.ms + lease_ms } else { 0 };
                    if let Some(held) = self.held(*queue, *token, *worker) {
                        held.shortened.insert((now.at, index), until_ms.saturating_sub(SLACK_MS));
                    }
                }
            }
            Step::Done(Call::Settle { queue, worker, outcomes }, Answer::Settled { results }) => {
                for (index, ((token, outcome), result)) in outcomes.iter().zip(results).enumerate() {
                    let Some(held) = self.held(*queue, *token, *worker) else { continue };
                    match (outcome, result) {
                        (Outcome::Extend(lease_ms), Settled::Extended) => {
                            held.until_ms = (now.since_ms + lease_ms).saturating_sub(SLACK_MS);
                            held.shortened.clear();
                        }
                        (_, Settled::Refused) => drop(held.shortened.remove(&(now.since, index))),
                        _ => {}
                    }
                }
            }
            Step::Failed(Call::Settle { queue, worker, outcomes }) => {
                for (index, (token, _)) in outcomes.iter().enumerate() {
                    if let Some(held) = self.held(*queue, *token, *worker) {
                        held.shortened.remove(&(now.since, index));
                    }
                }
            }
            _ => {}
        }
    }
}

impl OneWorkerAMessage {
    /// Returns the newest lease of a message, if this is its token and its worker.
    fn held(&mut self, queue: Queue, token: Token, worker: u32) -> Option<&mut Held> {
        self.held.get_mut(&(queue, token.offset)).filter(|held| held.token == token && held.worker == worker)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NAME: &[&str] = &["one_worker_a_message"];

    #[test]
    fn a_message_with_two_workers_is_reported() {
        let leased = || {
            let mut story = Story::default();
            story.queue().lease(1, token(0, 1), 1);
            story
        };
        let lease_again = |story: &mut Story, expected: &[&str]| story.lease(2, token(0, 2), 1).expect(expected);
        lease_again(&mut leased(), NAME);
        lease_again(leased().wait(1_000), &[]);
        lease_again(leased().settle(1, token(0, 1), Outcome::Release, Settled::Released), &[]);
        lease_again(leased().settle(1, token(0, 1), Outcome::Extend(3_000), Settled::Extended).wait(1_000), NAME);
    }

    #[test]
    fn a_rejected_outcome_does_not_return_the_message() {
        for outcome in [Outcome::Release, Outcome::Fail] {
            let call = || Call::Settle { queue: story::Q, worker: 1, outcomes: vec![(token(0, 1), outcome)] };
            let after = |settle: &dyn Fn(&mut Story) -> &mut Story, expected: &[&str]| {
                let mut story = Story::default();
                settle(story.queue().lease(1, token(0, 1), 1)).lease(1, token(0, 2), 1).expect(expected);
            };
            after(&|story| story.failed(call()), NAME);
            after(&|story| story.settle(1, token(0, 1), outcome, Settled::Refused), NAME);
            after(&|story| story.unknown(call()).failed(call()), &[]);
        }
    }
}
