//! Reads, writes, lists and deletes objects.

use std::ops::Range;

use bytes::Bytes;
use futures_util::stream::{self, BoxStream};
use futures_util::{StreamExt, TryStreamExt};
use object_store::path::Path;
use object_store::{PutMode, PutPayload};

use crate::store::Target;
use crate::{Bucket, Call, Operation, Result};

/// The most deletions of one call at a time.
const DELETIONS_MAX: usize = 8;

type Body = BoxStream<'static, Result<Bytes>>;

impl Bucket {
    /// Stores an object durably, in place of one with the same key.
    pub fn put(&self, key: &str, parts: Vec<Bytes>) -> Call<()> {
        self.write(key.to_owned(), parts, PutMode::Overwrite)
    }

    /// Stores an object durably, unless one has this key.
    pub fn create(&self, key: &str, parts: Vec<Bytes>) -> Call<()> {
        self.write(key.to_owned(), parts, PutMode::Create)
    }

    /// The check before a write may be seconds old, and the caller may remove the other copies afterwards. So a second one
    /// follows.
    fn write(&self, key: String, parts: Vec<Bytes>, mode: PutMode) -> Call<()> {
        self.call(|bucket| async move {
            bucket.lease().await?;
            bucket.write_unchecked(&key, parts.into_iter().collect(), mode).await?;
            bucket.check_owner_again().await
        })
    }

    pub(crate) async fn write_unchecked(&self, key: &str, content: PutPayload, mode: PutMode) -> Result<()> {
        let (target, bytes) = (self.target(key)?, content.content_length());
        let put =
            || self.request(Operation::Put, bytes, self.0.store.put(target.clone(), content.clone(), mode.clone()));
        self.note_versioning(self.backing_off(put).await?);
        self.count_bytes(Operation::Put, bytes);
        Ok(())
    }

    /// Returns a whole object.
    pub fn get(&self, key: &str) -> Call<Bytes> {
        let key = key.to_owned();
        self.call(|bucket| async move {
            let pieces: Vec<Bytes> = bucket.download(&key, None).await?.try_collect().await?;
            Ok(pieces.concat().into())
        })
    }

    /// Returns a part of an object, for a task of [`Bucket::spawn`]. The stream ends early if the object is too short.
    pub fn read(&self, key: &str, range: Range<u64>) -> Call<Body> {
        let (bucket, key) = (self.clone(), key.to_owned());
        Box::pin(async move {
            if range.is_empty() { Ok(stream::empty().boxed()) } else { bucket.download(&key, Some(range)).await }
        })
    }

    async fn download(&self, key: &str, range: Option<Range<u64>>) -> Result<Body> {
        let target = self.target(key)?;
        let begin = || self.request(Operation::Get, 0, self.0.store.get(target.clone(), range.clone()));
        let pieces = self.backing_off(begin).await?;
        Ok(Box::pin(stream::try_unfold((self.clone(), pieces), |(bucket, mut pieces)| async move {
            let Some(piece) = bucket.wait(Operation::Get, 0, pieces.try_next()).await? else { return Ok(None) };
            bucket.count_bytes(Operation::Get, piece.len());
            Ok(Some((piece, (bucket, pieces))))
        })))
    }

    /// Deletes an object, which need not exist.
    pub fn delete(&self, key: &str) -> Call<()> {
        let key = key.to_owned();
        self.call(|bucket| async move {
            let deleted = bucket.backing_off(|| bucket.delete_once(&key)).await;
            deleted.or_else(|error| if error.is_missing() { Ok(()) } else { Err(error) })?;
            bucket.forget_damage(|damaged| damaged == key);
            Ok(())
        })
    }

    /// Each attempt needs a check of the owner that still holds.
    async fn delete_once(&self, key: &str) -> Result<()> {
        self.lease_for_deletion().await?;
        self.request(Operation::Delete, 0, self.0.store.delete(self.target(key)?)).await
    }

    /// Deletes all objects below a directory.
    pub fn delete_all(&self, directory: &str) -> Call<()> {
        let below = format!("{}/", directory.trim_end_matches('/'));
        self.call(|bucket| async move {
            if below.starts_with('/') {
                return Err(bucket.error("is never deleted as a whole"));
            }
            // Only then is the list known to be one of the right bucket.
            bucket.lease().await?;
            let deletions = stream::iter(bucket.list(&below).await?).map(|key| bucket.delete(&key));
            deletions.buffered(DELETIONS_MAX).try_collect::<()>().await?;
            if let Some(directory) = &bucket.0.directory {
                bucket.lease_for_deletion().await?;
                bucket.request(Operation::Delete, 0, Box::pin(directory.remove_rest(bucket.target(&below)?))).await?;
            }
            bucket.forget_damage(|damaged| damaged.starts_with(&below));
            Ok(())
        })
    }

    /// Returns the keys of all objects below a directory, sorted.
    pub fn list(&self, directory: &str) -> Call<Vec<String>> {
        let directory = directory.to_owned();
        self.call(|bucket| async move { bucket.backing_off(|| bucket.list_once(&directory)).await.map(sorted) })
    }

    async fn list_once(&self, directory: &str) -> Result<Vec<String>> {
        let (mut objects, mut keys) = (self.0.store.list(self.target(directory)?), Vec::new());
        let mut next = self.request(Operation::List, 0, Box::pin(objects.try_next())).await?;
        while let Some(key) = next {
            keys.push(key);
            next = self.wait(Operation::List, 0, objects.try_next()).await?;
        }
        Ok(keys)
    }

    /// Returns the directories in a directory as whole keys, sorted.
    pub fn directories(&self, directory: &str) -> Call<Vec<String>> {
        let directory = directory.to_owned();
        self.call(|bucket| async move {
            let target = bucket.target(&directory)?;
            let list = || bucket.request(Operation::List, 0, bucket.0.store.directories(target.clone()));
            bucket.backing_off(list).await.map(sorted)
        })
    }

    fn target(&self, key: &str) -> Result<Target> {
        let key = Path::parse(key).map_err(|_| self.error(format!("cannot have the key {key:?}")))?;
        Ok(Target { key, bucket: self.expected_id() })
    }
}

fn sorted(mut keys: Vec<String>) -> Vec<String> {
    keys.sort_unstable();
    keys
}
