//! The choice of the next server after redirects, unknown leaders and broken connections.

use super::*;
use crate::connection::ConnectOptions;
use crate::error::{ConnectionError, ServerError};
use crate::event::Events;
use crate::testing::{name, wire_error};

fn connections() -> Arc<Connections> {
    let servers = ["a:1".to_owned(), "b:1".to_owned()];
    Arc::new(
        Connections::new(
            &servers,
            ConnectOptions { timeout: Duration::from_secs(1), tls: None, authorization: None },
            Events::default(),
        )
        .unwrap(),
    )
}

fn locator(connections: &Arc<Connections>, leader: Option<&str>) -> LeaderLocator {
    LeaderLocator::for_partition(connections, name(0), leader.map(Arc::from))
}

fn direct(server: &str) -> Route {
    Route { server: server.into(), is_forwarded: false }
}

fn refusal(code: ErrorCode, leader: Option<&str>) -> Failure {
    let error = highwater_proto::v1::Error { leader_address: leader.map(str::to_owned), ..wire_error(code) };
    Failure::Server(ServerError::from_wire(error))
}

#[test]
fn redirects_are_followed_at_once_until_they_form_a_circle() {
    let mut locator = locator(&connections(), None);
    let (a, b) = (Arc::from("a:1"), Arc::from("b:1"));
    for (at, to, waits) in [(&a, &b, false), (&b, &a, false), (&a, &b, true), (&b, &a, true)] {
        let pause = locator.on_failure(at, &refusal(ErrorCode::NotLeader, Some(to)));
        assert_eq!((locator.route(), pause > Duration::ZERO), (direct(to), waits));
    }
    locator.on_success();
    assert!(locator.on_failure(&a, &refusal(ErrorCode::NotLeader, Some("c:1"))).is_zero());
}

#[test]
fn a_server_that_knows_no_leader_is_tried_twice_and_then_another() {
    let mut locator = locator(&connections(), None);
    let (a, unknown) = (Arc::from("a:1"), refusal(ErrorCode::LeaderUnavailable, None));
    assert!(!locator.on_failure(&a, &unknown).is_zero());
    assert_eq!(locator.route(), direct("a:1"));
    locator.on_failure(&a, &unknown);
    assert_eq!(locator.route(), direct("b:1"));
}

#[test]
fn a_leader_that_is_gone_is_searched_elsewhere_without_long_pauses() {
    let mut locator = locator(&connections(), Some("c:1"));
    for _ in 0..20 {
        assert!(locator.on_failure(&Arc::from("c:1"), &Failure::broken("c:1", "reset")) <= SEARCH_PAUSE_MAX);
    }
    assert_eq!(locator.route(), direct("a:1"), "the configured servers are not rotated");
}

#[tokio::test(start_paused = true)]
async fn requests_to_an_unreachable_leader_are_forwarded_until_it_can_be_reached() {
    let connections = connections();
    let (mut first, a, leader) = (locator(&connections, None), Arc::from("a:1"), Arc::from("node-2:7400"));
    let redirect = refusal(ErrorCode::NotLeader, Some(&leader));
    assert!(first.on_failure(&a, &redirect).is_zero());
    assert_eq!(first.route(), direct(&leader));
    connections.mark_unreachable(ConnectionError::new(&leader, "no such name"));
    assert!(first.on_failure(&leader, &Failure::unsent(&leader, "no such name")).is_zero());
    let forwarded = Route { server: Arc::clone(&a), is_forwarded: true };
    assert_eq!(first.route(), forwarded);
    let mut second = locator(&connections, None);
    second.on_failure(&a, &redirect);
    assert_eq!(second.route(), forwarded, "the client already knows that the leader is unreachable");
    // The forwarding node does not find the leader. A new one may be elected, so the search starts again.
    first.on_failure(&a, &refusal(ErrorCode::LeaderUnavailable, None));
    assert_eq!(first.route(), direct(&a));
    second.reachable_leader = Some(Arc::clone(&leader));
    assert!(second.return_to_leader());
    assert_eq!(second.route(), direct(&leader));
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_was_reachable_before_gets_the_time_of_an_election() {
    let mut locator = locator(&connections(), None);
    let (a, c) = (Arc::from("a:1"), Arc::from("c:1"));
    let started_at = clock::now();
    loop {
        locator.on_failure(&a, &refusal(ErrorCode::NotLeader, Some("c:1")));
        let pause = locator.on_failure(&c, &Failure::broken("c:1", "reset"));
        if locator.route().is_forwarded {
            break;
        }
        tokio::time::sleep(pause).await;
    }
    assert!(clock::now() - started_at >= LEADER_UNREACHABLE_AFTER);
}
