//! What streams and channels promise beyond queues: their ids, deletions and readers.

use std::collections::BTreeMap;

use futures_util::future::join_all;
use highwater_tests::resp::Value;
use highwater_tests::wait::until;
use highwater_types::{Offset, RecordId};
use tokio::time::{Duration, sleep};

use super::cluster::{Cluster, pass_seconds, simulate};
use super::conditions::{move_to_bucket, restore};
use super::drivers::redis::{connect, new};
use super::drivers::{QUEUE, Scene};
use super::machine::{FLOOR_BYTES, Power};
use super::random::{Run, cause_faults};

async fn ask(cluster: &Cluster, node: usize, command: &str) -> Option<Value> {
    connect(cluster, node).await?.call(&command.replace('@', QUEUE).split(' ').collect::<Vec<_>>()).await
}

fn id_of(text: &str) -> RecordId {
    let (ms, sequence) = text.split_once('-').unwrap();
    RecordId { ms: ms.parse().unwrap(), sequence: sequence.parse().unwrap() }
}

#[test]
fn a_read_that_waits_for_the_last_entry_gets_the_first_that_arrives() {
    simulate(3, async |cluster| {
        let add = async {
            let mut client = connect(cluster, 0).await.unwrap();
            pass_seconds(1).await;
            client.call(&["MULTI"]).await;
            for id in ["1", "2", "3"] {
                client.call(&["XADD", QUEUE, id, "value", id]).await;
            }
            client.call(&["EXEC"]).await
        };
        Scene::new(cluster, new).await;
        let (read, _) = tokio::join!(ask(cluster, 1, "XREAD BLOCK 0 STREAMS @ +"), add);
        assert_eq!(read.unwrap().read_entries(), [("1-0".to_owned(), "1".to_owned())]);
    });
}

#[test]
fn an_id_names_one_entry_under_faults_and_jumping_clocks() {
    simulate(3, async |cluster| {
        Scene::new(cluster, new).await;
        let run = Run::new();
        // Returns what each id must name in the end; `None` for a deleted entry.
        let write = async |node: usize| {
            let mut told = Vec::new();
            for number in (0..).take_while(|_| !run.is_over.get()) {
                let value = format!("{node}.{number}");
                if let Some(Value::Text(id)) = ask(cluster, node, &format!("XADD @ * value {value}")).await {
                    let deleted =
                        if number % 3 == 0 { ask(cluster, node, &format!("XDEL @ {id}")).await } else { None };
                    let is_deleted = deleted == Some(Value::Number(1));
                    told.extend((is_deleted || number % 3 > 0).then(|| (id_of(&id), (!is_deleted).then_some(value))));
                }
                cluster.machine(node).clock_ahead_ms = [0, 5_000, -5_000][number / 10 % 3];
                sleep(Duration::from_millis(100)).await;
            }
            assert!(told.is_sorted_by(|one, next| one.0 < next.0), "{told:?}");
            told
        };
        let (told, ()) = tokio::join!(join_all((0..3).map(write)), async {
            cause_faults(cluster).await;
            run.is_over.set(true);
        });
        pass_seconds(10).await;
        let entries = ask(cluster, 0, "XRANGE @ - +").await.unwrap().entries();
        let entries: Vec<_> = entries.into_iter().map(|(id, value)| (id_of(&id), value)).collect();
        assert!(entries.len() > 30 && entries.is_sorted_by(|one, next| one.0 < next.0), "{entries:?}");
        assert_eq!(ask(cluster, 1, "XLEN @").await, Some(Value::Number(entries.len() as i64)));
        let stored = BTreeMap::from_iter(entries);
        told.concat().iter().for_each(|(id, value)| assert_eq!(stored.get(id), value.as_ref(), "{id}"));
    });
}

#[test]
fn ids_and_deletions_hold_across_a_restore() {
    simulate(1, async |cluster| {
        Scene::new(cluster, new).await;
        move_to_bucket(cluster).await;
        let kept = ask(cluster, 0, "XADD @ * value kept").await.unwrap().text().to_owned();
        for command in ["XADD @ 9999999999999-5 value deleted", "XDEL @ 9999999999999-5"] {
            assert!(!matches!(ask(cluster, 0, command).await.unwrap(), Value::Error(_)));
        }
        pass_seconds(60).await;
        restore(cluster, 1_000_000).await;
        let new = ask(cluster, 0, "XADD @ * value new").await.unwrap().text().to_owned();
        assert!(id_of(&new) > id_of("9999999999999-5"));
        let wanted = [(kept, "kept".to_owned()), (new, "new".to_owned())];
        assert_eq!(ask(cluster, 0, "XRANGE @ - +").await.unwrap().entries(), wanted);
    });
}

