//! A confirmed AMQP message is stored, and is delivered until a consumer acks it.

use super::*;

#[derive(Default)]
pub(super) struct ConfirmedIsConsumed {
    /// The positions of the confirms.
    confirmed: BTreeMap<u64, usize>,
    acked: BTreeSet<u64>,
}

impl Invariant for ConfirmedIsConsumed {
    fn see(&mut self, now: &Moment<'_>, found: &mut Found<'_>) {
        match now.step {
            Step::Seen(Kind::Amqp(Amqp::Confirmed { number })) => drop(self.confirmed.insert(*number, now.at)),
            Step::Seen(Kind::Amqp(Amqp::Acked { number })) => drop(self.acked.insert(*number)),
            Step::Seen(Kind::Amqp(Amqp::Ended { stored })) => {
                let stored: BTreeSet<_> = stored.iter().collect();
                for (number, place) in &self.confirmed {
                    if !stored.contains(number) {
                        found.add([*place], format!("message {number} was confirmed, but is not in the topic"));
                    } else if !self.acked.contains(number) {
                        found.add([*place], format!("message {number} was never acked, but is not delivered"));
                    }
                }
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_confirmed_message_has_to_be_stored_and_acked() {
        let lost: &[&str] = &["confirmed_is_consumed"];
        for (acked, stored, expected) in [(1, vec![1, 2], &[][..]), (2, vec![1, 2], lost), (1, vec![2], lost)] {
            let mut story = Story::default();
            story.note(Kind::Amqp(Amqp::Acked { number: acked })).note(Kind::Amqp(Amqp::Confirmed { number: 1 }));
            story.note(Kind::Amqp(Amqp::Ended { stored })).expect(expected);
        }
    }
}
