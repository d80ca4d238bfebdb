//! One user fills a small disk, and another one goes on working. Only root can mount that disk.

use highwater_client::NewTopic;
use highwater_tests::cluster::SmallDisk;
use highwater_tests::skip;
use highwater_tests::wait::until;
use serde_json::json;

use crate::guards::{GREEDY, Node, OTHER, TOPIC};
use crate::kafka::harness::Fixture;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_topics_of_one_user_leave_disk_space_for_the_others() {
    let Ok(disk) = SmallDisk::mount(330).inspect_err(|why| skip("a small disk", why)) else { return };
    let data = tempfile::tempdir_in(disk.path()).unwrap();
    let node = Node::among(vec![Fixture::on(data, &[("data.free_bytes_min", "16MiB")]).await]).await;
    let admin = node.grpc(GREEDY).await.admin();
    let http = node.http(GREEDY);
    for topic in ["team.large", "team.empty"] {
        admin.create_topic(NewTopic::new(topic).partitions(12)).await.unwrap();
    }
    let gate = node.fixture.server.node().router().disk_gate();
    let value = json!("x".repeat(900_000));
    // Partitions that are filled evenly all want to double their files at the same time.
    let mut paths = (0..12).cycle().map(|partition| format!("/v1/topics/team.large/messages?partition={partition}"));
    while http.post(&paths.next().unwrap(), &value).await.status == 201 {
        // On a disk of a real size, a producer needs longer for the last twentieth than the node for a measurement.
        if free_bytes(&disk) < 100 << 20 {
            let measured = async || gate.free_bytes() <= free_bytes(&disk);
            until("the disk is measured", measured).await;
        }
    }
    let refusal = http.post("/v1/topics/team.empty/messages", "1").await.is(507).to_string();
    assert!(refusal.contains("has used up its share of the disk"), "{refusal}");
    node.http(OTHER).post(&format!("/v1/topics/{TOPIC}/messages"), &value).await.is(201);
    let problems = format!("{:?}", node.admin.cluster_health().await.unwrap());
    assert!(problems.contains("user 'greedy' has used up its share of the disk"), "{problems}");
    admin.delete_topic("team.large").await.unwrap();
    until("there is room", async || http.post("/v1/topics/team.empty/messages", "1").await.status == 201).await;
}

fn free_bytes(disk: &SmallDisk) -> u64 {
    use highwater_storage::disk::Disk as _;
    highwater_storage::disk::os::OsDisk::new().space(disk.path()).unwrap().free_bytes
}
