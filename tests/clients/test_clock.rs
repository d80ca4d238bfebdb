//! The clock of `highwater dev --test-clock`, with a client of each protocol: the checks in `tests/clock_clients`.

use crate::sqs_clients::run_pytest;

#[test]
fn every_protocol_follows_the_test_clock() {
    run_pytest("clock_clients", &[], |_| {});
}
