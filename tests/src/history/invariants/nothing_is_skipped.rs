//! Across rebalances, no member starts after a record that its group has not read. In the end each group has read every
//! record of every partition, and its offsets match. Operators only set offsets back.

use super::*;

#[derive(Default)]
pub(super) struct NothingIsSkipped {
    group_of: BTreeMap<u32, u32>,
    read: BTreeMap<(u32, Partition), Read>,
    drained: BTreeMap<u32, BTreeMap<Partition, Option<u64>>>,
    /// The first offset of each partition that no [`Member`] has read.
    unread: BTreeMap<u32, u64>,
}

/// The records that a group has read: everything below `whole`, and those in `beyond`.
#[derive(Default)]
struct Read {
    whole: u64,
    beyond: BTreeSet<u64>,
}

impl Read {
    fn add(&mut self, offset: u64) {
        if offset >= self.whole {
            self.beyond.insert(offset);
        }
        while self.beyond.remove(&self.whole) {
            self.whole += 1;
        }
    }
}

impl Invariant for NothingIsSkipped {
    fn see(&mut self, now: &Moment<'_>, found: &mut Found<'_>) {
        match now.step {
            Step::Seen(Kind::Joined { reader, group, .. }) => drop(self.group_of.insert(*reader, *group)),
            Step::Seen(Kind::Polled { reader, partition, records, .. }) => {
                let Some(group) = self.group_of.get(reader) else { return };
                let read = self.read.entry((*group, *partition)).or_default();
                records.iter().for_each(|(offset, _)| read.add(*offset));
            }
            Step::Seen(Kind::Assigned { reader, partition, from }) => {
                let Some(group) = self.group_of.get(reader) else { return };
                let whole = self.read.entry((*group, *partition)).or_default().whole;
                if *from > whole {
                    let text = format!("member {reader} starts {partition} at {from}, but group {group} is at {whole}");
                    found.add([], text);
                }
            }
            Step::Seen(Kind::Member(Member::Read { member, partition, offset })) => {
                let unread = self.unread.entry(*partition).or_default();
                if *offset > *unread {
                    found.add(
                        [],
                        format!(
                            "member {member} reads partition {partition} at {offset}, but its group is at {unread}"
                        ),
                    );
                }
                *unread = (offset + 1).max(*unread);
            }
            Step::Seen(Kind::Drained { group, offsets }) => {
                self.drained.insert(*group, offsets.iter().copied().collect());
            }
            Step::Seen(Kind::Concluded) => {
                let ends = || now.past.ends.latest().filter(|(at, _)| !now.past.deleted.contains(&at.topic));
                for ((group, offsets), (partition, end)) in
                    self.drained.iter().flat_map(|group| ends().map(move |end| (group, end)))
                {
                    let whole = self.read.get(&(*group, partition)).map_or(0, |read| read.whole);
                    let committed = offsets.get(&partition).copied().flatten().unwrap_or(0);
                    if whole < end || committed != end {
                        let text =
                            format!("group {group} read {partition} up to {whole} of {end}, committed {committed}");
                        found.add([], text);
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

    const NAME: &[&str] = &["nothing_is_skipped"];

    #[test]
    fn a_member_that_starts_too_late_is_reported() {
        Story::default().stored(2).join(1, 1, true).assign(1, 1).expect(NAME);
        let read = |member, offset| Kind::Member(Member::Read { member, partition: 0, offset });
        Story::default().note(read(1, 0)).note(read(2, 0)).note(read(2, 1)).expect(&[]);
        Story::default().note(read(1, 0)).note(read(2, 2)).expect(NAME);
    }

    #[test]
    fn a_group_reads_everything() {
        for (read, committed, expected) in
            [(2, Some(2), &[][..]), (1, Some(2), NAME), (2, Some(1), NAME), (2, None, NAME)]
        {
            let mut story = Story::default();
            story.stored(2).read_to_end(9).join(1, 1, true).assign(1, 0);
            for offset in 0..read {
                story.poll(1, &[(offset, v(offset))]);
            }
            story
                .note(Kind::Drained { group: 0, offsets: vec![(P, committed)] })
                .note(Kind::Concluded)
                .expect(expected);
        }
    }
}
