//! The node's certificates, as all its ports and connections use them.

use std::sync::{Arc, PoisonError, RwLock};

use highwater_types::Timestamp;

use crate::acceptor::Acceptor;
use crate::configs::Configs;
use crate::connector::Connector;
use crate::files::{Contents, TlsError, TlsFiles};
use crate::port::Port;
use crate::validity::NodeTime;

/// The certificates of a node, or none. Cheap to clone; clones share state.
#[derive(Clone, Debug, Default)]
pub struct Tls {
    files: Option<Arc<TlsFiles>>,
    current: Arc<RwLock<Option<Current>>>,
    /// The names of the ports that also take connections without encryption.
    plain: Vec<String>,
    time: NodeTime,
}

#[derive(Debug)]
struct Current {
    contents: Contents,
    configs: Arc<Configs>,
}

impl Tls {
    /// Reads the certificates. `plain` names the ports that also take connections without encryption.
    ///
    /// # Errors
    /// When a file cannot be used; the error names it.
    pub fn load(files: TlsFiles, plain: Vec<String>) -> Result<Self, TlsError> {
        let (contents, time) = (files.read()?, NodeTime::default());
        let configs = Arc::new(Configs::new(&files, &contents, &time)?);
        let current = Arc::new(RwLock::new(Some(Current { contents, configs })));
        Ok(Self { files: Some(Arc::new(files)), current, plain, time })
    }

    /// Also accepts certificates that are valid at the time that `source` returns: the node's, while it does not use the
    /// system clock. A second call has no effect.
    pub fn set_node_time(&self, source: impl Fn() -> Option<Timestamp> + Send + Sync + 'static) {
        self.time.set(Box::new(source));
    }

    /// Reads the files again, and uses them for new connections if they changed. Blocks on the disk. Returns whether
    /// they changed.
    ///
    /// # Errors
    /// When a file cannot be used. Then the earlier certificates stay in use.
    pub fn reload(&self) -> Result<bool, TlsError> {
        let Some(files) = &self.files else { return Ok(false) };
        let contents = files.read()?;
        let is_same = |current: &Current| current.contents == contents;
        if self.current.read().unwrap_or_else(PoisonError::into_inner).as_ref().is_some_and(is_same) {
            return Ok(false);
        }
        let configs = Arc::new(Configs::new(files, &contents, &self.time)?);
        *self.current.write().unwrap_or_else(PoisonError::into_inner) = Some(Current { contents, configs });
        Ok(true)
    }

    /// Returns the time until a certificate of the node expires, in seconds; `None` without one. `now` is in seconds since
    /// 1970.
    pub fn seconds_left(&self, now: i64) -> Option<i64> {
        self.configs().map(|configs| configs.expires_at.saturating_sub(now))
    }

    /// Returns whether there are certificates.
    pub fn is_on(&self) -> bool {
        self.files.is_some()
    }

    /// Returns whether clients need a certificate.
    pub fn needs_client_certificate(&self) -> bool {
        self.files.as_ref().is_some_and(|files| files.client_authority.is_some())
    }

    /// Returns whether the node shows other nodes another certificate than clients.
    pub(crate) fn has_cluster_certificate(&self) -> bool {
        self.files.as_ref().is_some_and(|files| files.cluster.is_some())
    }

    /// Returns what a port needs to accept connections.
    pub fn acceptor(&self, port: Port) -> Acceptor {
        Acceptor::new(self.clone(), port)
    }

    /// Returns what it takes to connect to a port of other nodes.
    pub fn connector(&self, port: Port) -> Connector {
        Connector::new(self.clone(), port)
    }

    /// Returns whether a port also takes connections without encryption.
    pub(crate) fn takes_plain(&self, port: Port) -> bool {
        self.plain.iter().any(|name| name == port.name)
    }

    pub(crate) fn configs(&self) -> Option<Arc<Configs>> {
        let current = self.current.read().unwrap_or_else(PoisonError::into_inner);
        current.as_ref().map(|current| Arc::clone(&current.configs))
    }
}
