//! All replicas of a coordinator end with the same state of its consumer groups.

use super::*;

#[derive(Default)]
pub(super) struct CoordinatorsAgree {
    first: BTreeMap<u32, (Vec<String>, usize)>,
}

impl Invariant for CoordinatorsAgree {
    fn see(&mut self, now: &Moment<'_>, found: &mut Found<'_>) {
        let Step::Seen(Kind::GroupsSeen { node, coordinator, state }) = now.step else { return };
        let (first, place) = self.first.entry(*coordinator).or_insert_with(|| (state.clone(), now.at));
        if let Some(difference) = difference(first, state) {
            found.add([*place], format!("coordinator {coordinator}, node {node}: {difference}"));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_state_is_reported() {
        let seen = |node, state: &[&str]| {
            let state = state.iter().map(|part| (*part).to_owned()).collect();
            Kind::GroupsSeen { node, coordinator: 0, state }
        };
        Story::default().note(seen(1, &["a", "b"])).note(seen(2, &["a", "b"])).expect(&[]);
        Story::default().note(seen(1, &["a", "b"])).note(seen(2, &["a"])).expect(&["coordinators_agree"]);
    }
}
