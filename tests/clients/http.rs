//! The commands of the docs as they stand, and the console in a real browser. What cannot be had prints SKIPPED.
#![allow(clippy::expect_used, reason = "a test fails by panicking")]
#![allow(clippy::disallowed_methods, reason = "these tests read the source tree, and wait for programs")]

use std::path::Path;
use std::process::Command;

use highwater_tests::binary::highwater_binary;
use highwater_tests::cluster::Cluster;
use highwater_tests::compose::root;
use highwater_tests::examples::{Kit, blocks, installed};
use highwater_tests::http::Receiver;
use highwater_tests::skip;

/// Runs a program that has to succeed, and returns what it printed.
async fn output(mut command: Command) -> String {
    let ran = tokio::task::spawn_blocking(move || command.output()).await.expect("it ends").expect("it starts");
    let [printed, errors] = [ran.stdout, ran.stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
    assert!(ran.status.success(), "{printed}\n{errors}");
    printed
}

#[tokio::test(flavor = "multi_thread")]
async fn curl_prints_what_the_page_says() {
    if !has_curl() {
        return skip("docs/protocols/http.md", "no curl with --json");
    }
    let mut cluster = Cluster::new(&highwater_binary(), 3, &[("http.webhook_networks", "127.0.0.1/32")]).await;
    cluster.start().await;
    let receiver = Receiver::start().await;
    let page = std::fs::read_to_string(root().join("docs/protocols/http.md")).expect("the page");
    let page = page.replace("localhost:7480", cluster.http_address(2)).replace(":8080", &format!(":{}", receiver.port));
    prints_what_it_says(&page, 30, &cluster).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_command_line_prints_what_the_page_about_compaction_says() {
    let mut cluster = Cluster::new(&highwater_binary(), 1, &[]).await;
    cluster.start().await;
    let page = std::fs::read_to_string(root().join("docs/concepts/topics.md")).expect("the page");
    let (_, page) = page.split_once("\n## Compaction").expect("the section");
    prints_what_it_says(&page.replace(" highwater ", &format!(" '{}' ", cluster.binary().display())), 3, &cluster)
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_commands_print_what_the_page_about_jobs_says() {
    if !has_curl() {
        return skip("docs/start/jobs.md", "no curl with --json");
    }
    let mut cluster = Cluster::new(&highwater_binary(), 1, &[]).await;
    cluster.start().await;
    let page = std::fs::read_to_string(root().join("docs/start/jobs.md")).expect("the page");
    let page = page.replace("localhost:7480", cluster.http_address(1));
    prints_what_it_says(&page.replace(" highwater ", &format!(" '{}' ", cluster.binary().display())), 15, &cluster)
        .await;
}

fn has_curl() -> bool {
    Command::new("curl").args(["--json", "", "--version"]).output().is_ok_and(|ran| ran.status.success())
}

/// Runs the commands of a page, of which it has more than `least`.
async fn prints_what_it_says(page: &str, least: usize, cluster: &Cluster) {
    let session = format!("\n{}", blocks(page).into_iter().filter(|block| block.starts_with("$ ")).collect::<String>());
    let steps: Vec<_> = session.split("\n$ ").skip(1).map(|step| step.split_once('\n').unwrap_or((step, ""))).collect();
    assert!(steps.len() > least, "the commands were not found");
    let mut shell = Command::new("bash");
    shell
        .env("no_proxy", "*")
        .env("HIGHWATER_SERVER", cluster.addresses())
        .arg("-ec")
        .arg(steps.iter().map(|(command, _)| format!("{command}\nprintf '\\f'\n")).collect::<String>());
    for ((command, wanted), printed) in steps.iter().zip(output(shell).await.split('\x0c')) {
        let pattern = wildmatch::WildMatchPattern::<'…', '\0'>::new(wanted.trim());
        assert!(pattern.matches(printed.trim()), "$ {command}\nprinted: {printed}\nthe page: {wanted}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_browser_does_the_daily_tasks_while_a_node_is_killed() {
    let packages = match installed(Kit::Browser, Path::new(env!("CARGO_TARGET_TMPDIR"))) {
        Ok(packages) => packages,
        Err(why) => return skip("the console in a browser", why),
    };
    let settings = [("auth.audit_topic", "audit"), ("http.webhook_networks", "127.0.0.1/32")];
    let mut cluster = Cluster::new(&highwater_binary(), 3, &settings).await;
    cluster.start().await;
    let mut node = Command::new("node");
    node.arg(root().join("tests/console/tasks.js")).env("NODE_PATH", packages.join("node_modules"));
    node.env("HIGHWATER_AMQP", cluster.amqp_address(2));
    node.args([cluster.http_address(2), cluster.http_address(3), &cluster.pid(1).to_string()]);
    node.env("HIGHWATER_BINARY", cluster.binary()).env("HIGHWATER_SERVER", cluster.address(2));
    let printed = output(node).await;
    assert!(printed.ends_with("all tasks done\n") && !cluster.is_alive(1), "{printed}");
}
