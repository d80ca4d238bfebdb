//! Reads, writes, lists and deletes objects.

use std::ops::Range;

use bytes::Bytes;
use futures_util::stream::{self, BoxStream};
use futures_util::{StreamExt, TryStreamExt};
use object_store::path::Path;
use object_store::{GetOptions, GetResultPayload, ObjectStoreExt, PutMode, PutPayload};

use crate::{Bucket, Call, Operation, Result, directory};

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

    fn write(&self, key: String, parts: Vec<Bytes>, mode: PutMode) -> Call<()> {
        self.call(|bucket| async move {
            bucket.lease().await?;
            bucket.write_unchecked(&key, parts.into_iter().collect(), mode).await
        })
    }

    pub(crate) async fn write_unchecked(&self, key: &str, content: PutPayload, mode: PutMode) -> Result<()> {
        let (path, bytes) = (self.path(key)?, content.content_length());
        self.request(Operation::Put, bytes, self.0.store.put_opts(&path, content, mode.into())).await?;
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
        let (store, path, start) = (&self.0.store, self.path(key)?, range.as_ref().map(|range| range.start));
        let begin = async {
            match store.get_opts(&path, GetOptions::default().with_range(range)).await {
                Ok(found) => Ok(match found.payload {
                    GetResultPayload::File(file, _) => directory::read(file, found.range),
                    GetResultPayload::Stream(pieces) => pieces,
                }),
                // The library has no error of its own for a range that begins behind the end.
                Err(error @ object_store::Error::Generic { .. }) if start.is_some() => match store.head(&path).await {
                    Ok(object) if Some(object.size) <= start => Ok(stream::empty().boxed()),
                    _ => Err(error),
                },
                Err(error) => Err(error),
            }
        };
        let pieces = self.request(Operation::Get, 0, Box::pin(begin)).await?;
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
            let path = bucket.path(&key)?;
            bucket.lease_for_deletion().await?;
            let delete = async {
                if let Some(directory) = &bucket.0.directory {
                    directory.remove_unfinished(&key).await?;
                }
                bucket.0.store.delete(&path).await
            };
            let deleted = bucket.request(Operation::Delete, 0, Box::pin(delete)).await;
            deleted.or_else(|error| if error.is_missing() { Ok(()) } else { Err(error) })?;
            bucket.forget_damage(|damaged| damaged == key);
            Ok(())
        })
    }

    /// Deletes all objects below a directory.
    pub fn delete_all(&self, directory: &str) -> Call<()> {
        let below = format!("{}/", directory.trim_end_matches('/'));
        self.call(|bucket| async move {
            if below.starts_with('/') {
                return Err(bucket.error("is never deleted as a whole"));
            }
            let deletions = stream::iter(bucket.list(&below).await?).map(|key| bucket.delete(&key));
            deletions.buffered(DELETIONS_MAX).try_collect::<()>().await?;
            if let Some(directory) = &bucket.0.directory {
                bucket.lease_for_deletion().await?;
                bucket.request(Operation::Delete, 0, Box::pin(directory.remove_rest(&below))).await?;
            }
            bucket.forget_damage(|damaged| damaged.starts_with(&below));
            Ok(())
        })
    }

    /// Returns the keys of all objects below a directory, sorted.
    pub fn list(&self, directory: &str) -> Call<Vec<String>> {
        let path = self.path(directory);
        self.call(|bucket| async move {
            let (mut objects, mut paths) = (bucket.0.store.list(Some(&path?)), Vec::new());
            let mut next = bucket.request(Operation::List, 0, Box::pin(objects.try_next())).await?;
            while let Some(object) = next {
                paths.push(object.location);
                next = bucket.wait(Operation::List, 0, objects.try_next()).await?;
            }
            Ok(bucket.keys(paths))
        })
    }

    /// Returns the directories in a directory as whole keys, sorted.
    pub fn directories(&self, directory: &str) -> Call<Vec<String>> {
        let path = self.path(directory);
        self.call(|bucket| async move {
            let path = path?;
            let found = bucket.request(Operation::List, 0, bucket.0.store.list_with_delimiter(Some(&path))).await?;
            Ok(bucket.keys(found.common_prefixes))
        })
    }

    fn path(&self, key: &str) -> Result<Path> {
        Path::parse(format!("{}/{key}", self.0.prefix)).map_err(|_| self.error(format!("cannot have the key {key:?}")))
    }

    fn keys(&self, paths: Vec<Path>) -> Vec<String> {
        let key =
            |path: Path| Some(path.as_ref().strip_prefix(self.0.prefix.as_ref())?.trim_start_matches('/').to_owned());
        let mut keys: Vec<String> = paths.into_iter().filter_map(key).collect();
        keys.sort_unstable();
        keys
    }
}
