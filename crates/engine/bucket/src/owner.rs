//! Which cluster may write to a bucket.
//!
//! The objects `owners/1`, `owners/2` and so on are claims, which are created only if they are absent and never change.
//! The last one names the owner, and the id by which its nodes tell this bucket from another or an emptied one. Earlier
//! ones may be missing, because a lifecycle rule removes the oldest objects first.
//!
//! Invariant: a deletion begins only within [`LEASE`] of the start of a check, and a new owner waits for twice that time.
//! An upload of the old owner may arrive later, so the keys of two owners must differ.

use std::collections::BTreeMap;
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
use crate::{Bucket, BucketError, Call, Identity, Operation, Result};

pub(crate) const DIRECTORY: &str = "owners";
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

/// Returns the id of the bucket in an intact claim.
pub(crate) fn bucket_of(object: &[u8]) -> Option<BucketId> {
    Claim::parse(object).map(|claim| claim.bucket)
}

/// The claims by their numbers, with `None` for a damaged one.
#[derive(Default)]
struct Claims(BTreeMap<u64, Option<Claim>>);

impl Claims {
    fn last_number(&self) -> u64 {
        self.0.keys().next_back().copied().unwrap_or(0)
    }

    fn intact(&self) -> impl DoubleEndedIterator<Item = &Claim> {
        self.0.values().flatten()
    }

