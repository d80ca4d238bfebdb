//! Clusters whose nodes all come back at new addresses: after a move, and as a copy beside the original.

use std::path::Path;
use std::time::Duration;

use futures_util::FutureExt;

use super::harness::{Cluster, Wire, node, run, with_three};

fn copy_folder(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).unwrap();
    for entry in std::fs::read_dir(from).unwrap().map(Result::unwrap) {
        match entry.file_type().unwrap() {
            kind if kind.is_dir() => copy_folder(&entry.path(), &to.join(entry.file_name())),
            kind if kind.is_file() => drop(std::fs::copy(entry.path(), to.join(entry.file_name())).unwrap()),
            _ => {}
        }
    }
}

/// Returns copies of three stopped nodes, with other addresses.
fn copy_of(original: &Cluster) -> Cluster {
    let copy = Cluster::of(3, Wire::Grpc);
    (1..=3).for_each(|number| copy_folder(&original.data_dir(number), &copy.data_dir(number)));
    copy
}

/// Sets `cluster.addresses` to the addresses of these nodes.
fn list(cluster: &mut Cluster, numbers: &[usize]) {
    let entries: Vec<_> = numbers.iter().map(|number| format!("{number}={}", cluster.peer_address(*number))).collect();
    cluster.set("cluster.addresses", &entries.join(","));
}

#[test]
fn a_cluster_moves_to_new_addresses() {
    with_three(Wire::Grpc, async |cluster| {
        let topic = cluster.create_topic("orders", 1, 3).await;
        cluster.append(&topic, 0, b"before").await;
        cluster.stop_all().await;
        *cluster = copy_of(cluster);
        list(cluster, &[2, 3]);
        let refused = cluster.start_one(1).await.unwrap_err().to_string();
        assert!(refused.contains(&format!("must contain 1={}", cluster.peer_address(1))), "{refused}");

        list(cluster, &[1, 2, 3]);
        cluster.start_all().await;
        for (at, number) in (1..=3).flat_map(|at| (1..=3).map(move |number| (at, number))) {
            let address = cluster.image(at).node(node(number as u64)).unwrap().address.clone();
            assert_eq!(address, cluster.server(number).address().to_string(), "no client is sent to a former address");
        }
        cluster.append(&topic, 0, b"after").await;
        cluster.stop_all().await;
        cluster.set("cluster.addresses", "");
        cluster.start_all().await;
        assert_eq!(cluster.read_all(&topic, 0).await, ["before", "after"]);
    });
}

#[test]
fn a_node_that_was_left_out_of_a_move_follows_later() {
    with_three(Wire::Grpc, async |cluster| {
        let topic = cluster.create_topic("orders", 1, 3).await;
        cluster.append(&topic, 0, b"before").await;
        cluster.stop_all().await;
        *cluster = copy_of(cluster);
        list(cluster, &[1, 2]);
        cluster.start_some(&[1, 2]).await;
        cluster.append(&topic, 0, b"after").await;
        cluster.stop(1).await;
        list(cluster, &[1, 2, 3]);
        cluster.start_some(&[1, 3]).await;
        assert_eq!(cluster.image(3).node(node(3)).unwrap().peer_address, cluster.peer_address(3));
        assert_eq!(cluster.read_all(&topic, 0).await, ["before", "after"]);
    });
}

#[test]
fn an_empty_directory_does_not_move() {
    run(async {
        let mut cluster = Cluster::of(1, Wire::Grpc);
        list(&mut cluster, &[1]);
        assert!(cluster.start_one(1).await.unwrap_err().to_string().contains("belongs to no cluster"));
    });
}

#[test]
fn a_copy_beside_the_running_cluster_neither_joins_nor_ends_it() {
    with_three(Wire::Grpc, async |original| {
        let topic = original.create_topic("orders", 1, 3).await;
        original.append(&topic, 0, b"both").await;
        original.stop_all().await;
        let mut copy = copy_of(original);
        original.start_all().await;
        list(&mut copy, &[1, 2, 3]);
        copy.start_all().await;
        copy.append(&topic, 0, b"copy").await;

        // By mistake, a node of the copy is given the addresses of two originals. It remembers starts of their copies.
        copy.stop_all().await;
        let [own, two, three] = [copy.peer_address(1), original.peer_address(2), original.peer_address(3)];
        let mistaken = format!("1={own},2={two},3={three}");
        copy.set("cluster.addresses", &mistaken);
        let starting = copy.begin(1);
        let server = original.server(2);
        assert!(tokio::time::timeout(Duration::from_secs(2), server.failed()).await.is_err(), "an original has ended");
        drop(server);
        starting.abandon().await;

        original.append(&topic, 0, b"original").await;
        assert_eq!(original.read_all(&topic, 0).await, ["both", "original"]);
        assert!((1..=3).all(|number| original.server(number).failed().now_or_never().is_none()));
    });
}
