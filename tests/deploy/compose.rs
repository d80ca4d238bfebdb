//! The containers of `deploy/`: one node, started with the command of the page, and three under load, of which one is
//! disconnected from its network and one is killed. Needs Docker and docker-compose; without them, the tests print
//! SKIPPED.
#![allow(clippy::expect_used, clippy::panic, reason = "a test fails by panicking")]
#![allow(clippy::disallowed_methods, reason = "deadlines come from the machine itself")]

mod rabbitmq;
mod readme;
mod restore;

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::path::Path;
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use highwater_client::NewTopic;
use highwater_tests::binary::highwater_binary;
use highwater_tests::chaos::finish;
use highwater_tests::chaos::workload::{Crowd, Setting, Workload};
use highwater_tests::compose::{Compose, available, docker, image};
use highwater_tests::container::{Container, Volume};
use highwater_tests::history::{Answer, Call, Kind, Recorder, judge};
use highwater_tests::kafka_clients::{Tool, installed};
use highwater_tests::skip;
use highwater_tests::wait::Deadline;
use highwater_tests::{Dice, Outcome, highwater};

const PARTITIONS: u32 = 3;
/// The timeout for the containers to start and to serve.
const TIMEOUT: Duration = Duration::from_secs(120);

/// Runs a command of the binary on this machine, outside the containers.
fn on_host(server: &str, arguments: &[&str], stdin: &[u8]) -> Outcome {
    highwater(&highwater_binary().to_string_lossy(), server, arguments, stdin)
}

#[test]
fn one_command_starts_a_node_that_keeps_its_data() {
    let volume = available().and_then(|()| Volume::reserve(&image()));
    if let Err(why) = &volume {
        skip("one container", why);
        return;
    }
    let container = Container::start();
    let warning = container.lines().first().expect("the node says something");
    assert!(warning.starts_with("Anyone who can reach the published ports of this container can"), "{warning}");
    let commands = container.next_commands();
    assert_eq!(commands.len(), 3, "{:?}", container.lines());
    for command in commands {
        let ran = Command::new("sh").args(["-c", command]).output().expect("a shell runs");
        assert!(ran.status.success(), "{command}: {}", String::from_utf8_lossy(&ran.stderr));
        let is_right = !command.contains(" consume ") || ran.stdout == b"my first message\n";
        assert!(is_right, "{command}: {}", String::from_utf8_lossy(&ran.stdout));
    }
    let deadline = Instant::now() + TIMEOUT;
    while docker(&["inspect", "--format", "{{.State.Health.Status}}", container.name()]).trim() != "healthy" {
        assert!(Instant::now() < deadline, "the health check fails");
        std::thread::sleep(Duration::from_millis(100));
    }
    let authorities = docker(&["cp", &format!("{}:/etc/ssl/certs/ca-certificates.crt", container.name()), "-"]);
    assert!(authorities.contains("BEGIN CERTIFICATE"), "webhooks and identity providers need them for HTTPS");
    container.stop();

    // This container takes the address of the first one, so the next one gets another.
    let other = docker(&["run", "--detach", "highwater"]);
    let container = Container::start();
    let read = on_host("127.0.0.1:7400", &["consume", "hello", "--exit-at-end"], b"").ok();
    assert_eq!(read.text(), "my first message\n");
    let listed = Command::new("sh").args(["-c", container.next_commands()[0]]).output().expect("a shell runs");
    assert!(String::from_utf8_lossy(&listed.stdout).contains("hello"), "{listed:?}");
    let mut http = TcpStream::connect("127.0.0.1:7480").expect("HTTP is published");
    http.write_all(b"GET /readyz HTTP/1.0\r\n\r\n").expect("it accepts a request");
    let mut page = String::new();
    http.read_to_string(&mut page).expect("it answers");
    assert!(page.starts_with("HTTP/1.0 200") || page.starts_with("HTTP/1.1 200"), "{page}");
    match installed(Tool::Kcat, Path::new(env!("CARGO_TARGET_TMPDIR"))) {
        Ok(kcat) => {
            let read = kcat_at(&kcat, "127.0.0.1:9092", &["-C", "-t", "hello", "-o", "beginning", "-e", "-q"]);
            assert_eq!(read, "my first message\n");
        }
        Err(why) => skip("Kafka from outside", why),
    }
    container.stop();
    docker(&["rm", "--force", "--volumes", other.trim()]);
}

