//! The image in place of RabbitMQ's, started with the command of `deploy/README.md`.

use std::process::Command;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use highwater_tests::compose::{available, docker, image, root};
use highwater_tests::examples::{Kit, installed_or_skip};
use highwater_tests::http::Http;
use highwater_tests::skip;
use highwater_tests::wait::until;

/// The id of a container, which is removed when this is dropped.
struct Detached(String);

impl Drop for Detached {
    fn drop(&mut self) {
        let _ = Command::new("docker").args(["rm", "--force", "--volumes", &self.0]).output();
    }
}

/// Publishes three messages at each URL with the example of amqplib. Returns false if that cannot be installed.
pub(super) fn publish(urls: impl IntoIterator<Item = String>) -> bool {
    let Some(packages) = installed_or_skip(Kit::Node, env!("CARGO_TARGET_TMPDIR")) else { return false };
    let example = std::fs::read_to_string(root().join("examples/node/amqplib-publish.js")).expect("the example");
    for url in urls {
        let mut node = Command::new("timeout");
        node.args(["60", "node", "--input-type=module", "--eval", &example]).current_dir(&packages);
        let ran = node.env("AMQP_URL", &url).output().expect("node starts");
        assert!(ran.status.success(), "{url}: {}", String::from_utf8_lossy(&ran.stderr));
    }
    true
}

/// Runs the command of the page with a virtual host, and with free ports that only this machine can reach.
fn start() -> Detached {
    let page = std::fs::read_to_string(root().join("deploy/README.md")).expect("the page");
    let command = page.lines().find(|line| line.contains("-e RABBITMQ_DEFAULT_USER")).expect("the page has it");
    let command = command.replace("-p 5672:", "-p 127.0.0.1::").replace("-p 15672:", "-p 127.0.0.1::");
    let rest = format!(" -e RABBITMQ_DEFAULT_VHOST=shop -p 127.0.0.1::7480 --health-interval 1s {}", image());
    let command = command.replace(" highwater", &rest);
    Detached(docker(&command.split(' ').skip(1).collect::<Vec<_>>()).trim().to_owned())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_command_for_rabbitmqs_image_works() {
    if let Err(why) = available().and_then(|()| highwater_tests::container::has_network()) {
        skip("in place of RabbitMQ", why);
        return;
    }
    let container = start();
    let id = container.0.as_str();
    let health = || docker(&["inspect", "--format", "{{.State.Health.Status}}", id]);
    until("the container is healthy", async || health().trim() == "healthy").await;
    let [amqp, management, http] = ["5672", "15672", "7480"].map(|port| docker(&["port", id, port]).trim().to_owned());
    let login = |address: &str, login: &str| {
        Http::new(address).with("authorization", format!("Basic {}", BASE64_STANDARD.encode(login)))
    };
    login(&http, "admin:admin123").get("/api/vhosts/shop").await.is(200);
    let admin = login(&management, "admin:admin123");
    if publish(["%2F", "shop"].map(|vhost| format!("amqp://admin:admin123@{amqp}/{vhost}"))) {
        assert_eq!(admin.get("/api/queues/shop/stale-products").await.is(200)["messages"], 3);
    }
    Http::new(&management).get("/console/login").await.is(200);
    login(&management, "guest:guest").get("/api/overview").await.is(401);

    let printed = docker(&["logs", id]);
    assert!(!printed.contains("admin123"), "{printed}");
    let suggested = printed.lines().find_map(|line| line.trim().strip_prefix("docker ")).expect("a next command");
    docker(&suggested.split(' ').collect::<Vec<_>>());
}
