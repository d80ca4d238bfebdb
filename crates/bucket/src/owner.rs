//! Which cluster may write to a bucket.
//!
//! The objects `owners/1`, `owners/2` and so on are claims, which are created only if they are absent and never change.
//! The last one names the owner, and the id by which its nodes tell this bucket from another or an emptied one.
//!
//! Invariant: a deletion begins only within [`LEASE`] of the start of a check, and a new owner waits for twice that time.
//! An upload of the old owner may arrive later, so the keys of two owners must differ.

use std::fmt;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::WeakShared;
use highwater_types::{BucketId, ClusterId};
use object_store::PutMode;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};
use uuid::Uuid;

use crate::threads::now;
use crate::{Bucket, Call, Operation, Result};

const DIRECTORY: &str = "owners";
/// The time for which a check of the owner holds.
const LEASE: Duration = Duration::from_secs(3);
/// The time for which a write waits while the nodes agree on the bucket.
const AGREEMENT_WAIT: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Claim {
    cluster: ClusterId,
    bucket: BucketId,
}

impl fmt::Display for Claim {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ids = format!("cluster {} bucket {}", self.cluster, self.bucket);
        write!(f, "{ids} {:08x}", crc32fast::hash(ids.as_bytes()))
    }
}

impl Claim {
    fn parse(object: &[u8]) -> Option<Self> {
        let text = str::from_utf8(object).ok()?.trim_end();
        let mut ids = text.split(' ').filter_map(|word| Uuid::try_parse(word).ok());
        let claim = Self { cluster: ClusterId::new(ids.next()?), bucket: BucketId::new(ids.next()?) };
        (claim.to_string() == text).then_some(claim)
    }
}

/// All claims in their order, with `None` for a damaged one.
type Claims = Vec<Option<Claim>>;

enum Right {
    /// Nobody else can reach the bucket.
    Private,
    /// Nothing is written, for this reason.
    Withheld(String),
    /// Writes are allowed while this is the last claim.
    As { claim: Claim, checked_until: Option<Instant>, checking: Option<WeakShared<Call<Instant>>> },
}

pub(crate) struct Ownership(watch::Sender<Right>);

impl Ownership {
    pub(crate) fn undecided() -> Self {
        Self(watch::Sender::new(Right::Withheld("the cluster has not claimed it yet".to_owned())))
    }

    pub(crate) fn private() -> Self {
        Self(watch::Sender::new(Right::Private))
    }
}

impl Bucket {
    /// Allows writes as long as the bucket has this id and belongs to this cluster.
    pub fn write_as(&self, cluster: ClusterId, bucket: BucketId) {
        self.0.ownership.0.send_replace(Right::As {
            claim: Claim { cluster, bucket },
            checked_until: None,
            checking: None,
        });
    }

    /// Refuses writes until the next [`Bucket::write_as`].
    pub fn withhold_writes(&self, reason: String) {
        self.0.ownership.0.send_replace(Right::Withheld(reason));
    }

    /// Checks that a write would be allowed. It makes no request if a check was made a moment ago.
    pub fn check_writable(&self) -> Call<()> {
        self.call(|bucket| async move { bucket.lease().await.map(drop) })
    }

    /// Returns the cluster to which the bucket belongs.
    pub fn owner(&self) -> Call<Option<ClusterId>> {
        self.call(|bucket| async move { Ok(bucket.last(&bucket.claims().await?)?.map(|claim| claim.cluster)) })
    }

    /// Returns the id of a bucket that belongs to this cluster. An empty bucket is claimed with the given id.
    pub fn claim(&self, cluster: ClusterId, id: BucketId) -> Call<BucketId> {
        self.call(|bucket| async move {
            let mut claims = bucket.claims().await?;
            if claims.iter().all(Option::is_none) {
                let mut directories = bucket.directories("").await?.into_iter();
                if let Some(found) = directories.find(|name| ![DIRECTORY, "lost+found"].contains(&name.as_str())) {
                    return Err(
                        bucket.error(format!("contains {found:?} and has no owner: set bucket.url to an empty prefix"))
                    );
                }
                claims = bucket.append(&claims, Claim { cluster, bucket: id }).await?;
            }
            bucket.id_for(cluster, &claims)
        })
    }

    /// Checks that the bucket has this id and belongs to this cluster.
    pub fn verify(&self, cluster: ClusterId, id: BucketId) -> Call<()> {
        self.call(|bucket| async move {
            let claims = bucket.claims().await?;
            if claims.last() == Some(&None) {
                let (number, claim) = (claims.len(), Claim { cluster, bucket: id });
                return Err(bucket.error(format!(
                    "has a damaged object {DIRECTORY}/{number}: unless another cluster was restored from this bucket, \
                     replace its content with '{claim}'"
                )));
            }
            if claims.is_empty() || bucket.id_for(cluster, &claims)? != id {
                return Err(bucket.error(format!(
                    "is not the one that this cluster uses, or it was emptied: give all nodes the same bucket, and share a \
                     directory between them. If the cluster's bucket is lost, set bucket.replaces = \"{id}\""
                )));
            }
            Ok(())
        })
    }