/// Uses the cluster from this machine, with the binary and the published addresses alone, while a leader is killed.
fn command_line_outside(compose: &Compose) {
    let servers = compose.published_addresses();
    let server = servers.first().expect("three nodes");
    let run = |arguments: &[&str], stdin: &[u8]| on_host(server, arguments, stdin).ok();
    let status = run(&["cluster", "status", "-o", "json"], b"");
    assert!(servers.iter().all(|address| status.text().contains(&format!("\"{address}\""))), "{}", status.text());
    run(&["topic", "create", "outside", "-p", "3", "-r", "3"], b"");
    let lines = |numbers: std::ops::Range<u32>| numbers.map(|number| format!("{number}\n")).collect::<String>();
    let first = run(&["produce", "outside"], lines(0..1_000).as_bytes());
    // The client reports an address that it cannot reach.
    assert!(!first.stderr.contains("cannot"), "{}", first.stderr);
    let topic: serde_json::Value =
        serde_json::from_str(run(&["topic", "describe", "outside", "-o", "json"], b"").text()).expect("JSON");
    // Another node than the one that the commands begin with.
    let partitions = topic.get("partitions").and_then(serde_json::Value::as_array).expect("the topic has partitions");
    let leaders = partitions.iter().filter_map(|partition| partition.get("leader")?.as_u64());
    let leader = leaders.max().expect("every partition has a leader");
    assert!(leader > 1, "three nodes lead a partition each: {topic}");
    let service = format!("node-{leader}");
    compose.run(&["kill", &service]);
    run(&["produce", "outside"], lines(1_000..2_000).as_bytes());
    let read = run(&["consume", "outside", "--exit-at-end"], b"");
    let mut numbers: Vec<u32> = read.text().lines().filter_map(|line| line.parse().ok()).collect();
    numbers.sort_unstable();
    assert!(numbers.into_iter().eq(0..2_000), "{}", read.text());
    compose.run(&["start", &service]);
    let index = usize::try_from(leader - 1).expect("a small number");
    on_host(servers.get(index).expect("three nodes"), &["health", "--wait", "1m"], b"").ok();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn containers_that_are_disconnected_and_killed_lose_nothing() {
    if let Err(why) = available() {
        skip("three containers", why);
        return;
    }
    let compose = Compose::new(&image(), None);
    compose.run(&["up", "-d", "--no-build"]);
    let history = Recorder::default();
    let setting = Setting {
        history: history.clone(),
        topic: "chaos".to_owned(),
        partitions: PARTITIONS,
        replicas: 3,
        number: 0,
        addresses: Arc::new(Mutex::new((1..=3).map(|node| (node, compose.address(node))).collect())),
        value_bytes: 200,
        pause: Duration::from_millis(5),
    };
    make_topic(&setting).await;
    kafka_inside_and_outside(&compose);
    rabbitmq::publish(compose.amqp_addresses().iter().map(|address| format!("amqp://{address}")));
    for (count, address) in (1..).zip(compose.redis_addresses()) {
        let socket = tokio::net::TcpStream::connect(address).await.unwrap();
        let mut client = highwater_tests::resp::Client::over(socket, Duration::from_secs(30));
        client.call(&["XADD", "events", "*", "node", "any"]).await.unwrap().text();
        assert_eq!(client.call(&["XLEN", "events"]).await.unwrap().number(), count);
    }
    crate::chart_and_alerts::serves_every_protocol(Command::new("timeout"), compose.protocol_addresses());
    command_line_outside(&compose);
    let crowd = Crowd { producers: 2, readers: 1, thin: 1, topic_makers: 0 };
    let workload = Workload::start(&setting, crowd, &Dice::new(1));
    setting.advance(500).await;

    let first = leader(&setting).await;
    fault(&history, "disconnect", &format!("node {first}"));
    compose.disconnect(first);
    setting.advance(500).await;
    compose.connect(first);
    history.note(Kind::FaultOver { class: "disconnect".to_owned() });
    setting.advance(500).await;

    let second = leader(&setting).await;
    let service = format!("node-{second}");
    fault(&history, "kill", &service);
    compose.run(&["kill", &service]);
    setting.advance(500).await;
    compose.run(&["start", &service]);
    history.note(Kind::FaultOver { class: "kill".to_owned() });

    history.note(Kind::Healed);
    finish::finish(&setting, workload, async || {}).await;
    history.note(Kind::Concluded);
    let required = [
        ("faults: disconnect", 1),
        ("faults: kill", 1),
        ("records acknowledged", 2_000),
        ("records acknowledged during disconnect", 100),
        ("records acknowledged during kill", 100),
        ("records acknowledged after the faults", 100),
        ("records of thin clients acknowledged", 100),
        ("ends returned", 50),
        ("complete reads after the faults", (finish::FINAL_READS_OF_OUR_CLIENT + 3) * u64::from(PARTITIONS)),
    ];
    let report = judge(&history.events(), &required.map(|(what, least)| (what.to_owned(), least)).into());
    let _ = writeln!(std::io::stdout(), "{}", report.text());
    assert!(report.is_good(), "{}", report.text());
}

async fn make_topic(setting: &Setting) {
    let op = setting.history.invoke(Call::CreateTopic { name: setting.topic.clone() });
    finish::create_topic(setting, NewTopic::new(&setting.topic).partitions(PARTITIONS).replicas(3)).await;
    let deadline = Deadline::after(TIMEOUT);
    for node in 1..=3 {
        while let Err(why) = finish::describe_at(setting, node).await {
            deadline.retry(format!("node {node} does not know the topic: {why}")).await;
        }
    }
    setting.history.done(op, Answer::Plain);
}

/// Checks that Kafka clients on this machine can reach every node, and that clients in the containers' network get
/// different addresses.
fn kafka_inside_and_outside(compose: &Compose) {
    let kcat = match installed(Tool::Kcat, Path::new(env!("CARGO_TARGET_TMPDIR"))) {
        Ok(kcat) => kcat,
        Err(why) => {
            skip("Kafka from outside the containers", why);
            return;
        }
    };
    let kcat = |at: &str, arguments: &[&str]| kcat_at(&kcat, at, arguments);
    let outside = compose.kafka_addresses();
    let (first, second) = (outside.first().expect("three nodes"), outside.get(1).expect("three nodes"));
    let tells = |at: &str, due: &[String]| {
        let deadline = Instant::now() + Duration::from_secs(60);
        // A node appears in the metadata once the other nodes have received its heartbeat.
        loop {
            let seen = kcat(at, &["-L", "-t", "chaos"]);
            if due.iter().all(|address| seen.contains(&format!("at {address}"))) {
                return;
            }
            assert!(Instant::now() < deadline, "{at} does not return {due:?}: {seen}");
        }
    };
    tells(first, &outside);
    tells(&compose.kafka_address_inside(1), &[1, 2, 3].map(|node| format!("node-{node}:9092")));
    // Reads from all nodes that lead a partition.
    kcat(second, &["-C", "-t", "chaos", "-o", "beginning", "-e", "-q"]);
}

fn kcat_at(kcat: &Path, server: &str, arguments: &[&str]) -> String {
    let mut command = Command::new("timeout");
    let ran = command.arg("60").arg(kcat).args(["-b", server]).args(arguments).output().expect("kcat runs");
    assert!(ran.status.success(), "{}", String::from_utf8_lossy(&ran.stderr));
    String::from_utf8_lossy(&ran.stdout).into_owned()
}

async fn leader(setting: &Setting) -> u64 {
    let topic = finish::describe(setting).await;
    let first = topic.partitions.first().expect("the topic has partitions");
    first.leader.expect("every partition has a leader").get()
}

fn fault(history: &Recorder, class: &str, target: &str) {
    history.note(Kind::Fault { class: class.to_owned(), target: target.to_owned() });
}
