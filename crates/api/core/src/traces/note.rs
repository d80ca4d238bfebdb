//! What a request leaves for its span.

use std::time::Duration;

use bytes::Bytes;
use highwater_runtime::admission::BytePermit;
use highwater_types::{ErrorCode, Offset, PartitionId, Timestamp};

use super::contexts::{Origins, RemoteSpan};

/// A request that ended, or a delivery.
#[derive(Debug)]
pub(super) struct Note {
    pub(super) operation: Operation,
    pub(super) subject: Subject,
    /// The span that the call names in its metadata.
    pub(super) call: Option<RemoteSpan>,
    /// Batches whose headers are not read yet.
    pub(super) batches: Vec<Bytes>,
    /// The spans of records whose headers were read, and the number of those records.
    pub(super) spans: Origins,
    pub(super) records: usize,
    pub(super) first_offset: Option<Offset>,
    pub(super) ended_at: Timestamp,
    pub(super) took: Duration,
    pub(super) failure: Option<(ErrorCode, String)>,
    /// Covers the batches.
    pub(super) _memory: BytePermit,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Operation {
    Publish,
    Deliver,
}

/// What a request is about.
#[derive(Debug)]
pub(super) struct Subject {
    pub(super) topic: String,
    pub(super) partition: PartitionId,
    pub(super) group: Option<String>,
    pub(super) protocol: &'static str,
}

impl Note {
    pub(super) fn new(
        operation: Operation,
        subject: Subject,
        call: Option<RemoteSpan>,
        batches: Vec<Bytes>,
        memory: BytePermit,
    ) -> Self {
        Self {
            operation,
            subject,
            call,
            batches,
            spans: Origins::default(),
            records: 0,
            first_offset: None,
            ended_at: Timestamp::default(),
            took: Duration::ZERO,
            failure: None,
            _memory: memory,
        }
    }
}
