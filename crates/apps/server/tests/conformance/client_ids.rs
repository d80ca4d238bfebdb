//! A client id of JMS has one connection in a cluster.

use highwater_net::Stream;

use super::cluster::{Cluster, pass_seconds, simulate};
use super::machine::Power;
use crate::amqp::session::Session;

async fn connect(cluster: &Cluster, node: usize) -> Option<Session> {
    Session::begin(Stream::tunnel(cluster.connect(node, "amqp")?), &cluster.plain_login(), Some("shop")).await
}

#[test]
fn an_id_that_was_taken_during_a_freeze_is_given_up_unless_its_first_client_has_left() {
    for has_left in [false, true] {
        simulate(3, async |cluster| {
            let mut first = connect(cluster, 1).await;
            assert!(first.is_some() && connect(cluster, 2).await.is_none());
            cluster.set(1, Power::Frozen);
            let mut second = connect(cluster, 2).await;
            assert!(second.is_some());
            first.take_if(|_| has_left);
            cluster.mend().await;
            pass_seconds(15).await;
            let mut open = 0;
            for session in [&mut first, &mut second].into_iter().flatten() {
                open += usize::from(session.declare().await.is_some());
            }
            assert_eq!(open, 1);
        });
    }
}