#[test]
fn a_stream_that_is_restored_without_its_entries_keeps_its_last_id() {
    simulate(1, async |cluster| {
        Scene::new(cluster, new).await;
        move_to_bucket(cluster).await;
        ask(cluster, 0, "XADD local 9-9 value lost").await.unwrap().text();
        restore(cluster, 1_000_000).await;
        until("the stream has a leader", async || cluster.leader("local").is_some()).await;
        let refused = ask(cluster, 0, "XADD local 9-9 value other").await;
        assert!(matches!(&refused, Some(Value::Error(text)) if text.contains("equal or smaller")), "{refused:?}");
    });
}

#[test]
fn an_addition_needs_no_entry_from_the_bucket() {
    simulate(1, async |cluster| {
        Scene::new(cluster, new).await;
        move_to_bucket(cluster).await;
        ask(cluster, 0, "XADD @ 5 value old").await.unwrap().text();
        until("the disk lacks it", async || cluster.replica(0, QUEUE).unwrap().is_remote(Offset::ZERO)).await;
        pass_seconds(10).await;
        cluster.set(0, Power::Off);
        pass_seconds(1).await;
        cluster.machine(0).bucket = Some(Default::default());
        cluster.mend().await;
        let refused = ask(cluster, 0, "XADD @ 5 value again").await;
        assert!(matches!(&refused, Some(Value::Error(text)) if text.contains("equal or smaller")), "{refused:?}");
        expect(cluster, &[("XADD @ 6 value new", Value::Text("6-0".into()))]).await;
        assert!(matches!(ask(cluster, 0, "XRANGE @ - +").await, Some(Value::Error(_))));
    });
}

#[test]
fn a_group_knows_its_last_delivery_after_a_trim_and_a_crash() {
    simulate(1, async |cluster| {
        Scene::new(cluster, new).await;
        ask(cluster, 0, "XADD @ 5 value old").await.unwrap().text();
        ask(cluster, 0, "XREADGROUP GROUP redis worker STREAMS @ >").await;
        expect(cluster, &[("XACK @ redis 5", Value::Number(1)), ("XTRIM @ MAXLEN 0", Value::Number(1))]).await;
        cluster.set(0, Power::Off);
        pass_seconds(1).await;
        cluster.mend().await;
        let groups = ask(cluster, 0, "XINFO GROUPS @").await.unwrap();
        assert!(groups.items()[0].items().contains(&Value::Text("5-0".into())), "{groups:?}");
    });
}

async fn expect(cluster: &Cluster, steps: &[(&str, Value)]) {
    for (command, wanted) in steps {
        assert_eq!(ask(cluster, cluster.size() - 1, command).await.as_ref(), Some(wanted), "{command}");
    }
}

#[test]
fn a_stream_counts_exactly_after_acks_have_freed_its_disk() {
    simulate(3, async |cluster| {
        Scene::new(cluster, new).await;
        for number in 1..=8 {
            ask(cluster, 0, &format!("XADD @ {number} value {}", "x".repeat(40_000 * (number % 2)))).await;
        }
        ask(cluster, 0, "XREADGROUP GROUP redis worker STREAMS @ >").await;
        expect(cluster, &[("XACK @ redis 1 3 5 7 8", Value::Number(5))]).await;
        until("the disks are free", async || (0..3).all(|it| cluster.replica(it, QUEUE).unwrap().size_bytes() < 8_000))
            .await;
        (0..3).for_each(|node| cluster.set(node, Power::Off));
        pass_seconds(1).await;
        cluster.mend().await;
        let counts =
            [("XLEN @", 3), ("XTRIM @ MAXLEN 3", 0), ("XTRIM @ MAXLEN 2", 1), ("XTRIM @ MINID 5", 1), ("XLEN @", 1)];
        expect(cluster, &counts.map(|(command, count)| (command, Value::Number(count)))).await;
        assert_eq!(ask(cluster, 0, "XRANGE @ - +").await.unwrap().entries(), [("6-0".into(), String::new())]);
        assert!(matches!(ask(cluster, 0, "XADD @ 8 value again").await, Some(Value::Error(_))));
    });
}

#[test]
fn retention_keeps_the_last_id_and_leaves_unread_entries_in_the_stream() {
    simulate(1, async |cluster| {
        Scene::new(cluster, new).await;
        cluster
            .configure(QUEUE, &[("retention.queues", "none"), ("retention.ms", "1000"), ("segment.ms", "1000")])
            .await;
        ask(cluster, 0, "XADD @ 5 value old").await;
        pass_seconds(60).await;
        expect(cluster, &[("XLEN @", Value::Number(1)), ("XGROUP DESTROY @ redis", Value::Number(1))]).await;
        until("the entry is gone", async || ask(cluster, 0, "XLEN @").await == Some(Value::Number(0))).await;
        pass_seconds(60).await;
        assert!(matches!(ask(cluster, 0, "XADD @ 5 value new").await, Some(Value::Error(_))));
    });
}

