//! Ties each call to the leader of a stream to its number, its reply, its handler and its rules.

use futures_util::future::BoxFuture;
use highwater_api_queues::AtLeader;
use highwater_api_relay::Handlers;
use highwater_types::FeatureLevel;

use super::*;
use crate::streams::types::{LastId, MemberRange, Trim};

/// A row is `Call = numbers -> Reply, method of Leader, Action`, and then its later feature level, if it has one.
macro_rules! calls {
    ($(
        $call:ident = [$($number:literal),+] -> $reply:ty, $answer:ident, $action:ident $(, $level:ident $what:literal)?;
    )*) => {
        $(impl StreamCall for $call {
            const PATH: &'static [u32] = &[2, 11, $($number),+];
            const RULES: Rules = Rules { action: Action::$action, later_level: calls!(@level $($level $what)?) };

            type Reply = $reply;

            fn answer<'a>(&'a self, leader: &'a Leader<'_>) -> BoxFuture<'a, Result<$reply>> {
                Box::pin(leader.$answer(self))
            }
        })*

        pub(crate) fn register_calls(handlers: &mut Handlers) {
            $(handlers.register::<AtLeader<OnStream<$call>>>();)*
        }
    };
    (@level) => { None };
    (@level $level:ident $what:literal) => { Some((FeatureLevel::$level, $what)) };
}

calls! {
    Add = [1] -> AddReply, add, ChangeStream;
    ReadPage = [2] -> ReadReply, read, Read;
    WaitForEntry = [3] -> (), wait_for_entry, Wait;
    Length = [4] -> Counted, length, Read;
    Describe = [5] -> DescribeReply, describe, Read;
    DeleteEntries = [6] -> DeleteReply, delete, ChangeStream;
    Trim = [7] -> Counted, trim, ChangeStream;
    LastId = [8] -> SetLastReply, set_last, ChangeStream;
    Expire = [9] -> Done, expire, ChangeStream;
    PlaceGroup = [10] -> Done, place, ChangeGroup;
    DeleteGroup = [11] -> (), delete_group, DeleteGroup;
    ListGroups = [12] -> ListGroupsReply, groups, Read;
    Take = [13] -> Page, take, Take;
    WaitForMessage = [14] -> (), wait_for_message, Wait;
    Ack = [15] -> Flags, ack, ChangeGroup;
    Claim = [16] -> ClaimReply, claim, ChangeGroup;
    Fetch = [17] -> FetchReply, fetch, Read;
    ListPending = [18] -> ListPendingReply, pending, Read;
    CreateConsumer = [19] -> Done, create_consumer, ChangeGroup;
    DeleteConsumer = [20] -> Counted, delete_consumer, ChangeGroup;
    FindKind = [21, 1] -> FindKindReply, find_kind, ReadValue;
    TakeLock = [21, 2] -> Done, take_lock, ChangeValue;
    ReleaseLock = [21, 3] -> Done, release_lock, ChangeValue;
    InsertMembers = [21, 4] -> Counted, insert_members, ChangeValue;
    CountMembers = [21, 5] -> Counted, count_members, ReadValue;
    PopLowest = [21, 6] -> Members, pop_members, ChangeValue;
    ReadLock = [21, 7] -> ReadLockReply, read_lock, ReadValue, READABLE_VALUES "reading a lock";
    ExtendLock = [21, 8] -> Done, extend_lock, ChangeValue, READABLE_VALUES "extending a lock";
    MemberRange = [21, 9] -> Members, select_members, ReadValue, READABLE_VALUES "reading the members of a sorted set";
    FindMember = [21, 10] -> Members, find_member, ReadValue, READABLE_VALUES "reading the members of a sorted set";
    RemoveMembers = [21, 11] -> Counted, remove_members, ChangeValue, READABLE_VALUES "removing members from a sorted set";
    ValueSize = [21, 12] -> Counted, value_size, ReadValue, READABLE_VALUES "measuring a key";
    LogSize = [22] -> Counted, log_size, Read, READABLE_VALUES "measuring a key";
    FindIdle = [23] -> Flags, find_idle, Read, SHARED_QUEUES "asking about several streams at once";
    WaitForAny = [24] -> (), wait_for_any, Wait, SHARED_QUEUES "asking about several streams at once";
}
