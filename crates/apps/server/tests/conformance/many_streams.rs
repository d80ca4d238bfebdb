//! Reads that name many streams, of which most are idle.

use std::collections::BTreeSet;

use highwater_tests::resp::Value;
use tokio::time::{Duration, Instant};

use super::cluster::{Cluster, pass_seconds, simulate};
use super::drivers::redis::connect;
use super::machine::Power;

const KEYS: [&str; 6] = ["a", "b", "c", "d", "e", "f"];
const OF_GROUP: &str = "XREADGROUP GROUP mail worker BLOCK 60000 STREAMS a b c d e f > > > > > >";
const OF_STREAMS: &str = "XREAD BLOCK 60000 STREAMS a b c d e f 0 0 0 0 0 0";

async fn ask(cluster: &Cluster, node: usize, command: &str) -> Value {
    let words: Vec<_> = command.split(' ').collect();
    connect(cluster, node).await.unwrap().call(&words).await.unwrap()
}

/// Creates the streams with their group, and gives each node two of them to lead.
async fn create(cluster: &Cluster) {
    for (number, key) in KEYS.into_iter().enumerate() {
        ask(cluster, 0, &format!("XGROUP CREATE {key} mail 0 MKSTREAM")).await.text();
        cluster.lead(key, number % 3).await;
    }
    pass_seconds(1).await;
}

fn keys_in(reply: &Value) -> Vec<String> {
    reply.items().iter().map(|part| part.items()[0].text().to_owned()).collect()
}

async fn after_a_second(cluster: &Cluster, command: &str) -> Value {
    pass_seconds(1).await;
    ask(cluster, 0, command).await
}

#[test]
fn a_blocked_read_wakes_for_any_of_its_streams() {
    simulate(3, async |cluster| {
        create(cluster).await;
        for key in KEYS {
            let began = Instant::now();
            let add = format!("XADD {key} * value 1");
            let (of_group, of_streams, _) =
                tokio::join!(ask(cluster, 2, OF_GROUP), ask(cluster, 1, OF_STREAMS), after_a_second(cluster, &add));
            assert_eq!(keys_in(&of_group), [key]);
            assert_eq!(keys_in(&of_streams), [key]);
            assert!(began.elapsed() < Duration::from_secs(2), "{:?}", began.elapsed());
            ask(cluster, 0, &format!("XTRIM {key} MAXLEN 0")).await;
        }
    });
}

#[test]
fn a_read_makes_its_consumer_known_in_idle_groups_and_fails_for_a_missing_one_before_it_takes_anything() {
    simulate(3, async |cluster| {
        create(cluster).await;
        ask(cluster, 0, "XADD a * value 1").await;
        assert_eq!(keys_in(&ask(cluster, 2, OF_GROUP).await), ["a"]);
        for key in KEYS {
            let created = ask(cluster, 0, &format!("XGROUP CREATECONSUMER {key} mail worker")).await;
            assert_eq!(created, Value::Number(0), "{key}");
        }
        let (refused, _) = tokio::join!(ask(cluster, 2, OF_GROUP), after_a_second(cluster, "XGROUP DESTROY e mail"));
        assert!(format!("{refused:?}").contains("NOGROUP"), "{refused:?}");
        ask(cluster, 0, "XADD a * value 2").await;
        let refused = ask(cluster, 2, OF_GROUP).await;
        assert!(format!("{refused:?}").contains("NOGROUP"), "{refused:?}");
        assert_eq!(keys_in(&ask(cluster, 2, "XREADGROUP GROUP mail worker STREAMS a >").await), ["a"]);
    });
}

#[test]
fn a_blocked_read_follows_a_stream_to_its_next_leader() {
    simulate(3, async |cluster| {
        create(cluster).await;
        let move_and_add = async {
            pass_seconds(1).await;
            cluster.lead("d", 1).await;
            after_a_second(cluster, "XADD d * value 1").await;
            Instant::now()
        };
        let (read, added_at) = tokio::join!(ask(cluster, 2, OF_GROUP), move_and_add);
        assert_eq!(keys_in(&read), ["d"]);
        assert!(added_at.elapsed() < Duration::from_secs(1), "{:?}", added_at.elapsed());
    });
}

#[test]
fn reads_get_the_entries_of_all_streams_when_a_leader_fails() {
    for power in [Power::Off, Power::Frozen] {
        simulate(3, async |cluster| {
            create(cluster).await;
            let fail_and_add = async {
                pass_seconds(1).await;
                cluster.set(0, power);
                for key in KEYS {
                    while !matches!(ask(cluster, 1, &format!("XADD {key} * value 1")).await, Value::Text(_)) {}
                }
            };
            let read_all = async {
                let mut seen = BTreeSet::new();
                while seen.len() < KEYS.len() {
                    if let reply @ Value::Items(_) = ask(cluster, 2, OF_GROUP).await {
                        seen.extend(keys_in(&reply));
                    }
                }
            };
            let began = Instant::now();
            tokio::join!(fail_and_add, read_all);
            assert!(began.elapsed() < Duration::from_secs(60), "{:?}", began.elapsed());
        });
    }
}
