//! The most expensive requests of every front against a node under a cap on memory: the checks in `tests/guards`.

use crate::sqs_clients::run_pytest;

/// The tests' build of the fronts is not optimized, and several times slower. `just test-guards` allows one second.
const WAIT: &str = "--seconds=5";
/// The forms that take the most memory. `just test-guards` sends all.
const FORMS: &str = "--forms=most equal|some different|beside|JSON";
const OWN_PORTS: &str = "grpc or kafka or amqp or redis";

#[test]
fn no_call_of_grpc_stops_a_node() {
    run_pytest("guards", &[WAIT, FORMS, "test_operations.py", "-k", "grpc"], |_| {});
}

#[test]
fn no_request_to_another_binary_protocol_stops_a_node() {
    run_pytest("guards", &[WAIT, FORMS, "test_operations.py", "-k", &format!("({OWN_PORTS}) and not grpc")], |_| {});
}

#[test]
fn no_request_to_the_http_port_stops_a_node() {
    run_pytest("guards", &[WAIT, FORMS, "test_operations.py", "-k", &format!("not ({OWN_PORTS})")], |_| {});
}

#[test]
fn no_stored_data_stops_a_node() {
    run_pytest("guards", &[WAIT, "test_stored.py", "test_stored_lists.py", "test_stored_fanout.py"], |_| {});
}

#[test]
fn no_queue_groups_stop_a_node() {
    run_pytest("guards", &[WAIT, "test_queue_groups.py"], |_| {});
}

#[test]
fn the_budgets_together_stop_no_node() {
    run_pytest("guards", &[WAIT, "test_together.py"], |_| {});
}

#[test]
fn the_work_of_one_user_takes_turns() {
    run_pytest("guards", &[WAIT, "test_turns.py", "test_slow_disk.py"], |_| {});
}

#[test]
fn no_compressed_records_stop_a_node() {
    run_pytest("guards", &[WAIT, "test_stored_compressed.py"], |_| {});
}
