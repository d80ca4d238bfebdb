//! A node fails, the others continue, and all replicas end up equal.

use super::harness::{Wire, with_three};

#[test]
fn the_leader_is_killed_and_writing_goes_on() {
    with_three(Wire::Memory, async |cluster| {
        let topic = cluster.create_topic("orders", 1, 3).await;
        for number in 0..20_u32 {
            cluster.append(&topic, 0, format!("before {number}").as_bytes()).await;
        }
        let leader = cluster.leader(&topic, 0).await;
        cluster.kill(leader).await;
        for number in 0..20_u32 {
            cluster.append(&topic, 0, format!("without {number}").as_bytes()).await;
        }
        cluster.start_one(leader).await.unwrap();
        for number in 0..20_u32 {
            cluster.append(&topic, 0, format!("after {number}").as_bytes()).await;
        }
        let expected =
            ["before", "without", "after"].iter().flat_map(|when| (0..20).map(move |n| format!("{when} {n}")));
        assert_eq!(cluster.read_all(&topic, 0).await, expected.map(bytes::Bytes::from).collect::<Vec<_>>());
        cluster.stop_and_compare(&topic, 0).await;
    });
}
