//! The reconciler: carries out what the image requires, which is plans, and the members of the metadata group. It runs on
//! every node, and does nothing while another node leads that group.
//!
//! Never: remembers anything that the next leader would need. That is in the image.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use highwater_metadata::{Member, MetadataImage, metadata_voters};
use highwater_types::NodeId;

use super::ControllerHandle;
use super::health::node_list;
use super::planner::Planner;
use crate::cluster_description::ClusterDescription;
use crate::pace::calm_pause;
use crate::raft::Replica;

/// The pause between two checks for work, unless the image changes before.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// The pause after a change, so that a burst of changes is planned for once.
const SETTLE_PAUSE: Duration = Duration::from_millis(100);

/// Carries out what the image requires, while this node leads the metadata group.
pub(super) async fn run(
    controller: &ControllerHandle,
    description: ClusterDescription,
    stop: impl Future<Output = ()>,
) {
    let replica = &controller.replica;
    tokio::pin!(stop);
    let (mut images, mut leadership) = (controller.image(), replica.leadership());
    let mut planner = Planner::new(controller, description);
    loop {
        let image = Arc::clone(&images.borrow_and_update());
        let serves = leadership.borrow_and_update().serves_writes;
        planner.observe(&image);
        let work = async {
            let mut pause = SETTLE_PAUSE;
            if serves && image.cluster().is_some() {
                keep_members(replica, &image).await;
                if planner.run(&image, replica.members().all_voters()).await {
                    pause = pause.max(calm_pause(image.topics().len()));
                }
            }
            tokio::time::sleep(pause).await;
            // A closed channel is noticed elsewhere; here it only leads to the next check.
            tokio::select! {
                _ = images.changed() => {}
                _ = leadership.changed() => {}
                () = tokio::time::sleep(CHECK_INTERVAL) => {}
            }
        };
        tokio::select! {
            biased;
            () = &mut stop => return,
            () = work => {}
        }
    }
}

/// Makes the right nodes voters of the metadata group, and all others learners.
async fn keep_members(replica: &Replica, image: &MetadataImage) {
    let members = replica.members();
    let now = members.incoming.as_ref().unwrap_or(&members.voters);
    let voters = metadata_voters(image, now);
    let learners: BTreeSet<NodeId> = image.members().map(Member::node).filter(|node| !voters.contains(node)).collect();
    if members.incoming.is_none() && members.voters == voters && members.learners == learners {
        return;
    }
    match replica.set_members(&voters, &learners).await {
        Ok(()) => {
            let (voters, learners) = (node_list(&voters), node_list(&learners));
            tracing::info!(voters, learners, "changed the membership of the metadata group");
        }
        Err(error) => tracing::info!(%error, "the membership of the metadata group has not changed yet; trying again"),
    }
}