    fn ends_with(&self, claim: Option<Claim>) -> bool {
        self.0.values().next_back() == Some(&claim)
    }
}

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
            let claims = bucket.claims().await?;
            if claims.intact().next().is_none()
                && let Some(found) = bucket.any_content().await?
            {
                return Err(
                    bucket.error(format!("contains {found:?} and has no owner: set bucket.url to an empty prefix"))
                );
            }
            bucket.claim_unless_owned(claims, Claim { cluster, bucket: id }).await
        })
    }

    /// Does the same with a bucket that may have objects, which the caller has recognised as those of this cluster.
    pub fn claim_again(&self, cluster: ClusterId, id: BucketId) -> Call<BucketId> {
        self.call(|bucket| async move {
            bucket.claim_unless_owned(bucket.claims().await?, Claim { cluster, bucket: id }).await
        })
    }

    async fn claim_unless_owned(&self, mut claims: Claims, claim: Claim) -> Result<BucketId> {
        if claims.intact().next().is_none() {
            claims = self.append(&claims, claim).await?;
        }
        self.id_for(claim.cluster, &claims)
    }

    /// Returns the name of a directory with other objects than claims.
    async fn any_content(&self) -> Result<Option<String>> {
        let mut directories = self.unidentified().directories("").await?.into_iter();
        Ok(directories.find(|name| ![DIRECTORY, "lost+found"].contains(&name.as_str())))
    }

    /// Checks that the bucket has this id and belongs to this cluster.
    pub fn verify(&self, cluster: ClusterId, id: BucketId) -> Call<()> {
        self.call(|bucket| async move {
            let claims = bucket.claims().await?;
            if claims.ends_with(None) {
                let (number, claim) = (claims.last_number(), Claim { cluster, bucket: id });
                return Err(bucket.error(format!(
                    "has a damaged object {DIRECTORY}/{number}: unless another cluster was restored from this bucket, \
                     replace its content with '{claim}'"
                )));
            }
            if claims.0.is_empty() && bucket.any_content().await?.is_some() {
                return Err(bucket.lost_claim(id));
            }
            if claims.0.is_empty() || bucket.id_for(cluster, &claims)? != id {
                return Err(bucket.error(format!(
                    "is not the one that this cluster uses, or it was emptied: give all nodes the same bucket, and share a \
                     directory between them. If the cluster's bucket is lost, set bucket.replaces = \"{id}\""
                )));
            }
            Ok(())
        })
    }

    fn lost_claim(&self, id: BucketId) -> BucketError {
        self.error(format!(
            "has objects, but no claim in {DIRECTORY}/: check that it is mounted, and that no lifecycle rule deletes \
             objects. If it is the cluster's bucket, restart one node with bucket.replaces = \"{id}\", which claims it \
             again with its objects"
        ))
    }

    /// Makes a cluster the owner, waits until the previous one must have noticed, and allows writes. It may be repeated.
    pub fn take_over(&self, cluster: ClusterId) -> Call<()> {
        self.call(|bucket| async move {
            let mut claims = bucket.claims().await?;
            let id = claims.intact().next_back().map_or(BucketId::from_bytes(cluster.to_bytes()), |last| last.bucket);
            let claim = Claim { cluster, bucket: id };
            if !claims.ends_with(Some(claim)) {
                claims = bucket.append(&claims, claim).await?;
            }
            if claims.last_number() > 1 {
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
            Right::Withheld(reason) => known = Err(self.withheld(reason)),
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
        let renewed = self.verify(checked.cluster, checked.bucket).await.map(|()| until);
        self.0.ownership.0.send_modify(|right| match right {
            Right::As { claim, checked_until, .. } if *claim == checked => *checked_until = renewed.clone().ok(),
            _ => {}
        });
        renewed
    }

    /// Checks the right to write by requests that begin now.
    pub(crate) async fn check_owner_again(&self) -> Result<()> {
        let claim = match &*self.0.ownership.0.borrow() {
            Right::Private => return Ok(()),
            Right::Withheld(reason) => return Err(self.withheld(reason)),
            Right::As { claim, .. } => *claim,
        };
        self.clone().renew(claim).await.map(drop)
    }

    fn withheld(&self, reason: &str) -> BucketError {
        self.error(format!("is not written to: {reason}"))
    }

    /// Returns the id that a request has to find, once the nodes agree on it.
    pub(crate) fn expected_id(&self) -> Option<BucketId> {
        match &*self.0.ownership.0.borrow() {
            Right::As { claim, .. } if self.1 == Identity::Checked => Some(claim.bucket),
            _ => None,
        }
    }

    pub(crate) async fn lease_for_deletion(&self) -> Result<()> {
        // A check that had to back off has expired when it ends, and the next one may be quick.
        if self.lease().await? > now() || self.lease().await? > now() {
            return Ok(());
        }
        Err(self.error("is too slow to confirm its owner before a deletion: check its server and the network"))
    }

    /// Reads them one by one, because there are few, and a list costs as much as twelve downloads.
    async fn claims(&self) -> Result<Claims> {
        let bucket = self.unidentified();
        let claims = bucket.claims_from(1).await?;
        if !claims.0.is_empty() {
            return Ok(claims);
        }
        let keys = bucket.list(DIRECTORY).await?;
        match keys.iter().filter_map(|key| key.rsplit_once('/')?.1.parse().ok()).max() {
            Some(last) => bucket.claims_from(last).await,
            None => Ok(claims),
        }
    }

    async fn claims_from(&self, first: u64) -> Result<Claims> {
        let mut claims = Claims::default();
        for number in first..u64::MAX {
            match self.get(&key_of(number)).await {
                Ok(object) => claims.0.insert(number, Claim::parse(&object)),
                Err(error) if error.is_missing() => break,
                Err(error) => return Err(error),
            };
        }
        Ok(claims)
    }

    /// Tries to add a claim, and returns the claims afterwards.
    async fn append(&self, claims: &Claims, claim: Claim) -> Result<Claims> {
        if let Some(directory) = &self.0.directory {
            self.wait(Operation::Put, 0, Box::pin(directory.create())).await?;
        }
        let key = key_of(claims.last_number() + 1);
        match self.unidentified().write_unchecked(&key, format!("{claim}\n").into(), PutMode::Create).await {
            Err(error) if !error.is_existing() => Err(error),
            _ => self.claims().await,
        }
    }

    fn last(&self, claims: &Claims) -> Result<Option<Claim>> {
        let damaged = || self.error(format!("has a damaged object {}: put a copy back", key_of(claims.last_number())));
        claims.0.values().next_back().map(|claim| claim.ok_or_else(damaged)).transpose()
    }

    fn id_for(&self, cluster: ClusterId, claims: &Claims) -> Result<BucketId> {
        match self.last(claims)? {
            Some(last) if last.cluster == cluster => Ok(last.bucket),
            Some(last) if claims.intact().any(|claim| claim.cluster == cluster) => Err(self.error(format!(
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

fn key_of(number: u64) -> String {
    format!("{DIRECTORY}/{number}")
}
