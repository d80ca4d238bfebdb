//! Idle client connections, more than the node may open files.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::time::Duration;

use highwater_tests::Node;
use rustix::process::{Resource, Rlimit, getrlimit, prlimit};

use crate::{BINARY, Fixture};

const FILES: usize = 256;

/// Returns the whole answer to an HTTP request.
pub(crate) fn get(address: &str, path: &str) -> String {
    let mut stream = TcpStream::connect(address).unwrap();
    write!(stream, "GET {path} HTTP/1.1\r\nHost: node\r\n\r\n").unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).unwrap();
    answer
}

#[test]
fn idle_connections_leave_the_log_its_files() {
    highwater_broker::usage::raise_open_files_limit();
    let data = tempfile::tempdir().unwrap();
    let few_files = data.path().join("few-files");
    highwater_tests::binary::write_script(&few_files, &format!("ulimit -n {FILES}\nexec {BINARY} \"$@\""));
    let few_files = few_files.to_str().unwrap();

    let shown = std::process::Command::new(few_files).arg("config").output().unwrap();
    let shown = String::from_utf8(shown.stdout).unwrap();
    let line = shown.lines().find(|line| line.starts_with("limits.connections")).unwrap();
    assert!(line.contains("because of the open file limit"), "{line}");

    let node = Node::start(few_files, &data.path().join("node"));
    let fixture = Fixture { node, data };
    let fronts = ["gRPC ", "Kafka "].map(|name| fixture.address(name));
    let held: Vec<_> =
        fronts.iter().cycle().take(2 * FILES).map(|front| TcpStream::connect(front.as_str()).unwrap()).collect();
    let http = fixture.address("HTTP ");
    assert!(get(&http, "/readyz").contains(" 200 "), "health checks have their own connection limit");
    let metrics = get(&http, "/metrics");
    let refused: f64 = metrics
        .lines()
        .filter_map(|line| {
            line.strip_prefix("highwater_connections_refused_total{")?.split(' ').nth(1)?.parse::<f64>().ok()
        })
        .sum();
    assert!(refused >= 1.0, "{metrics}");
    drop(held);

    // Each partition needs open files.
    fixture.run(&["topic", "create", "many", "--partitions", "20"]).ok();
    fixture.produce("many", b"kept\n");
    let (_data, said) = fixture.stop();
    assert!(said.matches("new connections are refused").count() <= 2, "{said}");
}

#[test]
fn running_out_of_files_is_logged_once() {
    let fixture = Fixture::new();
    let pid = fixture.node.pid();
    let limit = getrlimit(Resource::Nofile);
    let before = prlimit(Some(pid), Resource::Nofile, Rlimit { current: Some(3), ..limit }).unwrap();
    let mut waiting = TcpStream::connect(fixture.address("gRPC ")).unwrap();
    waiting.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0").unwrap();
    // Long enough for several attempts to accept it, and for a measurement of the memory.
    waiting.set_read_timeout(Some(Duration::from_millis(1_500))).unwrap();
    assert!(waiting.read(&mut [0]).is_err(), "it cannot be accepted");

    prlimit(Some(pid), Resource::Nofile, before).unwrap();
    waiting.set_read_timeout(None).unwrap();
    assert_eq!(waiting.read(&mut [0]).unwrap(), 1, "it is served once there are files again");
    drop(waiting);
    let (_data, said) = fixture.stop();
    assert_eq!(said.matches("Too many open files").count(), 1, "{said}");
}
