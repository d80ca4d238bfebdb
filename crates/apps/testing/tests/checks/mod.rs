//! The checks that a node must pass whether it runs from a binary or from an image.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use highwater_client::{Client, NewTopic, Record};
use highwater_testing::Node;
use rustix::process::{Pid, Signal, kill_process_group};

const DEADLINE: Duration = Duration::from_secs(60);

/// Sends a request to the port of a URL or an address, and reads until the response contains `expected`.
fn expect_response(url: &str, request: &[u8], expected: &[u8]) {
    let mut stream = TcpStream::connect(url.rsplit('/').next().unwrap()).unwrap();
    stream.set_read_timeout(Some(DEADLINE)).unwrap();
    stream.write_all(request).unwrap();
    let mut response = Vec::new();
    for byte in BufReader::new(stream).bytes().map_while(Result::ok) {
        response.push(byte);
        if response.ends_with(expected) {
            return;
        }
    }
    panic!("{url} answered {}", response.escape_ascii());
}

pub(crate) fn port_of(address: &str) -> u16 {
    address.rsplit(':').next().unwrap().parse().unwrap()
}

/// Checks that the node is empty, and that each of its addresses speaks the right protocol.
pub(crate) fn serves_all_protocols(node: &Node) {
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let client = Client::connect(node.address()).await.unwrap();
        assert!(client.admin().list_topics().await.unwrap().is_empty());
        client.admin().create_topic(NewTopic::new("orders")).await.unwrap();
        client.producer().build().send_and_wait("orders", Record::new("tea")).await.unwrap();
    });
    expect_response(&node.http_url(), b"GET /v1/topics HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n", b"orders");
    expect_response(&node.redis_url(), b"*1\r\n$4\r\nPING\r\n", b"+PONG");
    expect_response(&node.amqp_url(), b"AMQP\0\0\x09\x01", b"PLAIN");

    // Kafka's clients continue at the address in the response to Metadata, which is asked here in version 1.
    let metadata = b"\0\0\0\x0e\0\x03\0\x01\0\0\0\x01\0\0\0\0\0\0";
    let mut advertised = b"127.0.0.1".to_vec();
    advertised.extend(u32::from(port_of(node.kafka_address())).to_be_bytes());
    expect_response(node.kafka_address(), metadata, &advertised);
}

/// Another test process, which holds a node until it is killed.
pub(crate) struct Holder {
    process: Child,
    pub(crate) address: String,
}

impl Holder {
    pub(crate) fn start(variables: &[(&str, &str)]) -> Self {
        let mut command = Command::new(std::env::current_exe().unwrap());
        command.args(["--ignored", "--nocapture", "hold_a_node"]).envs(variables.iter().copied());
        command.process_group(0).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut holder = Self { process: command.spawn().unwrap(), address: String::new() };
        let output = BufReader::new(holder.process.stdout.as_mut().unwrap());
        let address = output.lines().find_map(|line| Some(line.unwrap().split_once("address=")?.1.to_owned()));
        holder.address = address.expect("the other process starts a node");
        holder
    }

    /// Kills the process and its group, as a test runner does after a timeout, and waits until `is_clean` holds.
    pub(crate) fn kill_and_wait_until(mut self, is_clean: impl Fn() -> bool) {
        assert!(!is_clean(), "there is nothing to clean up");
        kill_process_group(Pid::from_child(&self.process), Signal::KILL).unwrap();
        self.process.wait().unwrap();
        let killed = Instant::now();
        while !is_clean() {
            assert!(killed.elapsed() < DEADLINE, "the node at {} was left behind", self.address);
            std::thread::sleep(Duration::from_millis(20));
        }
    }
}

#[test]
#[ignore = "not a test: the process of a Holder"]
fn hold_a_node() {
    let node = Node::start().unwrap();
    println!("address={}", node.address());
    std::io::stdin().read_line(&mut String::new()).unwrap();
}

/// Returns the median time of 21 starts.
pub(crate) fn time_of_start(start: impl Fn() -> Node) -> Duration {
    const STARTS: usize = 21;
    let mut times = Vec::new();
    for _ in 0..STARTS {
        let began = Instant::now();
        let node = start();
        times.push(began.elapsed());
        serves_all_protocols(&node);
    }
    times.sort_unstable();
    times.swap_remove(STARTS / 2)
}
