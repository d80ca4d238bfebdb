//! The shares of holders, and whose results give way.

use highwater_groups::queue::Supply;

use super::*;

fn accounts<const N: usize>(users: [&str; N]) -> [Account; N] {
    let memory = StateMemory::new(2_000, Shortage::default());
    users.map(|name| memory.account(TopicHolder::User(name.into())))
}

#[test]
fn the_partitions_and_the_changes_in_flight_of_a_user_have_one_share() {
    let [first, second, other] = accounts(["greedy", "greedy", "other"]);
    first.set(Part::Keys, 1_000);
    let reserved = second.reserve(900).unwrap();
    assert!(first.reserve(1).is_err());
    assert!(other.check(95).is_ok() && other.check(96).is_err());
    drop((first, reserved));
    assert!(second.check(1_900).is_ok());
}

#[test]
fn a_user_that_has_more_than_the_total_leaves_room_and_may_change_what_does_not_grow() {
    let [greedy, other] = accounts(["greedy", "other"]);
    greedy.set(Part::Kept, 9_000);
    assert!(greedy.check(1).is_err() && greedy.reserve(0).is_ok());
    assert!(other.check(95).is_ok());
}

#[test]
fn only_the_largest_are_cut() {
    assert_eq!([9, 70, 110, 160].map(|room| eviction::level(vec![100, 10, 0, 50], room)), [3, 30, 50, usize::MAX]);
}

#[test]
fn a_queue_beyond_the_share_of_its_creator_does_not_slow_down_the_other_readers_of_its_topic() {
    let account = StateMemory::new(200 << 20, Shortage::default()).account(TopicHolder::User("owner".into()));
    let mut modest = account.for_queue(None);
    modest.set(10 << 20);
    let mut greedy = account.for_queue(Some(7));
    for (mebibytes, supply) in
        [(39, Supply::Enough), (41, Supply::Short), (86, Supply::Exhausted), (150, Supply::Exhausted)]
    {
        greedy.set(mebibytes << 20);
        assert_eq!([account.supply(Some(7)), account.supply(None)], [supply, Supply::Enough]);
    }
    drop(greedy);
    assert_eq!(account.supply(Some(7)), Supply::Enough);
    modest.set(99 << 20);
    assert_eq!(account.supply(Some(creator_hash("owner"))), Supply::Exhausted, "a user has one share");
}

#[test]
fn only_users_with_little_store_more_while_a_node_is_short_of_memory() {
    let memory = StateMemory::new(64 << 20, Shortage::default());
    let [greedy, other] = ["greedy", "other"].map(|name| memory.account(TopicHolder::User(name.into())));
    greedy.set(Part::Kept, 2 << 20);
    let mut queue = greedy.for_queue(None);
    queue.set(2 << 20);

    memory.shortage().note_other(highwater_types::NodeId::new(2), 1);
    assert!(matches!(greedy.check(1), Err(NoMemory::Short(_))));
    assert!(greedy.check(0).is_ok() && other.check(2 << 20).is_ok());
    assert_eq!([greedy.supply(None), other.supply(None)], [Supply::Exhausted, Supply::Enough]);

    memory.shortage().review_others();
    assert!(greedy.check(1).is_ok());
    assert_eq!(greedy.supply(None), Supply::Enough);
}
