//! A member with `group.protocol=consumer` gets a partition only after its previous reader has given it up, or may have
//! been removed for its silence.

use super::*;

/// The age below which no member's session can have ended: the timeout of 45 seconds, less the time that the event of its
/// start may take to reach the history. The members of a run leave long before, unless they are stuck.
const SAFE_MS: u64 = 40_000;

#[derive(Default)]
pub(super) struct OneReaderAPartition {
    started_ms: BTreeMap<u32, u64>,
    /// The members that hold each partition, with the positions at which they took it.
    holders: BTreeMap<u32, BTreeMap<u32, usize>>,
}

impl Invariant for OneReaderAPartition {
    fn see(&mut self, now: &Moment<'_>, found: &mut Found<'_>) {
        let Step::Seen(Kind::Member(event)) = now.step else { return };
        match *event {
            Member::Started { member } => drop(self.started_ms.insert(member, now.ms)),
            Member::Took { member, partition } => {
                // An assignment may also arrive late, at a member that was removed meanwhile.
                let is_in_group = |member: u32| self.started_ms.get(&member).is_none_or(|ms| now.ms < ms + SAFE_MS);
                let holders = self.holders.entry(partition).or_default();
                for (&other, &at) in &*holders {
                    if other != member && is_in_group(other) && is_in_group(member) {
                        found.add(
                            [at],
                            format!("member {member} gets partition {partition}, which {other} still reads"),
                        );
                    }
                }
                holders.insert(member, now.at);
            }
            Member::GaveUp { member, partition } => drop(self.holders.entry(partition).or_default().remove(&member)),
            Member::Read { .. } => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn take(story: &mut Story, member: u32, partition: u32) -> &mut Story {
        story.note(Kind::Member(Member::Started { member })).note(Kind::Member(Member::Took { member, partition }))
    }

    #[test]
    fn a_partition_moves_when_it_is_given_up_or_a_session_may_have_ended() {
        let gave_up = Kind::Member(Member::GaveUp { member: 1, partition: 0 });
        take(take(&mut Story::default(), 1, 0), 2, 1).expect(&[]);
        take(take(&mut Story::default(), 1, 0).note(gave_up), 2, 0).expect(&[]);
        take(take(&mut Story::default(), 1, 0).wait(45_000), 2, 0).expect(&[]);
        take(take(&mut Story::default(), 1, 0).wait(30_000), 2, 0).expect(&["one_reader_a_partition"]);
    }
}
