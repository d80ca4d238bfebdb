//! The socket in the data directory, for operators on the machine itself: who may use the directory needs no login. So a
//! lost password can be replaced.
#![allow(clippy::disallowed_methods, reason = "a socket is no data; the disk seam has none")]

use std::fs::Permissions;
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use highwater_net::Stream;
use highwater_storage::LOCAL_SOCKET;
use tokio::net::UnixListener;

/// The bound socket, whose file is removed when this is dropped.
#[derive(Debug)]
pub(super) struct LocalSocket {
    socket: UnixListener,
    path: PathBuf,
}

impl LocalSocket {
    /// Binds a socket in this directory. Without one the node works, too: the path may be too long for the system.
    pub(super) fn bind(data_dir: &Path) -> Option<Self> {
        let path = data_dir.join(LOCAL_SOCKET);
        let failed = |error: &io::Error| tracing::info!(%error, path = %path.display(), "there is no local socket");
        Some(Self { socket: bind(&path).inspect_err(failed).ok()?, path })
    }

    pub(super) async fn accept(&self) -> io::Result<Stream> {
        Ok(Stream::local(self.socket.accept().await?.0))
    }
}

impl Drop for LocalSocket {
    fn drop(&mut self) {
        let _removed = std::fs::remove_file(&self.path);
    }
}

fn bind(path: &Path) -> io::Result<UnixListener> {
    // A killed process leaves its socket behind, and no other process uses the directory.
    match std::fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    let listener = UnixListener::bind(path)?;
    std::fs::set_permissions(path, Permissions::from_mode(0o600))?;
    Ok(listener)
}