    /// Makes a cluster the owner, waits until the previous one must have noticed, and allows writes. It may be repeated.
    pub fn take_over(&self, cluster: ClusterId) -> Call<()> {
        self.call(|bucket| async move {
            let mut claims = bucket.claims().await?;
            let id =
                claims.iter().flatten().last().map_or(BucketId::from_bytes(cluster.to_bytes()), |last| last.bucket);
            let claim = Claim { cluster, bucket: id };
            if claims.last() != Some(&Some(claim)) {
                claims = bucket.append(&claims, claim).await?;
            }
            if claims.len() > 1 {
                tokio::time::sleep(2 * LEASE).await;
            }
            bucket.write_as(cluster, id);
            bucket.lease().await.map(drop)
        })
    }

    /// Checks the right to write, and returns until when the check holds. Concurrent callers share one check.
    pub(crate) async fn lease(&self) -> Result<Instant> {
        let mut rights = self.0.ownership.0.subscribe();
        drop(timeout(AGREEMENT_WAIT, rights.wait_for(|right| !matches!(right, Right::Withheld(_)))).await);
        let (mut known, mut check) = (Ok(now() + LEASE), None);
        self.0.ownership.0.send_modify(|right| match right {
            Right::Private => {}
            Right::Withheld(reason) => known = Err(self.error(format!("is not written to: {reason}"))),
            // With some time left, so that it still holds when the caller uses it.
            Right::As { checked_until: Some(until), .. } if now() + LEASE / 10 < *until => known = Ok(*until),
            Right::As { claim, checking, .. } => {
                let running = checking.as_ref().and_then(WeakShared::upgrade).filter(|check| check.peek().is_none());
                *checking =
                    check.insert(running.unwrap_or_else(|| self.clone().renew(*claim).boxed().shared())).downgrade();
            }
        });
        if let Some(check) = check { check.await } else { known }
    }

    async fn renew(self, checked: Claim) -> Result<Instant> {
        let until = now() + LEASE;
        self.verify(checked.cluster, checked.bucket).await?;
        self.0.ownership.0.send_modify(|right| match right {
            Right::As { claim, checked_until, .. } if *claim == checked => *checked_until = Some(until),
            _ => {}
        });
        Ok(until)
    }

    pub(crate) async fn lease_for_deletion(&self) -> Result<()> {
        if self.lease().await? > now() {
            return Ok(());
        }
        Err(self.error("is too slow to confirm its owner before a deletion: check its server and the network"))
    }

    /// Reads them one by one, because there are few, and a list costs as much as twelve downloads.
    async fn claims(&self) -> Result<Claims> {
        let mut claims = Claims::new();
        loop {
            match self.get(&next_key(&claims)).await {
                Ok(object) => claims.push(Claim::parse(&object)),
                Err(error) if error.is_missing() => return Ok(claims),
                Err(error) => return Err(error),
            }
        }
    }

    /// Tries to add a claim, and returns the claims afterwards.
    async fn append(&self, claims: &Claims, claim: Claim) -> Result<Claims> {
        if let Some(directory) = &self.0.directory {
            self.wait(Operation::Put, 0, Box::pin(directory.create())).await?;
        }
        match self.write_unchecked(&next_key(claims), format!("{claim}\n").into(), PutMode::Create).await {
            Err(error) if !error.is_existing() => Err(error),
            _ => self.claims().await,
        }
    }

    fn last(&self, claims: &Claims) -> Result<Option<Claim>> {
        let damaged = || self.error(format!("has a damaged object {DIRECTORY}/{}: put a copy back", claims.len()));
        claims.last().map(|claim| claim.ok_or_else(damaged)).transpose()
    }

    fn id_for(&self, cluster: ClusterId, claims: &Claims) -> Result<BucketId> {
        match self.last(claims)? {
            Some(last) if last.cluster == cluster => Ok(last.bucket),
            Some(last) if claims.iter().flatten().any(|claim| claim.cluster == cluster) => Err(self.error(format!(
                "was taken over by cluster {}, which may delete its objects: stop this cluster, or give it another prefix",
                last.cluster
            ))),
            Some(last) => Err(self.error(format!(
                "belongs to cluster {}: set bucket.url to another prefix, or restore that cluster from it",
                last.cluster
            ))),
            None => Err(self.error("has lost an object that it had just stored: check its server")),
        }
    }
}

fn next_key(claims: &Claims) -> String {
    format!("{DIRECTORY}/{}", claims.len() + 1)
}
