//! What each user holds of a coordinator's groups and memory, and whether a command may add to that.
//!
//! A group counts against the first user who made it grow. A command is charged the most that it can add, and while commands
//! add anything, all groups are measured about once a second. So no other code has to report what it frees. A measurement misses
//! the offsets in flight, by which a share can be exceeded once.
//!
//! Never: refuses a command that adds nothing, so the members of a user without room keep reading and committing.

use std::collections::{BTreeMap, VecDeque};

use highwater_types::UserName;
use highwater_types::shares::{MemoryState, may_hold};

use super::Sessions;
use super::step::Step;
use crate::consumer::command::NoRoom;
use crate::consumer::{Command, Context, GroupId, GroupRecord, GroupsImage, Moment, limits};
use crate::memory::GROUP_BYTES;

/// With many groups, the pause between two measurements is one millisecond for this many.
const MEASURED_PER_MS: usize = 10;

#[derive(Clone, Copy, Debug, Default)]
struct Usage {
    groups: usize,
    /// The share groups among them. Each kind has a limit of its own.
    share_groups: usize,
    bytes: usize,
}

impl Usage {
    const fn plus(self, more: Self) -> Self {
        Self {
            groups: self.groups + more.groups,
            share_groups: self.share_groups + more.share_groups,
            bytes: self.bytes + more.bytes,
        }
    }

    const fn of_kind(self, is_share: bool) -> usize {
        if is_share { self.share_groups } else { self.groups - self.share_groups }
    }
}

#[derive(Debug, Default)]
pub(super) struct Accounts {
    memory: MemoryState,
    all: Usage,
    by_user: BTreeMap<UserName, Usage>,
    measure_at: Moment,
    /// The creators that the image does not have. One is recorded only when its group is, which may never happen.
    unrecorded: BTreeMap<GroupId, UserName>,
    /// When to look at each of these again, in order.
    due: VecDeque<(Moment, GroupId)>,
}

impl Accounts {
    pub(super) fn next_deadline(&self) -> Option<Moment> {
        self.due.front().map(|(due, _)| *due)
    }

    fn creator<'a>(&'a self, image: &'a GroupsImage, group: &GroupId) -> Option<&'a UserName> {
        image.creator(group).or_else(|| self.unrecorded.get(group))
    }
}

impl Sessions {
    /// Sets the state of the memory for the commands that follow.
    pub const fn set_memory(&mut self, memory: MemoryState) {
        self.accounts.memory = memory;
    }

    /// Charges what a command may add to the creator of its group.
    pub(super) fn charge(
        &mut self,
        sender: UserName,
        image: &GroupsImage,
        command: &Command,
        context: &Context<'_>,
    ) -> Result<(), NoRoom> {
        let Some((group, bytes)) = self.growth(image, command, context) else { return Ok(()) };
        let creator = self.accounts.creator(image, group).cloned();
        let groups = usize::from(creator.is_none() && !image.has(group));
        let is_share = matches!(command, Command::Share(_));
        let more = Usage { groups, share_groups: groups * usize::from(is_share), bytes: bytes + groups * GROUP_BYTES };
        if more.bytes == 0 {
            return Ok(());
        }
        if self.accounts.measure_at <= context.now {
            self.measure(image, context);
        }
        let (accounts, user) = (&mut self.accounts, creator.clone().unwrap_or(sender));
        let (own, all) = (accounts.by_user.get(&user).map_or(more, |own| own.plus(more)), accounts.all.plus(more));
        if groups > 0 && !may_hold(own.of_kind(is_share), all.of_kind(is_share), limits::COORDINATOR_GROUPS_MAX) {
            return Err(NoRoom::Groups(group.clone(), user));
        }
        if !may_hold(own.bytes, all.bytes, self.config.memory_bytes) {
            return Err(NoRoom::Memory(group.clone(), user));
        }
        if !accounts.memory.allows(own.bytes, self.config.memory_bytes) {
            return Err(NoRoom::MemoryShort(group.clone(), user));
        }
        if creator.is_none() {
            accounts.unrecorded.insert(group.clone(), user.clone());
            accounts.due.push_back((context.now.plus_ms(limits::SETTLE_MS), group.clone()));
        }
        accounts.all = all;
        accounts.by_user.insert(user, own);
        Ok(())
    }

    fn measure(&mut self, image: &GroupsImage, context: &Context<'_>) {
        let mut sizes: BTreeMap<&GroupId, usize> = self.accounts.unrecorded.keys().map(|group| (group, 0)).collect();
        self.sizes(image, context).for_each(|(group, bytes)| *sizes.entry(group).or_default() += bytes);
        let (mut all, mut by_user) = (Usage::default(), BTreeMap::<UserName, Usage>::new());
        for (group, bytes) in sizes {
            let creator = self.accounts.creator(image, group);
            // The memory of groups without a creator had no limit, and must not lock everybody out after an upgrade.
            let usage = Usage {
                groups: 1,
                share_groups: self.share.has(group).into(),
                bytes: creator.map_or(0, |_| GROUP_BYTES + bytes),
            };
            all = all.plus(usage);
            if let Some(user) = creator {
                by_user.entry(user.clone()).and_modify(|own| *own = own.plus(usage)).or_insert(usage);
            }
        }
        let measure_at = context.now.plus_ms(limits::SETTLE_MS.max((all.groups / MEASURED_PER_MS) as u64));
        (self.accounts.all, self.accounts.by_user, self.accounts.measure_at) = (all, by_user, measure_at);
    }

    /// Records the creators of groups that have reached the image, and forgets those of groups that came to nothing.
    pub(super) fn record_creators(&mut self, image: &GroupsImage, step: &mut Step<'_>) {
        for _ in 0..limits::TICK_GROUPS_MAX {
            let Accounts { due, unrecorded, .. } = &mut self.accounts;
            let Some((_, group)) = due.pop_front_if(|(due, _)| *due <= step.now() && !step.is_full()) else { return };
            let Some(user) = unrecorded.remove(&group).filter(|_| image.creator(&group).is_none()) else { continue };
            let is_coming = || {
                self.live.contains_key(&group)
                    || self.share.has(&group)
                    || image.unstable_offsets(&group).next().is_some()
            };
            if image.has(&group) {
                step.record(GroupRecord::CreatorSet { group: group.clone(), user: user.clone() });
            } else if !is_coming() {
                continue;
            }
            due.push_back((step.now().plus_ms(limits::SETTLE_MS), group.clone()));
            unrecorded.insert(group, user);
        }
    }
}