#[test]
fn an_entry_that_full_disks_refuse_creates_no_stream() {
    simulate(3, async |cluster| {
        cluster.machine(2).leave_free(FLOOR_BYTES / 2);
        pass_seconds(10).await;
        let is_stored = async || matches!(ask(cluster, 2, "XADD stored * value one").await, Some(Value::Text(_)));
        until("the other disks take the entry", is_stored).await;
        cluster.machine(1).leave_free(FLOOR_BYTES / 2);
        pass_seconds(10).await;
        let refused = ask(cluster, 2, "XADD refused * value one").await;
        assert!(matches!(&refused, Some(Value::Error(text)) if text.starts_with("OOM")), "{refused:?}");
        expect(cluster, &[("DBSIZE", Value::Number(1))]).await;
    });
}

#[test]
fn deleted_entries_leave_the_disk_behind_one_that_stays() {
    simulate(1, async |cluster| {
        ask(cluster, 0, "XADD @ 1 value stays").await.unwrap().text();
        for (number, bytes) in [(2, 200_000), (3, 1)] {
            ask(cluster, 0, &format!("XADD @ {number} value {}", "x".repeat(bytes))).await;
        }
        expect(cluster, &[("XDEL @ 2", Value::Number(1))]).await;
        until("the disk is free", async || cluster.replica(0, QUEUE).unwrap().size_bytes() < 8_000).await;
        assert_eq!(ask(cluster, 0, "XRANGE @ - +").await.unwrap().entries().len(), 2);
    });
}

#[test]
fn a_reader_from_the_end_gets_what_is_added_while_it_waits_for_a_leader() {
    simulate(3, async |cluster| {
        Scene::new(cluster, new).await;
        ask(cluster, 1, "XADD @ * value old").await.unwrap().text();
        cluster.set(0, Power::Off);
        let reads = [1, 2].map(|node| ask(cluster, node, "XREAD COUNT 1 BLOCK 20000 STREAMS @ $"));
        let add = async |node| while !matches!(ask(cluster, node, "XADD @ * value new").await, Some(Value::Text(_))) {};
        let (reads, _) = tokio::join!(join_all(reads), join_all([1, 2].map(add)));
        let first_new = ask(cluster, 1, "XRANGE @ - +").await.unwrap().entries().remove(1);
        reads.into_iter().for_each(|read| assert_eq!(read.unwrap().read_entries(), std::slice::from_ref(&first_new)));
    });
}

#[test]
fn a_frozen_node_does_not_stop_the_channels_of_the_others() {
    simulate(3, async |cluster| {
        pass_seconds(5).await;
        let mut subscriber = connect(cluster, 1).await.unwrap();
        subscriber.call(&["SUBSCRIBE", "news"]).await.unwrap();
        cluster.set(0, Power::Frozen);
        let began = tokio::time::Instant::now();
        for number in 0..100 {
            assert_eq!(ask(cluster, 2, &format!("PUBLISH news {number}")).await, Some(Value::Number(1)));
            assert_eq!(subscriber.next().await.unwrap().items()[2].text(), number.to_string());
        }
        assert!(began.elapsed() < Duration::from_secs(10), "{:?}", began.elapsed());
    });
}

#[test]
fn an_approximate_trim_that_keeps_nothing_empties_the_stream() {
    simulate(1, async |cluster| {
        for (id, trim) in [(1, "XTRIM @ MAXLEN ~ 0"), (3, "XTRIM @ MINID ~ 5"), (5, "XADD @ MAXLEN ~ 0 7 value c")] {
            ask(cluster, 0, &format!("XADD @ {id} value a")).await;
            ask(cluster, 0, &format!("XADD @ {} value b", id + 1)).await;
            ask(cluster, 0, &format!("XTRIM @ MINID ~ {}", id + 1)).await;
            expect(cluster, &[("XTRIM @ MAXLEN ~ 0 LIMIT 1", Value::Number(0)), ("XLEN @", Value::Number(2))]).await;
            ask(cluster, 0, trim).await;
            expect(cluster, &[("XLEN @", Value::Number(0))]).await;
        }
    });
}

#[test]
fn a_sorted_set_whose_checkpoint_is_deferred_comes_back_after_a_power_cut() {
    simulate(1, async |cluster| {
        let members: Vec<_> = (0..200).map(|score| format!("{score} {score:0500}")).collect();
        let add = format!("ZADD @ {}", members.join(" "));
        assert_eq!(ask(cluster, 0, &add).await, Some(Value::Number(200)));
        let partitions = || cluster.machine(0).serving().unwrap().router.open_partitions();
        until("it is saved", async || partitions().iter().all(|(_, it)| !it.replica().is_ahead_of_checkpoint())).await;
        cluster.set(0, Power::Off);
        pass_seconds(1).await;
        cluster.mend().await;
        assert_eq!(ask(cluster, 0, &add).await, Some(Value::Number(0)), "none is new");
    });
}
