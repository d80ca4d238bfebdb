//! Deletes the volumes of all containers, and restores the cluster with the commands of `deploy/README.md`.

use std::os::unix::fs::PermissionsExt as _;

use highwater_tests::compose::{Compose, available, image, root};
use highwater_tests::skip;

use super::on_host;
use super::readme::commands;

#[test]
fn three_containers_come_back_from_the_bucket() {
    if let Err(why) = available() {
        return skip("a restore in containers", why);
    }
    let bucket = tempfile::tempdir().unwrap();
    std::fs::set_permissions(bucket.path(), std::fs::Permissions::from_mode(0o777)).unwrap();
    let compose = Compose::new(&image(), Some(bucket.path()));
    let servers = compose.published_addresses();
    let run = |line: &str| on_host(&servers.join(","), &Vec::from_iter(line.split(' ')), b"").ok().text().to_owned();
    let await_nodes = || servers.iter().for_each(|node| drop(on_host(node, &["health", "--wait", "1m"], b"").ok()));
    compose.run(&["up", "-d", "--no-build"]);
    await_nodes();
    run("topic create orders -p 1 -r 3");
    run("produce orders tea coffee");
    assert_eq!(run("consume orders --group billing -n 1"), "tea\n");

    // The first command would stop the nodes too, but it deletes their logs, which say why an upload has failed.
    compose.run(&["stop"]);
    let logs = compose.run(&["logs", "--no-color"]);
    let page = std::fs::read_to_string(root().join("deploy/README.md")).unwrap();
    for line in commands(&page, "### Restore from the bucket") {
        compose.run(&Vec::from_iter(line.strip_prefix("docker-compose ").unwrap().split(' ')));
    }

    await_nodes();
    assert!(run("produce orders cocoa -o json").contains("100000000"), "new records follow a gap");
    assert_eq!(run("consume orders --exit-at-end"), "tea\ncoffee\ncocoa\n", "the first cluster has logged:\n{logs}");
    assert_eq!(run("consume orders --group billing -n 2"), "coffee\ncocoa\n");
}
