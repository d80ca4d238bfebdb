//! Tests of the right to write.

use futures_util::future::join_all;
use highwater_types::BucketId;
use object_store::ObjectStoreExt;

use super::*;

const OTHER: ClusterId = ClusterId::from_bytes([2; 16]);
const ID: BucketId = BucketId::from_bytes([3; 16]);
const OTHER_ID: BucketId = BucketId::from_bytes([4; 16]);

/// Returns a store whose answers take a moment, and two nodes that use it.
fn shared() -> (Arc<dyn ObjectStore>, [Bucket; 2]) {
    let config = ThrottleConfig { wait_get_per_call: Duration::from_millis(10), ..ThrottleConfig::default() };
    let store: Arc<dyn ObjectStore> = Arc::new(ThrottledStore::new(InMemory::new(), config));
    (store.clone(), [(); 2].map(|()| Bucket::on(store.clone(), BucketOptions::default())))
}

#[tokio::test(start_paused = true)]
async fn of_two_clusters_one_gets_an_empty_bucket() {
    let (store, [one, two]) = shared();
    let (won, lost) = tokio::join!(biased; one.claim(CLUSTER, ID), two.claim(OTHER, OTHER_ID));
    assert_eq!((won.unwrap(), two.claim(CLUSTER, OTHER_ID).await.unwrap()), (ID, ID));
    says(lost, &format!("belongs to cluster {CLUSTER}"));
    says(two.put("a", parts("a")).await, "has not claimed it");
    let stored = store.get(&"owners/1".into()).await.unwrap().bytes().await.unwrap();
    assert_eq!(stored, format!("cluster {CLUSTER} bucket {ID} 8fade85c\n"));
}

#[tokio::test(start_paused = true)]
async fn the_old_owner_changes_nothing_once_a_takeover_has_returned() {
    let (_, [old, new]) = shared();
    old.write_as(CLUSTER, old.claim(CLUSTER, ID).await.unwrap());
    old.put("a", parts("kept")).await.unwrap();
    for _ in 0..2 {
        new.take_over(OTHER).await.unwrap();
        for refused in [old.delete("a"), old.put("a", parts("lost")), old.create("b", parts("b")), old.check_writable()]
        {
            says(refused.await, "was taken over");
        }
    }
    new.put("c", parts("c")).await.unwrap();
    assert_eq!(new.list("").await.unwrap(), ["a", "c", "owners/1", "owners/2"]);
    assert_eq!((old.owner().await.unwrap(), new.claim(OTHER, OTHER_ID).await.unwrap()), (Some(OTHER), ID));
}

#[tokio::test(start_paused = true)]
async fn an_emptied_or_swapped_bucket_is_not_written_to() {
    let (store, [bucket, _]) = shared();
    bucket.write_as(CLUSTER, ID);
    says(bucket.put("a", parts("a")).await, "emptied");
    store.put(&"photos/1".into(), "photo".into()).await.unwrap();
    says(bucket.claim(CLUSTER, ID).await, "has no owner");
    store.delete(&"photos/1".into()).await.unwrap();
    bucket.claim(CLUSTER, OTHER_ID).await.unwrap();
    says(bucket.put("a", parts("a")).await, &format!("bucket.replaces = \"{ID}\""));
}

#[tokio::test(start_paused = true)]
async fn a_damaged_claim_stops_writes_until_it_is_mended_as_the_error_says() {
    let (store, [bucket, _]) = shared();
    store.put(&"owners/1".into(), "clus".into()).await.unwrap();
    bucket.write_as(CLUSTER, bucket.claim(CLUSTER, ID).await.expect("nothing belongs to the damaged claim"));
    store.put(&"owners/2".into(), format!("cluster {CLUSTER} bucket {ID} 0").into()).await.unwrap();
    says(bucket.owner().await, "damaged object owners/2");
    let error = says(bucket.check_writable().await, "damaged object owners/2");
    store.put(&"owners/2".into(), error.split('\'').nth(1).unwrap().to_owned().into()).await.unwrap();
    bucket.check_writable().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn writers_share_the_check_before_their_uploads() {
    let (_, [first, bucket]) = shared();
    bucket.write_as(CLUSTER, first.claim(CLUSTER, ID).await.unwrap());
    for _ in 0..2 {
        join_all((0..10).map(|_| bucket.put("a", parts("a")))).await.into_iter().for_each(Result::unwrap);
    }
    assert_eq!(bucket.counts(Operation::Get).requests, 2 + 20 * 2, "one check before all uploads, and one after each");
    assert_eq!(bucket.counts(Operation::Put), Counts { requests: 20, failures: 0, bytes: 20 });
}

#[tokio::test(start_paused = true)]
async fn an_upload_fails_if_the_bucket_is_emptied_after_the_last_check() {
    let (store, [bucket, _]) = shared();
    bucket.write_as(CLUSTER, bucket.claim(CLUSTER, ID).await.unwrap());
    bucket.check_writable().await.unwrap();
    store.delete(&"owners/1".into()).await.unwrap();
    says(bucket.put("t/a", parts("a")).await, "no claim in owners/");
    says(bucket.delete("t/a").await, "no claim in owners/");
}

#[tokio::test(start_paused = true)]
async fn the_last_claim_counts_without_the_earlier_ones_and_only_a_bucket_without_any_is_claimed_again() {
    let (store, [old, new]) = shared();
    old.write_as(CLUSTER, old.claim(CLUSTER, ID).await.unwrap());
    new.take_over(OTHER).await.unwrap();
    store.delete(&"owners/1".into()).await.unwrap();
    new.put("t/a", parts("a")).await.unwrap();
    says(old.claim_again(CLUSTER, OTHER_ID).await, &format!("belongs to cluster {OTHER}"));

    store.delete(&"owners/2".into()).await.unwrap();
    says(new.verify(OTHER, ID).await, &format!("bucket.replaces = \"{ID}\", which claims it again"));
    says(new.claim(OTHER, OTHER_ID).await, "has no owner");
    new.write_as(OTHER, new.claim_again(OTHER, OTHER_ID).await.unwrap());
    new.put("t/b", parts("b")).await.unwrap();
    assert_eq!(new.list("").await.unwrap(), ["owners/1", "t/a", "t/b"]);
}
