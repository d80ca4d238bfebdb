//! Tests of nodes that run from an image.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, reason = "a test fails by panicking")]
#![allow(clippy::disallowed_methods, reason = "these tests wait for real processes")]

#[path = "../checks/mod.rs"]
mod checks;

use std::process::Command;

use highwater_testing::Node;
use highwater_tests::compose::{available, image};
use highwater_tests::skip;

use crate::checks::{Holder, port_of, serves_all_protocols, time_of_start};

fn docker(arguments: &[&str]) -> String {
    let output = Command::new("docker").args(arguments).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}

/// What Docker has created for a node.
struct Container {
    id: String,
    volume: String,
}

impl Container {
    fn at(address: &str) -> Self {
        let id = docker(&["ps", "--quiet", "--filter", &format!("publish={}", port_of(address))]);
        let volume = docker(&["inspect", "--format", "{{range .Mounts}}{{.Name}}{{end}}", &id]);
        Self { id, volume }
    }

    fn is_removed(&self) -> bool {
        let containers = docker(&["ps", "--all", "--quiet"]);
        let volumes = docker(&["volume", "ls", "--quiet"]);
        !containers.contains(&self.id) && !volumes.contains(&self.volume)
    }
}

#[test]
fn a_container_serves_a_test_and_is_removed_even_if_the_test_is_killed() {
    if let Err(why) = available() {
        skip("a test node from an image", why);
        return;
    }
    let node = Node::builder().image(image()).start().unwrap();
    serves_all_protocols(&node);
    let container = Container::at(node.address());
    drop(node);
    assert!(container.is_removed());

    let holder = Holder::start(&[("HIGHWATER_BINARY", ""), ("HIGHWATER_IMAGE", &image())]);
    let container = Container::at(&holder.address);
    holder.kill_and_wait_until(|| container.is_removed());
}

#[test]
#[ignore = "a measurement: see docs/start/testing.md"]
fn time_of_a_start_from_an_image() {
    let image = image();
    println!("{:.0?}", time_of_start(|| Node::builder().image(&image).start().unwrap()));
}
