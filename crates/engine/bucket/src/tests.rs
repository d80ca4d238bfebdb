//! Tests of objects in a directory and in memory, of locations, and of what is reported.
#![allow(clippy::disallowed_methods, reason = "the tests look at files as an operator would")]

mod mounts;
mod owners;
mod s3;

use std::os::unix::fs::PermissionsExt;

use bytes::Bytes;
use futures_util::TryStreamExt;
use highwater_types::ClusterId;
use object_store::throttle::{ThrottleConfig, ThrottledStore};

use super::*;

const CLUSTER: ClusterId = ClusterId::from_bytes([1; 16]);

fn parts(text: &'static str) -> Vec<Bytes> {
    text.split_inclusive(' ').map(Bytes::from).collect()
}

#[track_caller]
fn says<T: fmt::Debug>(result: Result<T>, words: &str) -> String {
    let text = result.unwrap_err().to_string();
    assert!(text.contains(words), "{text}");
    text
}

async fn owned(bucket: Bucket) -> Bucket {
    bucket.take_over(CLUSTER).await.unwrap();
    bucket
}

fn in_directory(path: &std::path::Path) -> Bucket {
    Bucket::open(&Location::directory(path), BucketOptions::default()).unwrap()
}

#[tokio::test]
async fn a_directory_and_memory_behave_alike() {
    let folder = tempfile::tempdir().unwrap();
    std::fs::create_dir(folder.path().join("x")).unwrap();
    for bucket in [Bucket::in_memory(), owned(in_directory(&folder.path().join("x/../my bücket #1 100%/"))).await] {
        for key in ["t/b/2", "t/b/1", "t/bb/1"] {
            bucket.create(key, parts("old")).await.unwrap();
        }
        bucket.put("t/b/1", parts("one two")).await.unwrap();
        assert!(bucket.create("t/b/1", parts("other")).await.unwrap_err().is_existing());
        assert_eq!(bucket.get("t/b/1").await.unwrap(), "one two");
        for (range, expected) in [(2..5, "e t"), (4..99, "two"), (7..9, ""), (3..3, "")] {
            let pieces: Vec<Bytes> = bucket.read("t/b/1", range).await.unwrap().try_collect().await.unwrap();
            assert_eq!(pieces.concat(), expected.as_bytes());
        }
        assert_eq!(bucket.list("t/b").await.unwrap(), ["t/b/1", "t/b/2"]);
        assert_eq!(bucket.directories("t").await.unwrap(), ["t/b", "t/bb"]);
        says(bucket.delete_all("").await, "as a whole");
        says(bucket.delete_all("t/..").await, "cannot have the key");

        bucket.note_damage("t/b/9", "it is missing".to_owned());
        bucket.delete_all("t/b").await.unwrap();
        bucket.delete("t/b/1").await.unwrap();
        assert!(bucket.read("t/b/1", 0..1).await.is_err_and(|error| error.is_missing()));
        assert_eq!(bucket.directories("t").await.unwrap(), ["t/bb"]);
        assert_eq!((bucket.problems(), bucket.counts(Operation::Get).failures), (vec![], 0));
    }
}

#[tokio::test]
async fn a_directory_is_private_and_keeps_no_unfinished_upload() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("bucket");
    assert_eq!((in_directory(&path).owner().await.unwrap(), path.exists()), (None, false));
    let bucket = owned(in_directory(&path)).await;
    assert_eq!(path.metadata().unwrap().permissions().mode() & 0o077, 0);
    let large = Bytes::from("0123456".repeat(400_000));
    bucket.put("t/large", vec![large.clone()]).await.unwrap();
    assert!(bucket.get("t/large").await.unwrap() == large);
    for name in ["t/a#1", "t/a#2", "t/b#1"] {
        std::fs::write(path.join(name), "half").unwrap();
    }
    bucket.delete("t/a").await.unwrap();
    assert_eq!(std::fs::read_dir(path.join("t")).unwrap().count(), 2);
    bucket.delete_all("t").await.unwrap();
    assert!(!path.join("t").exists());
}

#[tokio::test(start_paused = true)]
async fn slow_and_failed_requests_are_reported_until_one_does_better() {
    let store = Arc::new(ThrottledStore::new(InMemory::new(), ThrottleConfig::default()));
    let bucket = owned(Bucket::on(store.clone(), BucketOptions::default())).await;
    for (seconds, is_slow, failures) in [(6, true, 0), (60, true, 1), (1, false, 0), (60, true, 1)] {
        store.config_mut(|config| config.wait_put_per_call = Duration::from_secs(seconds));
        assert_eq!(bucket.put("a", parts("a")).await.is_ok(), failures == 0);
        bucket.get("a").await.unwrap();
        assert_eq!((bucket.slowness().is_some(), bucket.failures().len()), (is_slow, failures));
    }
    (0..100).for_each(|key| bucket.note_damage(&key.to_string(), "damaged".to_owned()));
    assert_eq!((bucket.damage().len(), bucket.counts(Operation::Put).failures), (16, 2));
    tokio::time::advance(Duration::from_hours(1)).await;
    assert_eq!(bucket.problems(), [""; 0]);

    store.config_mut(|config| config.wait_get_per_call = Duration::from_secs(2));
    says(bucket.delete("a").await, "too slow to confirm its owner");
}

#[test]
fn the_name_of_a_virtual_hosted_bucket_precedes_the_host() {
    let hosted = |endpoint| location::virtual_host(endpoint, "history");
    assert_eq!(hosted("https://s3.example:9000/").unwrap(), "https://history.s3.example:9000");
    assert_eq!(["http://127.0.0.1:9000", "http://[::1]"].map(hosted), [None, None]);
}

#[test]
fn a_mistyped_url_is_no_directory() {
    let parse = |url| Location::parse(url, S3Options::default()).map(|location| location.to_string());
    for (url, shown) in [("s3://b/x/y/", "s3://b/x/y"), ("s3://b", "s3://b/"), ("file:///a", "/a"), ("./a:b", "./a:b")]
    {
        assert_eq!(parse(url).as_deref(), Some(shown));
    }
    for url in ["", "s3:/b", "S3://b", "gs://b", "s3://", "s3://key:secret@b", "s3://b/../c", "file://a"] {
        assert_eq!(parse(url), None, "{url}");
    }
    assert!(["http://[::1]:9000", "https://s3.example/path"].into_iter().all(is_endpoint));
    assert!(!["minio:9000", "http://a:b@c", "http://a:port", "http://:1", "ftp://a"].into_iter().any(is_endpoint));
}
