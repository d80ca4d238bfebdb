//! A state as it was at one entry, whose costly part is encoded later and on another thread.
//!
//! openraft asks for a snapshot at each start of a core and at each purge, and sends hardly any. Those are never encoded.

use std::sync::Arc;

use bytes::Bytes;

use crate::runtime::{PanicScope, blocking};

/// Returns `None` after a panic.
type Encoder = Arc<dyn Fn() -> Option<Bytes> + Send + Sync>;

/// The encoding of a state, or the means to make it. Cheap to clone.
#[derive(Clone)]
pub struct FrozenState {
    /// The pieces with which the encoding begins.
    head: Vec<Bytes>,
    rest: Option<Encoder>,
}

impl From<Bytes> for FrozenState {
    fn from(encoded: Bytes) -> Self {
        Self { head: vec![encoded], rest: None }
    }
}

impl FrozenState {
    /// Puts off the work of `encode`, which must own a copy of the state that later entries do not change.
    pub fn deferred(encode: impl Fn() -> Bytes + Send + Sync + 'static) -> Self {
        Self { head: Vec::new(), rest: Some(Arc::new(move || Some(encode()))) }
    }

    /// Puts bytes in front of the encoding.
    pub fn with_prefix(mut self, prefix: Bytes) -> Self {
        self.head.insert(0, prefix);
        self
    }

    /// Lets a panic of the deferred work fail `scope`, and not the task that writes the checkpoints of all replicas.
    pub(super) fn in_scope(mut self, scope: PanicScope) -> Self {
        if let Some(rest) = self.rest.take() {
            self.rest = Some(Arc::new(move || scope.call(&*rest).flatten()));
        }
        self
    }

    /// Returns the encoding, or `None` if the deferred work has panicked. Blocks.
    pub(super) fn encode(self) -> Option<Bytes> {
        let Some(rest) = self.rest else {
            return Some(match self.head.as_slice() {
                [whole] => whole.clone(),
                pieces => pieces.concat().into(),
            });
        };
        // The rest is moved within its buffer, because a copy would double the memory.
        let mut bytes = Vec::from(rest()?);
        let head = self.head.concat();
        bytes.reserve_exact(head.len());
        bytes.splice(..0, head);
        Some(bytes.into())
    }

    /// Returns the encoding. Deferred work is done on a blocking thread. The error is a text.
    pub(super) async fn into_bytes(self) -> Result<Bytes, &'static str> {
        let bytes =
            if self.rest.is_some() { blocking(move || self.encode()).await.ok().flatten() } else { self.encode() };
        bytes.ok_or("the state was not encoded, because its replica has stopped")
    }
}
