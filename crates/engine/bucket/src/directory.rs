//! A bucket in a directory.
//!
//! A mount can go and come back at any moment, and its path then leads to the bare mount point. So a request resolves the
//! path once, checks the bucket's id in the directory that it has opened, and does all its work relative to that one.
//!
//! Invariant: a request for a known bucket changes nothing elsewhere, and reports nothing as absent that it has looked for
//! elsewhere.
#![allow(clippy::disallowed_methods, reason = "the bucket is not on the node's disk, and has threads of its own")]

mod opened;

use std::fs::{DirBuilder, File};
use std::io::{self, ErrorKind};
use std::ops::Range;
use std::os::unix::fs::{DirBuilderExt, FileExt};
use std::path::Path;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::stream::{self, BoxStream};
use futures_util::{StreamExt, TryStreamExt};
use highwater_types::BucketId;
use object_store::{Error, PutMode, PutPayload, Result};

use self::opened::{Opened, unless_absent};
use crate::owner;
use crate::store::{Pieces, Store, Target};

/// The size of each read.
const READ_BYTES: u64 = 1 << 20;

/// An absolute path, which need not exist.
#[derive(Clone)]
pub(crate) struct Directory(Arc<Path>);

impl Directory {
    /// Does not touch the directory, whose server may hang.
    pub(crate) fn new(path: &Path) -> io::Result<Self> {
        Ok(Self(std::path::absolute(path)?.into()))
    }

    /// Creates the directory for this user alone, because it gets records and secrets.
    pub(crate) async fn create(&self) -> Result<()> {
        let path = Arc::clone(&self.0);
        blocking(move || {
            let missing = path.ancestors().take_while(|part| !part.exists()).count();
            DirBuilder::new().recursive(true).mode(0o700).create(&path)?;
            path.ancestors().skip(1).take(missing).try_for_each(|parent| File::open(parent)?.sync_all())
        })
        .await
    }

    /// Removes what is left of a directory whose objects are deleted.
    pub(crate) async fn remove_rest(&self, target: Target) -> Result<()> {
        self.within(target, |root, key| root.remove_all(key)).await.map(drop)
    }

    /// Does some work in the target's bucket. Returns `None` if any bucket will do, and the directory does not exist.
    async fn within<T: Send + 'static>(
        &self,
        Target { key, bucket }: Target,
        work: impl FnOnce(&Opened, &str) -> io::Result<T> + Send + 'static,
    ) -> Result<Option<T>> {
        let path = Arc::clone(&self.0);
        blocking(move || {
            let root = Opened::at(&path)?;
            check(root.as_ref(), bucket)?;
            root.map(|root| work(&root, key.as_ref())).transpose()
        })
        .await
    }
}

/// Checks that a directory has a claim with the id of a bucket.
fn check(root: Option<&Opened>, bucket: Option<BucketId>) -> io::Result<()> {
    let Some(bucket) = bucket else { return Ok(()) };
    if let Some(root) = root {
        for key in root.objects(owner::DIRECTORY)? {
            if root.read(&key)?.is_some_and(|claim| owner::bucket_of(&claim) == Some(bucket)) {
                return Ok(());
            }
        }
    }
    Err(io::Error::other(format!("it lacks the cluster's claim in {}/", owner::DIRECTORY)))
}

#[async_trait]
impl Store for Directory {
    async fn put(&self, target: Target, content: PutPayload, mode: PutMode) -> Result<bool> {
        let (path, replaces) = (target.key.to_string(), mode == PutMode::Overwrite);
        match self.within(target, move |root, key| root.store(key, &content, replaces)).await? {
            Some(true) => Ok(false),
            Some(false) => Err(Error::AlreadyExists { path, source: "it exists".into() }),
            None => Err(failure(ErrorKind::NotFound.into())),
        }
    }

    /// An object is read even if the claim is lost, because its reader has a checksum.
    async fn get(&self, Target { key, bucket }: Target, range: Option<Range<u64>>) -> Result<Pieces> {
        let (directory, path) = (Arc::clone(&self.0), key.to_string());
        let open = move || {
            let root = Opened::at(&directory)?;
            match root.as_ref().map(|root| root.file(key.as_ref())).transpose()?.flatten() {
                Some(file) => Ok(Some((file.metadata()?.len(), file))),
                None => check(root.as_ref(), bucket).map(|()| None),
            }
        };
        let (size, file) = blocking(open).await?.ok_or_else(|| Error::NotFound { path, source: "no file".into() })?;
        Ok(read(file, range.map_or(0..size, |range| range.start..range.end.min(size))))
    }

    async fn delete(&self, target: Target) -> Result<()> {
        self.within(target, |root, key| unless_absent(root.remove(key))).await.map(drop)
    }

    fn list(&self, target: Target) -> BoxStream<'static, Result<String>> {
        let directory = self.clone();
        let keys = stream::once(async move { directory.within(target, |root, key| root.objects(key)).await });
        keys.map_ok(|keys| stream::iter(keys.unwrap_or_default()).map(Ok)).try_flatten().boxed()
    }

    async fn directories(&self, target: Target) -> Result<Vec<String>> {
        Ok(self.within(target, |root, key| Ok(root.entries(key)?.directories)).await?.unwrap_or_default())
    }
}

fn read(file: File, range: Range<u64>) -> Pieces {
    let end = range.end;
    Box::pin(stream::try_unfold((file, range.start), move |(file, position)| async move {
        if position >= end {
            return Ok(None);
        }
        blocking(move || {
            let mut piece = vec![0; usize::try_from(READ_BYTES.min(end - position)).unwrap_or(0)];
            let bytes = file.read_at(&mut piece, position)?;
            piece.truncate(bytes);
            Ok((bytes > 0).then(|| (Bytes::from(piece), (file, position + bytes as u64))))
        })
        .await
    }))
}

fn failure(error: io::Error) -> Error {
    Error::Generic { store: "directory", source: error.into() }
}

async fn blocking<T: Send + 'static>(work: impl FnOnce() -> io::Result<T> + Send + 'static) -> Result<T> {
    tokio::task::spawn_blocking(work).await?.map_err(failure)
}
