//! Of the deliveries of a stored AMQP message, only the first may lack the flag `redelivered`.

use super::*;

#[derive(Default)]
pub(super) struct RepeatsAreMarked {
    /// The positions of the deliveries that each need a copy in the topic: the first, and those without the flag.
    firsts: BTreeMap<u64, Vec<usize>>,
}

impl Invariant for RepeatsAreMarked {
    fn see(&mut self, now: &Moment<'_>, found: &mut Found<'_>) {
        match now.step {
            Step::Seen(Kind::Amqp(Amqp::Delivered { number, is_redelivered })) => {
                let firsts = self.firsts.entry(*number).or_default();
                if firsts.is_empty() || !is_redelivered {
                    firsts.push(now.at);
                }
            }
            Step::Seen(Kind::Amqp(Amqp::Ended { stored })) => {
                let mut copies = BTreeMap::<u64, usize>::new();
                stored.iter().for_each(|number| *copies.entry(*number).or_default() += 1);
                for (number, firsts) in &self.firsts {
                    let (times, copies) = (firsts.len(), copies.get(number).copied().unwrap_or(0));
                    if times > copies {
                        let text = format!("message {number} came {times} times as new, but is stored {copies} times");
                        found.add(firsts.iter().copied(), text);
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

    fn expect(flags: &[bool], copies: usize, expected: &[&str]) {
        let mut story = Story::default();
        for &is_redelivered in flags {
            story.note(Kind::Amqp(Amqp::Delivered { number: 1, is_redelivered }));
        }
        story.note(Kind::Amqp(Amqp::Ended { stored: vec![1; copies] })).expect(expected);
    }

    #[test]
    fn a_repeat_needs_the_flag_or_a_copy_of_its_own() {
        expect(&[false, true, true], 1, &[]);
        expect(&[false, false], 2, &[]);
        expect(&[false, false], 1, &["repeats_are_marked"]);
        expect(&[true, false], 1, &["repeats_are_marked"]);
        expect(&[true], 0, &["repeats_are_marked"]);
    }
}
