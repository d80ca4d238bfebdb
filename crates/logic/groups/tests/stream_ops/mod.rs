//! The random operations of the model test of consumer groups.

use proptest::prelude::*;

pub(crate) const CLIENTS: usize = 8;

#[derive(Clone, Debug)]
pub(crate) enum Op {
    /// A client takes its next step: it joins, syncs, releases partitions, or joins again.
    Step(usize),
    Heartbeat(usize),
    Commit(usize),
    Leave(usize),
    /// A client restarts without its state.
    Restart(usize),
    SimpleCommit(usize),
    Seek(usize, bool),
    Delete(usize),
    Fence(usize),
    Grow,
    TopicDeleted,
    Wait(u64),
    CommitLog(usize),
    Crash,
}

pub(crate) fn ops() -> impl Strategy<Value = Vec<Op>> {
    let client = || 0..CLIENTS;
    let op = prop_oneof![
        20 => client().prop_map(Op::Step),
        3 => client().prop_map(Op::Heartbeat),
        5 => client().prop_map(Op::Commit),
        2 => client().prop_map(Op::Leave),
        2 => client().prop_map(Op::Restart),
        1 => client().prop_map(Op::SimpleCommit),
        1 => (client(), any::<bool>()).prop_map(|(client, is_forced)| Op::Seek(client, is_forced)),
        1 => client().prop_map(Op::Delete),
        1 => client().prop_map(Op::Fence),
        1 => Just(Op::Grow),
        1 => Just(Op::TopicDeleted),
        3 => prop_oneof![Just(100), Just(3_000), Just(12_000), Just(100_000)].prop_map(Op::Wait),
        8 => (1_usize..4).prop_map(Op::CommitLog),
        1 => Just(Op::Crash),
    ];
    prop::collection::vec(op, 1..160)
}
