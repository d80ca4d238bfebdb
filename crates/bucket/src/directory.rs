//! What a bucket in a directory needs beyond `object_store`: privacy, large reads, and the removal of unfinished uploads.
#![allow(clippy::disallowed_methods, reason = "the bucket is not on the node's disk, and has threads of its own")]

use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind};
use std::ops::Range;
use std::os::unix::fs::{DirBuilderExt, FileExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use futures_util::stream::{self, BoxStream};
use object_store::local::LocalFileSystem;
use object_store::{ObjectStore, Result};

/// The size of each read. The library reads 8 KiB at a time, each on another thread.
const READ_BYTES: u64 = 1 << 20;

/// An absolute path, which need not exist.
pub(crate) struct Directory(PathBuf);

pub(crate) fn store() -> Arc<dyn ObjectStore> {
    Arc::new(LocalFileSystem::new().with_fsync(true).with_automatic_cleanup(true))
}

impl Directory {
    pub(crate) fn new(path: &Path) -> io::Result<Self> {
        let path = std::path::absolute(path)?;
        // A key cannot contain `..`.
        let resolved =
            path.ancestors().find_map(|part| Some(part.canonicalize().ok()?.join(path.strip_prefix(part).ok()?)));
        Ok(Self(resolved.unwrap_or(path)))
    }

    pub(crate) fn prefix(&self) -> Result<object_store::path::Path> {
        Ok(object_store::path::Path::from_absolute_path(&self.0)?)
    }

    /// Creates the directory for this user alone, because it gets records and secrets.
    pub(crate) async fn create(&self) -> Result<()> {
        let path = self.0.clone();
        blocking(move || {
            let missing = path.ancestors().take_while(|part| !part.exists()).count();
            DirBuilder::new().recursive(true).mode(0o700).create(&path)?;
            path.ancestors().skip(1).take(missing).try_for_each(|parent| File::open(parent)?.sync_all())
        })
        .await
    }

    /// Removes the files of uploads to a key during which a node was killed. No list shows them.
    pub(crate) async fn remove_unfinished(&self, key: &str) -> Result<()> {
        let (path, key) = (self.0.clone(), key.to_owned());
        let remove = move |attempt: u32| fs::remove_file(path.join(format!("{key}#{attempt}")));
        blocking(move || or_missing((1..u32::MAX).try_for_each(remove))).await
    }

    /// Removes what is left of a directory whose objects are deleted.
    pub(crate) async fn remove_rest(&self, directory: &str) -> Result<()> {
        let path = self.0.join(directory);
        blocking(move || or_missing(fs::remove_dir_all(path))).await
    }
}

pub(crate) fn read(file: File, range: Range<u64>) -> BoxStream<'static, Result<Bytes>> {
    let end = range.end;
    Box::pin(stream::try_unfold((file, range.start), move |(file, position)| {
        blocking(move || {
            let mut piece = vec![0; usize::try_from(READ_BYTES.min(end - position)).unwrap_or(0)];
            let bytes = file.read_at(&mut piece, position)?;
            piece.truncate(bytes);
            Ok((bytes > 0).then(|| (Bytes::from(piece), (file, position + bytes as u64))))
        })
    }))
}

fn or_missing(result: io::Result<()>) -> io::Result<()> {
    result.or_else(|error| if error.kind() == ErrorKind::NotFound { Ok(()) } else { Err(error) })
}

async fn blocking<T: Send + 'static>(work: impl FnOnce() -> io::Result<T> + Send + 'static) -> Result<T> {
    let result = tokio::task::spawn_blocking(work).await?;
    result.map_err(|error| object_store::Error::Generic { store: "directory", source: error.into() })
}
