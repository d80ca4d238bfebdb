//! Each confirmed message is, for each group, finished, waiting, dead, or deleted for a reason that the test has chosen and the
//! cluster has counted. A discarded one stays discarded.

use super::*;

#[derive(Default)]
pub(super) struct UnfinishedIsKept(BTreeMap<String, Group>);

/// Messages are kept with the position of their event.
#[derive(Default)]
struct Group {
    confirmed: BTreeMap<u32, usize>,
    discarded: BTreeMap<u32, usize>,
    found: BTreeSet<u32>,
    losses_max: u64,
}

impl Invariant for UnfinishedIsKept {
    fn see(&mut self, now: &Moment<'_>, found: &mut Found<'_>) {
        match now.step {
            Step::Seen(Kind::Keeping(event)) => self.note(event, now.at),
            Step::Seen(Kind::Concluded) => self.0.iter().for_each(|(name, group)| group.judge(name, found)),
            _ => {}
        }
    }
}

impl UnfinishedIsKept {
    fn note(&mut self, event: &Keeping, at: usize) {
        match event {
            Keeping::Confirmed { group, message } => drop(self.group(group).confirmed.insert(*message, at)),
            Keeping::Discarded { group, message } => drop(self.group(group).discarded.insert(*message, at)),
            Keeping::Found { group, message } => drop(self.group(group).found.insert(*message)),
            Keeping::Chosen { group, counted, .. } => {
                let group = self.group(group);
                group.losses_max = group.losses_max.saturating_add(counted.unwrap_or(u64::MAX));
            }
        }
    }

    fn group(&mut self, name: &str) -> &mut Group {
        self.0.entry(name.to_owned()).or_default()
    }
}

impl Group {
    fn judge(&self, name: &str, found: &mut Found<'_>) {
        let (lost, places): (Vec<u32>, Vec<usize>) =
            self.confirmed.iter().filter(|(message, _)| !self.found.contains(message)).unzip();
        if lost.len() as u64 > self.losses_max {
            found.add(places, format!("group {name} has lost {lost:?}, of which {} have a reason", self.losses_max));
        }
        for (message, at) in self.discarded.iter().filter(|(message, _)| self.found.contains(message)) {
            found.add([*at], format!("group {name} has got the discarded message {message}"));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_loss_needs_a_chosen_reason_and_a_count_in_its_own_group() {
        let confirmed = || Keeping::Confirmed { group: "a".into(), message: 1 };
        let found = |group: &str| Keeping::Found { group: group.into(), message: 1 };
        let chosen = |group: &str, counted| Keeping::Chosen { group: group.into(), reason: "expired".into(), counted };
        for (is_wrong, events) in [
            (false, [confirmed(), found("a")]),
            (false, [confirmed(), chosen("a", Some(1))]),
            (false, [confirmed(), chosen("a", None)]),
            (true, [confirmed(), found("b")]),
            (true, [confirmed(), chosen("a", Some(0))]),
            (true, [confirmed(), chosen("b", Some(1))]),
            (true, [Keeping::Discarded { group: "a".into(), message: 1 }, found("a")]),
        ] {
            let mut story = Story::default();
            events.into_iter().for_each(|event| _ = story.note(Kind::Keeping(event)));
            story.note(Kind::Concluded).expect(if is_wrong { &["unfinished_is_kept"] } else { &[] });
        }
    }
}
