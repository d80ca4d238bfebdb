//! Agrees with the other nodes on the bucket, and reports its problems in the health of the cluster.
//!
//! Invariant: this node writes only while the metadata says that the other nodes have found the same bucket.
//! Never: makes a request to a bucket that is agreed on and was intact.

use std::time::Duration;

use futures_util::FutureExt;
use highwater_bucket::{Bucket, BucketError};
use highwater_metadata::{BucketFound, Command, MetadataImage};
use highwater_tier::TierError;
use highwater_types::{BucketId, ClusterId, FeatureLevel, NodeId, NodeUuid};
use tokio::time::{sleep, timeout};

use super::conditions::Upkeep;
use super::{Node, NodeOptions};
use crate::clock::Clock;
use crate::cluster_description::ClusterDescription;
use crate::controller::ControllerHandle;
use crate::controller::health::{NodeProblem, node_list};
use crate::restore::{RestoreError, is_stored_by};
use crate::router::Router;

const WORK: &str = "the bucket";
const REPORT_INTERVAL: Duration = Duration::from_secs(1);
const RETRY_PAUSE: Duration = Duration::from_secs(2);
/// The time that other nodes have to find the bucket before health names them.
const PATIENCE: Duration = Duration::from_secs(5);

#[derive(Debug, thiserror::Error)]
enum Obstacle {
    #[error(transparent)]
    Bucket(#[from] BucketError),
    #[error(transparent)]
    Content(#[from] RestoreError),
    #[error(
        "uploads wait for the nodes [{}], which have not found the cluster's bucket: give them the same bucket.url",
        node_list(.0)
    )]
    Awaited(Vec<NodeId>),
}

struct Agreement {
    bucket: Bucket,
    replaces: Option<BucketId>,
    cluster: ClusterId,
    node: NodeUuid,
    router: Router,
    controller: ControllerHandle,
    clock: Clock,
    upkeep: Upkeep,
}

impl Node {
    pub(super) fn watch_bucket(&self, options: &NodeOptions) {
        let (router, description) = (self.router.clone(), self.cluster_description.clone());
        let task = match options.tier.as_ref().map(|tier| (tier.bucket().clone(), tier.replaced())) {
            None => report_absence(router, description).boxed(),
            Some((bucket, replaces)) => {
                let agreement = Agreement {
                    bucket: bucket.clone(),
                    replaces,
                    cluster: self.identity.cluster,
                    node: self.identity.uuid,
                    router,
                    controller: self.metadata.controller.clone(),
                    clock: options.clock.clone(),
                    upkeep: self.failures.upkeep.clone(),
                };
                futures_util::future::join(agreement.keep(), report(bucket, description)).map(drop).boxed()
            }
        };
        self.failures.spawn_background(&self.tasks, "bucket", task);
    }
}

/// Returns the cluster's bucket, and the nodes for which uploads wait.
fn state(image: &MetadataImage) -> Option<(BucketId, Vec<NodeId>)> {
    image.shared_bucket().map(|shared| (shared.id, shared.awaited(image)))
}

impl Agreement {
    async fn keep(self) {
        self.router.until(|image| image.feature_level() >= FeatureLevel::TWELVE).await;
        loop {
            let image = self.router.image();
            let seen = state(&image);
            let awaited = seen.clone().map(|(_, nodes)| nodes).filter(|nodes| !nodes.is_empty()).map(Obstacle::Awaited);
            match (&seen, &awaited) {
                (_, Some(awaited)) => self.bucket.withhold_writes(awaited.to_string()),
                (Some((id, _)), None) => self.bucket.write_as(self.cluster, *id),
                (None, None) => {}
            }
            let confirmed = self.confirm(&image).await;
            drop(image);
            let changed = || self.router.until(|image| state(image) != seen);
            let is_done = matches!(confirmed, Ok(true));
            self.note(confirmed.err());
            if timeout(if is_done { PATIENCE } else { RETRY_PAUSE }, changed()).await.is_err() && is_done {
                self.note(awaited);
                changed().await;
            }
            tokio::task::consume_budget().await;
        }
    }

    /// Looks at the bucket, and reports it to the controller. Returns whether the image has that report already.
    async fn confirm(&self, image: &MetadataImage) -> Result<bool, Obstacle> {
        let shared = image.shared_bucket();
        let id = match shared.map(|shared| shared.id).filter(|id| Some(*id) != self.replaces) {
            Some(id) => self.bucket.verify(self.cluster, id).await.map(|()| id)?,
            None => self.claim(image).await?,
        };
        if shared.is_some_and(|shared| shared.id == id && shared.found_by.contains(&self.node)) {
            return Ok(true);
        }
        let found = BucketFound { node: self.node, id, replaces: self.replaces };
        if let Err(error) = self.controller.submit(Command::NoteBucket(found)).await {
            tracing::debug!(%error, "the controller has not recorded the bucket; trying again soon");
        }
        Ok(false)
    }

    /// A bucket that is claimed again gets a new id, like an empty one. So `bucket.replaces` has no further effect, and
    /// cannot make a later start claim a bare mount point.
    async fn claim(&self, image: &MetadataImage) -> Result<BucketId, Obstacle> {
        let id = BucketId::new(self.clock.unique_id());
        if image.shared_bucket().is_some() && is_stored_by(&self.bucket.unidentified(), image).await? {
            return Ok(self.bucket.claim_again(self.cluster, id).await?);
        }
        Ok(self.bucket.claim(self.cluster, id).await?)
    }

    fn note(&self, obstacle: Option<Obstacle>) {
        self.bucket.note_failure(WORK, obstacle.as_ref().map(ToString::to_string));
        self.upkeep.note(WORK, obstacle.map_or(Ok(()), Err));
    }
}

async fn report(bucket: Bucket, description: ClusterDescription) {
    loop {
        sleep(REPORT_INTERVAL).await;
        description.set_problems(&NodeProblem::BUCKET_FAILING, bucket.failures());
        description.set_problems(&NodeProblem::BUCKET_SLOW, Vec::from_iter(bucket.slowness()));
        description.set_problems(&NodeProblem::BUCKET_VERSIONED, Vec::from_iter(bucket.versioning()));
        description.set_problems(&NodeProblem::OBJECT_DAMAGED, bucket.damage());
    }
}

async fn report_absence(router: Router, description: ClusterDescription) {
    let tiered = |image: &MetadataImage| {
        image.shared_bucket()?;
        image.topics().find(|topic| topic.settings.tiering().is_some()).map(|topic| topic.name.clone())
    };
    loop {
        let topic = tiered(&router.image());
        let texts = topic.iter().map(|topic| format!("topic '{topic}': {}", TierError::NoBucket));
        description.set_problems(&NodeProblem::BUCKET_FAILING, texts.collect());
        router.until(|image| tiered(image) != topic).await;
        sleep(REPORT_INTERVAL).await;
    }
}
