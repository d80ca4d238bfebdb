//! While a majority of the nodes can reach each other and a client can reach them, that client makes progress within
//! ten seconds, whatever the other links do. Time in which the whole machine stood still does not count.

use super::*;

/// The longest time without progress, in milliseconds.
const STANDSTILL_MAX_MS: u64 = 10_000;
/// The most remarks that a finding shows.
const REMARKS_MAX: usize = 8;

#[derive(Default)]
pub(super) struct ClientsMakeProgress {
    clients: BTreeMap<String, Client>,
    /// The times from and until which the machine stood still.
    stalls: Vec<(u64, u64)>,
}

struct Client {
    /// The time and the position of the last progress, or of the event from which on progress is required.
    last: (u64, usize),
    /// The standstills that are too long unless the machine explains them. They are judged at the end, because a stall
    /// may be recorded a moment after the progress that follows it.
    suspects: Vec<[(u64, usize); 2]>,
    /// The positions of its remarks about failed calls, which explain a standstill.
    remarks: Vec<usize>,
}

impl Client {
    fn advance(&mut self, now: &Moment<'_>) {
        let before = std::mem::replace(&mut self.last, (now.ms, now.at));
        if now.ms.saturating_sub(before.0) > STANDSTILL_MAX_MS {
            self.suspects.push([before, self.last]);
        }
    }
}

impl Invariant for ClientsMakeProgress {
    fn see(&mut self, now: &Moment<'_>, found: &mut Found<'_>) {
        match now.step {
            Step::Seen(Kind::ProgressRequired { clients }) => {
                for name in clients {
                    let client = Client { last: (now.ms, now.at), suspects: Vec::new(), remarks: Vec::new() };
                    self.clients.entry(name.clone()).or_insert(client);
                }
            }
            Step::Seen(Kind::Progress { client }) => {
                if let Some(client) = self.clients.get_mut(client) {
                    client.advance(now);
                }
            }
            Step::Seen(Kind::Note { text }) => self.note_remark(text, now.at),
            Step::Seen(Kind::MachineStalled { ms }) => self.stalls.push((now.ms.saturating_sub(*ms), now.ms)),
            Step::Seen(Kind::ProgressExcused { clients }) => clients.iter().for_each(|it| self.judge(it, now, found)),
            _ => {}
        }
    }
}

impl ClientsMakeProgress {
    fn note_remark(&mut self, text: &str, at: usize) {
        let Some((author, _)) = text.split_once(" at node ") else { return };
        for (name, client) in &mut self.clients {
            // A client has a name for each of its partitions.
            if name.starts_with(author) {
                client.remarks.push(at);
            }
        }
    }

    fn judge(&mut self, name: &str, now: &Moment<'_>, found: &mut Found<'_>) {
        let Some(mut client) = self.clients.remove(name) else { return };
        client.advance(now);
        for [(from, first), (to, second)] in client.suspects {
            let overlap = |(start, end): &(u64, u64)| to.min(*end).saturating_sub(from.max(*start));
            let (ms, stalled) = (to - from, self.stalls.iter().map(overlap).sum::<u64>());
            if ms.saturating_sub(stalled) > STANDSTILL_MAX_MS {
                let text = format!("{name}: no progress for {ms} ms; the machine stood still for {stalled} ms of them");
                let remarks = client.remarks.iter().copied().filter(|at| (first..second).contains(at));
                let places = [first].into_iter().chain(remarks.take(REMARKS_MAX)).chain([second]);
                found.add(places.filter(|place| *place != now.at), text);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NAME: &[&str] = &["clients_make_progress"];

    fn required() -> Story {
        let mut story = Story::default();
        story.note(Kind::ProgressRequired { clients: vec!["a".to_owned()] });
        story
    }

    fn progress(client: &str) -> Kind {
        Kind::Progress { client: client.to_owned() }
    }

    fn excused() -> Kind {
        Kind::ProgressExcused { clients: vec!["a".to_owned()] }
    }

    #[test]
    fn a_client_that_stands_still_is_reported() {
        required().wait(9_000).note(progress("a")).wait(9_000).note(excused()).expect(&[]);
        required().wait(10_500).note(progress("a")).note(excused()).expect(NAME);
        required().note(progress("a")).wait(10_500).note(excused()).expect(NAME);
        required().wait(6_000).note(progress("b")).wait(6_000).note(excused()).expect(NAME);
    }

    #[test]
    fn an_excused_client_may_stand_still() {
        required().note(excused()).wait(60_000).note(progress("a")).note(excused()).expect(&[]);
    }

    #[test]
    fn only_a_stall_of_the_machine_at_the_same_time_counts() {
        let stalled = |ms| Kind::MachineStalled { ms };
        required().wait(12_000).note(progress("a")).note(stalled(3_000)).note(excused()).expect(&[]);
        required().wait(12_000).note(stalled(1_000)).note(progress("a")).note(excused()).expect(NAME);
        required().wait(12_000).note(progress("a")).wait(3_000).note(stalled(3_000)).note(excused()).expect(NAME);
    }
}
