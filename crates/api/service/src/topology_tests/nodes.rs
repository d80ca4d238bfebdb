//! A change applies on all nodes when it is answered, and a queue in memory ends with its connection or its node.

use futures_util::FutureExt;
use tokio::time::timeout;

use super::*;

impl Member {
    fn revision(&self) -> u64 {
        self.node.router().image().revision().unwrap().get()
    }

    fn routes(&self, key: &str) -> bool {
        !self.node.router().image().topology().route("/", "amq.direct", key, None).unwrap().targets.is_empty()
    }

    fn cut_from(&self, others: [&Self; 2], network: &MemoryNetwork) {
        others.iter().for_each(|other| network.cut(&self.address, &other.address));
    }

    async fn until_queues(&self, count: usize) {
        let mut images = self.node.controller().every_image();
        images.wait_for(|image| image.topology().queues().count() == count).await.unwrap();
    }
}

#[test]
fn a_binding_and_its_repetition_wait_for_a_slow_node() {
    with_cluster(async |[controller, entry, slow], network| {
        let vhost = connect(&entry.client);
        vhost.declare_queue(exclusive("q")).await.unwrap();
        slow.cut_from([&controller, &entry], network);
        let [mut first, mut repeated] = [(); 2].map(|()| vhost.bind(binding("amq.direct", "q", "k")));
        assert!(timeout(Duration::from_millis(200), &mut first).await.is_err());
        assert!(entry.routes("k") && !slow.routes("k"));
        assert!(timeout(Duration::from_millis(100), &mut repeated).await.is_err());
        network.heal_all();
        repeated.await.unwrap();
        assert!(slow.routes("k"));
        first.await.unwrap();

        // Now a repetition needs no other node.
        assert_eq!(vhost.bind(binding("amq.direct", "q", "k")).now_or_never(), Some(Ok(())));
        assert!(matches!(vhost.declare_queue(exclusive("q")).now_or_never(), Some(Ok((_, false)))));
    });
}

#[test]
fn a_lost_node_delays_one_change_and_loses_its_queues() {
    for position in [0, 1] {
        with_cluster(async |mut members, network| {
            members.swap(position, 0);
            let [lost, entry, other] = &members;
            let vhost = connect(&entry.client);
            connect(&lost.client).declare_queue(exclusive("moved")).await.unwrap();
            assert_eq!(vhost.declare_queue(exclusive("moved")).await.unwrap_err().kind, RefusalKind::Locked);

            lost.cut_from([entry, other], network);
            vhost.declare_queue(exclusive("first")).await.unwrap();
            assert!(lost.client.is_turned_away(), "a node without the change still serves");
            timeout(Duration::from_millis(40), vhost.declare_queue(exclusive("moved"))).await.unwrap().unwrap();
            vhost.bind(binding("amq.direct", "moved", "k")).await.unwrap();

            network.heal_all();
            lost.node.peers().until_isolated(false).await;

            assert!(lost.routes("k"));
            connect(&lost.client).declare_queue(exclusive("back")).await.unwrap();
        });
    }
}

#[test]
fn a_client_of_a_failed_node_declares_its_queue_at_the_next_one() {
    with_cluster(async |[controller, entry, lost], network| {
        connect(&lost.client).declare_queue(exclusive("q")).await.unwrap();
        lost.cut_from([&controller, &entry], network);
        network.vanish(&lost.address);
        while entry.node.peers().is_connected(lost.node.identity().node) {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        assert!(connect(&entry.client).declare_queue(exclusive("q")).await.unwrap().1);
    });
}

#[test]
fn a_new_start_deletes_the_queues_of_the_last_one() {
    with_cluster(async |[controller, before, _other], _| {
        let (old, _) = connect(&before.client).declare_queue(exclusive("q")).await.unwrap();
        connect(&before.client).declare_queue(DeclareQueue::default()).await.unwrap();
        connect(&controller.client).declare_queue(exclusive("stays")).await.unwrap();
        // Only the service starts again, as if the node had been too quick to be fenced.
        before.shutdown.request();
        let after = Member::serve(before.node, before.address);
        assert_ne!(connect(&after.client).declare_queue(exclusive("q")).await.unwrap().0.id, old.id);
        controller.until_queues(2).await;
        assert!(connect(&after.client).queues().iter().map(|queue| &queue.name).eq(["q", "stays"]));
    });
}

#[test]
fn a_queue_that_arrives_after_the_end_of_its_connection_is_deleted() {
    with_cluster(async |[controller, _second, _third], _| {
        let vhost = connect(&controller.client);
        assert!(vhost.declare_queue(exclusive("late")).now_or_never().is_none());
        controller.close(&vhost).await;
        controller.until_queues(1).await;
        controller.until_queues(0).await;
    });
}

#[test]
fn concurrent_declarations_share_entries_and_wake_few_watchers() {
    with_cluster(async |[controller, second, _third], _| {
        let vhost = connect(&controller.client);
        vhost.declare_queue(exclusive("first")).await.unwrap();
        let (before, mut images) = (controller.revision(), second.node.controller().image());
        images.mark_unchanged();
        let declared =
            join_all((0..200).map(|number| vhost.declare_queue(exclusive(&format!("q{}", number / 2))))).await;
        assert_eq!(declared.into_iter().filter(|result| result.as_ref().unwrap().1).count(), 100);
        assert_eq!(images.borrow().topology().queues().count(), 101);
        controller.close(&vhost).await;
        assert_eq!(images.borrow().topology().queues().count(), 0);
        assert!(controller.revision() - before < 20 && !images.has_changed().unwrap());
    });
}
