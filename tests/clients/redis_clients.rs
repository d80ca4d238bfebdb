//! redis-py and node-redis against real nodes: the checks in `tests/redis_clients`, which start the nodes themselves. If a
//! client cannot be installed, its tests print SKIPPED.

use highwater_tests::examples::Kit;

use crate::sqs_clients::pytest_in;

#[test]
fn the_clients_work_with_one_node() {
    pytest_in("redis_clients", Kit::Redis, &["-m", "not own_nodes", "--nodes=1"]);
}

#[test]
fn the_clients_work_with_three_nodes() {
    pytest_in("redis_clients", Kit::Redis, &["-m", "not own_nodes", "--nodes=3"]);
}

#[test]
fn the_clients_work_with_logins_and_through_kills() {
    pytest_in("redis_clients", Kit::Redis, &["-m", "own_nodes"]);
}
