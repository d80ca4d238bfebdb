//! Takes the place of `telemetry.rs` without the feature `opentelemetry`: there are no spans, and nothing costs anything.

use highwater_types::{Offset, PartitionId};

use crate::producer::{ProduceError, SendError};
use crate::queue::{MessageOutcome, QueueMessage};
use crate::reader::{ReadBatch, ReadRecords};
use crate::record::Record;
use crate::request::RequestError;

#[derive(Debug)]
pub(crate) struct SendSpan;

impl SendSpan {
    pub(crate) fn start(_: &str, _: &mut Record) -> Self {
        Self
    }

    pub(crate) fn on_refused(&self, _: &SendError) {}
}

#[derive(Debug, Default)]
pub(crate) struct BatchSpans(());

impl BatchSpans {
    pub(crate) fn add(&mut self, _: u32, _: &SendSpan) {}

    pub(crate) fn end(&mut self, _: PartitionId, _: &Result<Option<Offset>, ProduceError>) {}
}

#[derive(Debug)]
pub(crate) struct Received;

impl From<&ReadRecords> for Received {
    fn from(_: &ReadRecords) -> Self {
        Self
    }
}

impl From<&ReadBatch> for Received {
    fn from(_: &ReadBatch) -> Self {
        Self
    }
}

pub(crate) fn on_received(_: Received, _: Option<&str>) {}

pub(crate) fn receive<F>(_: &str, _: &str, request: F) -> F
where
    F: Future<Output = Result<Vec<QueueMessage>, RequestError>>,
{
    request
}

pub(crate) fn process<F>(message: QueueMessage, _: &str, handler: impl FnOnce(QueueMessage) -> F) -> F
where
    F: Future<Output = MessageOutcome>,
{
    handler(message)
}
