//! The requests that a place for objects has to answer, and their form for a server.

use std::ops::Range;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::stream::{self, BoxStream};
use futures_util::{StreamExt, TryStreamExt};
use highwater_types::BucketId;
use object_store::path::Path;
use object_store::{GetOptions, ObjectStore, ObjectStoreExt, PutMode, PutPayload, Result};

/// The object or the directory of a request.
#[derive(Clone, Debug)]
pub(crate) struct Target {
    /// Its key, without the prefix.
    pub(crate) key: Path,
    /// The bucket that it must be in, for a store that can check this as part of the request.
    pub(crate) bucket: Option<BucketId>,
}

pub(crate) type Pieces = BoxStream<'static, Result<Bytes>>;

#[async_trait]
pub(crate) trait Store: Send + Sync {
    /// Returns whether the object will stay as a version when it is deleted.
    async fn put(&self, target: Target, content: PutPayload, mode: PutMode) -> Result<bool>;

    /// The stream ends early if the object is shorter than the range.
    async fn get(&self, target: Target, range: Option<Range<u64>>) -> Result<Pieces>;

    async fn delete(&self, target: Target) -> Result<()>;

    /// Returns the keys of all objects below a directory.
    fn list(&self, target: Target) -> BoxStream<'static, Result<String>>;

    /// Returns the keys of the directories in a directory.
    async fn directories(&self, target: Target) -> Result<Vec<String>>;
}

/// A prefix on a server.
pub(crate) struct Server {
    pub(crate) store: Arc<dyn ObjectStore>,
    pub(crate) prefix: Path,
}

impl Server {
    fn path(&self, target: &Target) -> Path {
        self.prefix.parts().chain(target.key.parts()).collect()
    }
}

fn key_of(path: &Path, prefix: &Path) -> Option<String> {
    Some(path.as_ref().strip_prefix(prefix.as_ref())?.trim_start_matches('/').to_owned())
}

#[async_trait]
impl Store for Server {
    async fn put(&self, target: Target, content: PutPayload, mode: PutMode) -> Result<bool> {
        let stored = self.store.put_opts(&self.path(&target), content, mode.into()).await?;
        // A bucket whose versioning is suspended gives each object the version "null".
        Ok(stored.version.is_some_and(|version| !["", "null"].contains(&version.as_str())))
    }

    async fn get(&self, target: Target, range: Option<Range<u64>>) -> Result<Pieces> {
        let (path, start) = (self.path(&target), range.as_ref().map(|range| range.start));
        match self.store.get_opts(&path, GetOptions::default().with_range(range)).await {
            Ok(found) => Ok(found.into_stream()),
            // The library has no error of its own for a range that begins behind the end.
            Err(error @ object_store::Error::Generic { .. }) if start.is_some() => match self.store.head(&path).await {
                Ok(object) if Some(object.size) <= start => Ok(stream::empty().boxed()),
                _ => Err(error),
            },
            Err(error) => Err(error),
        }
    }

    async fn delete(&self, target: Target) -> Result<()> {
        self.store.delete(&self.path(&target)).await
    }

    fn list(&self, target: Target) -> BoxStream<'static, Result<String>> {
        let (objects, prefix) = (self.store.list(Some(&self.path(&target))), self.prefix.clone());
        objects.try_filter_map(move |object| std::future::ready(Ok(key_of(&object.location, &prefix)))).boxed()
    }

    async fn directories(&self, target: Target) -> Result<Vec<String>> {
        let found = self.store.list_with_delimiter(Some(&self.path(&target))).await?;
        Ok(found.common_prefixes.iter().filter_map(|path| key_of(path, &self.prefix)).collect())
    }
}
