//! The cluster shows the effect of a change only if a request for it was confirmed or has an unknown outcome.
//!
//! This covers the changes that have no invariant of their own.

use super::*;

#[derive(Default)]
pub(super) struct RefusalsChangeNothing {
    effects: BTreeMap<String, Effect>,
}

#[derive(Default)]
struct Effect {
    /// The number of requests that were not rejected.
    tries: usize,
    /// The positions of the last rejection, and of the first time that the effect was seen.
    refused: Option<usize>,
    seen: Option<usize>,
}

impl Invariant for RefusalsChangeNothing {
    fn see(&mut self, now: &Moment<'_>, found: &mut Found<'_>) {
        match now.step {
            Step::Asked(Call::Change { effect }) => self.effects.entry(effect.clone()).or_default().tries += 1,
            Step::Failed(Call::Change { effect }) => {
                let Some(known) = self.effects.get_mut(effect) else { return };
                (known.tries, known.refused) = (known.tries - 1, Some(now.at));
                if let (0, Some(seen)) = (known.tries, known.seen) {
                    found.add([seen], format!("{effect}, but then the request was rejected"));
                }
            }
            Step::Seen(Kind::EffectSeen { effect }) => {
                let known = self.effects.entry(effect.clone()).or_default();
                known.seen.get_or_insert(now.at);
                if known.tries == 0 {
                    found.add(known.refused, format!("{effect}, although no request for that was accepted"));
                }
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NAME: &[&str] = &["refusals_change_nothing"];

    fn change() -> Call {
        Call::Change { effect: "group g is deleted".to_owned() }
    }

    fn seen() -> Kind {
        Kind::EffectSeen { effect: "group g is deleted".to_owned() }
    }

    #[test]
    fn the_effect_of_a_rejected_change_is_reported() {
        Story::default().failed(change()).note(seen()).expect(NAME);
        let mut story = Story::default();
        let op = story.ask(change());
        story.note(seen()).expect(&[]);
        story.note(Kind::Failed { op, error: "no".to_owned() }).expect(NAME);
    }

    #[test]
    fn another_request_may_have_had_the_effect() {
        Story::default().unknown(change()).failed(change()).note(seen()).expect(&[]);
        Story::default().failed(change()).did(change(), Answer::Plain).note(seen()).expect(&[]);
    }
}
