//! Ties each call to the leader of a queue to its number, its reply and its handlers.

use futures_util::future::BoxFuture;
use highwater_api_core::Result;
use highwater_api_relay::Handlers;

use super::leader::{AtLeader, Leader, LeaderCall, Manner};
use super::older::OlderLeader;
use super::{
    Abandon, Attend, Count, CountReply, FindAssignees, FindAssigneesReply, LiftSeal, Purge, Remove, Seal, SealReply,
    SetLeases, Settle, SettleReply, Store, StoreReply, Take, TakeReply, Verdicts, Wait, WaitReply,
};

/// A row is `Call = number -> Reply, method of Leader, method of OlderLeader { further items of LeaderCall }`.
macro_rules! calls {
    ($($call:ident = $number:literal -> $reply:ty, $answer:ident $(, $older:ident)? { $($item:item)* })*) => {
        $(impl LeaderCall for $call {
            const PATH: &'static [u32] = &[2, $number];

            type Reply = $reply;

            fn answer<'a>(&'a self, leader: &'a Leader<'_>) -> BoxFuture<'a, Result<$reply>> {
                Box::pin(leader.$answer(self))
            }

            $(fn ask_older<'a>(&'a self, leader: OlderLeader<'a>) -> BoxFuture<'a, Result<$reply>> {
                Box::pin(leader.$older(self))
            })?

            $($item)*
        })*

        pub(crate) fn register_calls(handlers: &mut Handlers) {
            $(handlers.register::<AtLeader<$call>>();)*
        }
    };
}

// The number 11 belongs to the calls of streams.
calls! {
    Store = 1 -> StoreReply, store_once, store {
        const MANNER: Manner = Manner::Change;
    }
    Take = 2 -> TakeReply, take, take {
        const MANNER: Manner = Manner::Repeatable;
        const IS_POLL: bool = true;
        const AWAITS_ELECTION: bool = false;

        // Such leases end with the leader's term, so they are only for workers on its own node: see `beside_leader`.
        fn reply_unless_local(&self) -> Option<TakeReply> {
            self.terms.settles_by_offset.then(TakeReply::default)
        }
    }
    Wait = 3 -> WaitReply, wait, wait {
        const MANNER: Manner = Manner::Wait;
        const IS_POLL: bool = true;

        fn manner(&self) -> Manner {
            if self.wait_ms == 0 { Manner::Repeatable } else { Self::MANNER }
        }
    }
    Remove = 4 -> Verdicts, remove, pass_on {
        const MANNER: Manner = Manner::Repeatable;
    }
    SetLeases = 5 -> Verdicts, set_leases, pass_on {
        const MANNER: Manner = Manner::Repeatable;
    }
    Count = 6 -> CountReply, count, pass_on {
        const MANNER: Manner = Manner::Repeatable;
        const READS_COPY: bool = true;
    }
    Purge = 7 -> (), purge, pass_on {
        const MANNER: Manner = Manner::Repeatable;
    }
    Settle = 8 -> SettleReply, settle, settle {
        const MANNER: Manner = Manner::Change;
    }
    Abandon = 9 -> (), abandon, abandon {
        const MANNER: Manner = Manner::Repeatable;
    }
    Attend = 10 -> (), attend, attend {
        const MANNER: Manner = Manner::Wait;
    }
    FindAssignees = 12 -> FindAssigneesReply, find_assignees {
        const MANNER: Manner = Manner::Repeatable;
    }
    Seal = 13 -> SealReply, seal {
        const MANNER: Manner = Manner::Repeatable;
    }
    LiftSeal = 14 -> (), lift_seal {
        const MANNER: Manner = Manner::Repeatable;
    }
}
