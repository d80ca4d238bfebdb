//! Invalid command lines, missing topics and partitions, and unreachable servers: the messages and the exit codes.

use highwater_tests::{Outcome, highwater};

use crate::{BINARY, Fixture, refused, silent_address};

/// Runs a subcommand without a server.
fn alone(arguments: &[&str]) -> Outcome {
    highwater(BINARY, silent_address(), arguments, b"")
}

#[test]
fn a_wrong_command_line_is_refused_by_name() {
    refused(&alone(&["produce"]), 2, &["<TOPIC>"]);
    refused(&alone(&["produce", "t", "--akcs", "quorum"]), 2, &["--akcs", "--acks"]);
    refused(&alone(&["produce", "t", "--acks", "most"]), 2, &["most", "none", "leader", "quorum"]);
    refused(&alone(&["produce", "t", "-k", "a", "-K", ":"]), 2, &["cannot be used with"]);
    refused(&alone(&["produce", "t", "-H", "no-value"]), 2, &["no-value", "NAME=VALUE"]);
    refused(&alone(&["topic", "create", "a/b"]), 2, &["a/b", "topic name"]);
    refused(&alone(&["consume", "t", "--offset", "middle"]), 2, &["middle", "'start'", "'end'", "@"]);
    refused(&alone(&["consume", "t", "--offset", "@noon"]), 2, &["@noon", "RFC 3339"]);
    refused(&alone(&["consume", "t", "-f", "%q"]), 2, &["%q", "%s"]);
    refused(&alone(&["consume", "t", "--group", "g", "--partition", "1"]), 2, &["--group", "--partition"]);
    refused(&alone(&["consume", "t", "-o", "json", "-f", "%s"]), 2, &["--output", "--format"]);
    refused(&alone(&["produce", "t", "-K", ""]), 2, &["separator"]);
    refused(&alone(&["produce", "t", "value", "--file", "f"]), 2, &["--file"]);
    for header in ["delay=soon", "TTL=long", "Priority=high", "deliver-at=noon", "deliver-at=1769846400"] {
        refused(&alone(&["produce", "t", "-H", header]), 2, &[header]);
    }
    refused(&alone(&["consume", "t", "--instance-id", "a"]), 2, &["--group"]);
    refused(&alone(&["topic", "delete", "t"]), 2, &["--yes"]);
    refused(&alone(&["topic", "create", "t", "-c", "retention"]), 2, &["retention", "KEY=VALUE"]);
    refused(&alone(&["group", "list", "--state", "asleep"]), 2, &["asleep", "stable", "empty"]);
    refused(&alone(&["group", "seek", "g", "--to", "start"]), 2, &["--topic"]);
    refused(&alone(&["group", "seek", "g", "--topic", "t"]), 2, &["--to", "--by"]);
    refused(&alone(&["group", "seek", "g", "--topic", "t", "--to", "middle"]), 2, &["middle", "'start'", "@-15m"]);
    // The output of `date +%s`, which would be in January 1970 as milliseconds.
    let seconds = ["1970-01-21", "2026-01-31", "1769846400000"];
    refused(&alone(&["group", "seek", "g", "--topic", "t", "--to", "@1769846400"]), 2, &seconds);
    refused(&alone(&["consume", "t", "--offset", "@1769846400"]), 2, &seconds);
    refused(&alone(&["group", "delete", "g"]), 2, &["--yes", "group g"]);
    refused(&alone(&["bench", "produce", "--count", "many"]), 2, &["many"]);
    refused(&alone(&["frobnicate"]), 2, &["frobnicate"]);
    refused(&alone(&["list"]), 2, &["'topic list'", "'group list'"]);
    assert!(!alone(&["user", "create"]).stderr.contains("tip"), "nothing is like it");
}

#[test]
fn help_lists_what_there_is_and_nothing_else() {
    let help = alone(&["--help"]).ok();
    let verbs = "dev server topic group queue dlq message produce consume health config dump bench cluster profile \
                 completions man user token acl quota";
    for verb in verbs.split(' ').chain(["Exit codes"]) {
        assert!(help.text().contains(verb), "{verb}");
    }
    assert_eq!(alone(&["--version"]).ok().text(), concat!("highwater ", env!("CARGO_PKG_VERSION"), "\n"));
}

#[test]
fn a_server_that_does_not_answer_is_named() {
    let address = silent_address();
    refused(&alone(&["topic", "list"]), 4, &[address, "highwater dev", "--server"]);
    refused(&alone(&["group", "list"]), 4, &[address, "highwater dev", "--server"]);
    refused(&alone(&["consume", "t", "--exit-at-end"]), 4, &[address]);
    refused(&highwater(BINARY, address, &["produce", "t"], b"line\n"), 4, &[address]);
}

#[test]
fn health_is_that_of_one_node_now() {
    let fixture = Fixture::new();
    assert_eq!(fixture.text(&["health"]), format!("{} serves\n", fixture.node.address()));
    refused(&alone(&["health"]), 4, &[silent_address()]);
    refused(&alone(&["health", "--server", "127.0.0.1:1,127.0.0.1:2"]), 2, &["127.0.0.1:1,127.0.0.1:2", "HOST:PORT"]);
    // This listener accepts connections but never answers, like a node that is still recovering.
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = silent.local_addr().unwrap().to_string();
    refused(&alone(&["health", "--server", &address, "--timeout", "200ms"]), 1, &[&address, "200ms", "starting"]);
    let waited = ["health", "--server", &address, "--timeout", "50ms", "--wait", "500ms"];
    refused(&alone(&waited), 1, &[&address, "50ms"]);
}

#[test]
fn what_is_not_there_has_an_exit_code_of_its_own() {
    let fixture = Fixture::new();
    refused(&fixture.run(&["consume", "absent", "--exit-at-end"]), 3, &["absent", "topic create absent"]);
    refused(&fixture.run(&["produce", "a/b"]), 2, &["a/b", "topic name"]);
    refused(&fixture.run(&["topic", "describe", "absent"]), 3, &["absent"]);
    refused(&fixture.run(&["topic", "delete", "absent", "--yes"]), 3, &["absent"]);
    refused(&fixture.run_with(&["produce", "absent"], b"x\n"), 3, &["absent", "topic create absent"]);
    for topic in ["orders", "t"] {
        fixture.topic(topic);
    }
    refused(&fixture.run(&["topic", "describe", "ordres"]), 3, &["ordres", "did you mean 'orders'?"]);
    refused(&fixture.run(&["consume", "order", "--exit-at-end"]), 3, &["did you mean 'orders'?"]);
    fixture.run(&["queue", "set", "t", "-g", "mail"]).ok();
    refused(&fixture.run(&["queue", "peek", "t", "-g", "mial"]), 3, &["did you mean 'mail'?"]);
    refused(&fixture.run(&["group", "describe", "mail"]), 3, &["queue stats t --group mail"]);
    fixture.produce("t", b"one\ntwo\n");
    refused(&fixture.run(&["consume", "t", "--partition", "7", "--exit-at-end"]), 3, &["7"]);
    refused(&fixture.run(&["consume", "t", "--offset", "99", "--exit-at-end"]), 3, &["99", "0", "2"]);
    refused(&fixture.run_with(&["produce", "t", "--partition", "7"], b"x\n"), 3, &["7"]);
}

#[test]
fn of_several_servers_the_first_that_answers_is_used() {
    let fixture = Fixture::new();
    fixture.topic("t");
    let servers = format!("{},{}", silent_address(), fixture.node.address());
    let listed = alone(&["topic", "list", "--server", &servers]).ok();
    assert!(listed.text().contains("\nt "), "{}", listed.text());
}
