//! Spans for records that are sent, received and processed, named and described by OpenTelemetry's conventions for
//! messaging.
//!
//! Owns: what the spans contain and how they are connected. A record carries the context of the span that sent it, which
//! becomes the parent of the spans that process it. Without the feature `opentelemetry`, `telemetry/off.rs` takes the place
//! of this module.

mod headers;

use highwater_types::{ErrorCode, Offset, PartitionId};
use opentelemetry::Context;
use opentelemetry::trace::{Status, TraceContextExt};
use tracing::{Instrument, Span};
use tracing_opentelemetry::OpenTelemetrySpanExt;

use self::headers::{context_in, put_context};
use crate::consumer::Consumer;
use crate::producer::{ProduceError, SendError};
use crate::queue::{MessageOutcome, QueueMessage};
use crate::reader::{ReadBatch, ReadRecord, ReadRecords};
use crate::record::Record;
use crate::request::RequestError;

/// The most records of a batch whose contexts a span links to: the limit of the SDK for one span.
const LINKS_MAX: usize = 128;

/// Creates a span. Its name is that of the operation and the topic.
macro_rules! span {
    ($operation:literal, $kind:literal, $topic:expr) => {
        tracing::info_span!(
            $operation,
            otel.name = format!(concat!($operation, " {}"), $topic),
            otel.kind = $kind,
            messaging.system = "highwater",
            messaging.operation.name = $operation,
            messaging.operation.type = $operation,
            messaging.destination.name = %$topic,
        )
    };
}

/// The span of a record from [`Producer::send`](crate::Producer::send) until the record is stored.
#[derive(Debug)]
pub(crate) struct SendSpan(Span);

impl SendSpan {
    /// Starts the span and puts its context into the record, unless the program has put one there.
    pub(crate) fn start(topic: &str, record: &mut Record) -> Self {
        let span = span!("send", "producer", topic);
        let headers = record.headers.iter().map(|(name, value)| (name.as_str(), value.as_deref()));
        let given = context_in(headers);
        if given.has_active_span() {
            link(&span, &given);
        } else {
            put_context(&context_of(&span), record);
        }
        Self(span)
    }

    /// Notes that the producer did not accept the record.
    pub(crate) fn on_refused(&self, error: &SendError) {
        let code = match error {
            SendError::Topic { source, .. } => source.code(),
            _ => None,
        };
        fail(&self.0, code, error);
    }
}

/// The spans of the records of one batch, with the positions of the records in it.
#[derive(Debug, Default)]
pub(crate) struct BatchSpans(Vec<(u32, Span)>);

impl BatchSpans {
    pub(crate) fn add(&mut self, index: u32, span: &SendSpan) {
        if !span.0.is_disabled() {
            self.0.push((index, span.0.clone()));
        }
    }

    /// Ends the spans with the result of the batch.
    pub(crate) fn end(&mut self, partition: PartitionId, result: &Result<Option<Offset>, ProduceError>) {
        for (index, span) in self.0.drain(..) {
            span.set_attribute("messaging.destination.partition.id", partition.to_string());
            match result {
                Ok(Some(base)) => set_offset(&span, base.saturating_add(u64::from(index))),
                Ok(None) => {}
                Err(error) => fail(&span, error.code(), error),
            }
        }
    }
}

/// Records that the program gets from a stream.
#[derive(Debug)]
pub(crate) struct Received {
    batch: ReadBatch,
    /// The decoded records; `None` if the program decodes the batch.
    records: Option<ReadRecords>,
}

impl From<&ReadRecords> for Received {
    fn from(records: &ReadRecords) -> Self {
        Self { batch: records.batch.clone(), records: Some(records.clone()) }
    }
}

impl From<&ReadBatch> for Received {
    fn from(batch: &ReadBatch) -> Self {
        Self { batch: batch.clone(), records: None }
    }
}

/// Notes that the program gets a batch or its first record. The span links to the spans that sent the records.
pub(crate) fn on_received(Received { batch, records }: Received, group: Option<&str>) {
    let span = span!("receive", "client", batch.topic());
    if span.is_disabled() {
        return;
    }
    let count = batch.next_offset().get().saturating_sub(batch.first_offset().get());
    span.set_attribute("messaging.batch.message_count", i64::try_from(count).unwrap_or(i64::MAX));
    span.set_attribute("messaging.destination.partition.id", batch.partition().to_string());
    set_offset(&span, batch.first_offset());
    set_group(&span, group);
    let records = records.into_iter().flatten().take(LINKS_MAX);
    records.flatten().for_each(|record| link(&span, &record.trace_context()));
}

/// Runs a request for messages in a span.
pub(crate) async fn receive<F>(topic: &str, group: &str, request: F) -> Result<Vec<QueueMessage>, RequestError>
where
    F: Future<Output = Result<Vec<QueueMessage>, RequestError>>,
{
    let span = span!("receive", "client", topic);
    set_group(&span, Some(group));
    let received = request.instrument(span.clone()).await;
    match &received {
        Ok(messages) => {
            let count = i64::try_from(messages.len()).unwrap_or(i64::MAX);
            span.set_attribute("messaging.batch.message_count", count);
            let contexts = messages.iter().take(LINKS_MAX).map(|message| message.record.trace_context());
            contexts.for_each(|context| link(&span, &context));
        }
        Err(error) => fail(&span, error.code(), error),
    }
    received
}

/// Runs a handler in the span of its message.
pub(crate) async fn process<F>(
    message: QueueMessage,
    group: &str,
    handler: impl FnOnce(QueueMessage) -> F,
) -> MessageOutcome
where
    F: Future<Output = MessageOutcome>,
{
    let mut processing = Processing { span: processing_span(&message.record, Some(group)), is_finished: false };
    processing.span.set_attribute("messaging.highwater.attempt", i64::from(message.attempt));
    let outcome = async { handler(message).await }.instrument(processing.span.clone()).await;
    processing.is_finished = true;
    if let MessageOutcome::Fail { reason, .. } | MessageOutcome::Reject { reason } = &outcome {
        fail(&processing.span, None, reason);
    }
    outcome
}

/// The span of a running handler.
struct Processing {
    span: Span,
    is_finished: bool,
}

impl Drop for Processing {
    fn drop(&mut self) {
        if !self.is_finished {
            fail(&self.span, None, &"the handler panicked or was aborted");
        }
    }
}

impl ReadRecord {
    /// Returns the trace context that the record carries in its header `traceparent`, to continue the trace in which it was
    /// sent. Empty if the record carries none.
    ///
    /// Needs the feature `opentelemetry`.
    #[must_use]
    pub fn trace_context(&self) -> Context {
        context_in(self.headers.iter().map(|header| (header.name.as_str(), header.value.as_deref())))
    }

    /// Creates a span for processing this record, in the trace in which it was sent. For records of a consumer group,
    /// use [`Consumer::processing_span`], which also names the group.
    ///
    /// Needs the feature `opentelemetry`.
    #[must_use = "it describes the code that runs in it"]
    pub fn processing_span(&self) -> Span {
        processing_span(self, None)
    }
}

impl Consumer {
    /// Creates a span for processing a record of this consumer, in the trace in which the record was sent.
    ///
    /// Needs the feature `opentelemetry`.
    ///
    /// ```no_run
    /// # async fn example(mut consumer: highwater_client::Consumer) -> Result<(), highwater_client::ConsumeError> {
    /// # async fn charge(order: &highwater_client::ReadRecord) {}
    /// use tracing::Instrument;
    /// while let Some(order) = consumer.next_record().await {
    ///     let order = order?;
    ///     charge(&order).instrument(consumer.processing_span(&order)).await;
    /// }
    /// # Ok(())
    /// # }
    /// ```
    #[must_use = "it describes the code that runs in it"]
    pub fn processing_span(&self, record: &ReadRecord) -> Span {
        processing_span(record, Some(self.group()))
    }
}

fn processing_span(record: &ReadRecord, group: Option<&str>) -> Span {
    let surrounding = context_of(&Span::current());
    let span = span!("process", "consumer", record.topic);
    let sent = record.trace_context();
    if sent.has_active_span() {
        // Fails only if nothing records the span.
        let _ = span.set_parent(sent.clone());
        link(&span, &sent);
        link(&span, &surrounding);
    }
    span.set_attribute("messaging.destination.partition.id", record.partition.to_string());
    set_offset(&span, record.offset);
    set_group(&span, group);
    span
}

/// Returns the context of a span, or else the one that the program has activated without a span of `tracing`.
fn context_of(span: &Span) -> Context {
    let context = span.context();
    if context.has_active_span() { context } else { Context::current() }
}

fn link(span: &Span, to: &Context) {
    span.add_link(to.span().span_context().clone());
}

fn set_group(span: &Span, group: Option<&str>) {
    if let Some(group) = group {
        span.set_attribute("messaging.consumer.group.name", group.to_owned());
    }
}

fn set_offset(span: &Span, offset: Offset) {
    span.set_attribute("messaging.highwater.offset", offset.to_wire());
}

fn fail(span: &Span, code: Option<ErrorCode>, error: &dyn std::fmt::Display) {
    span.set_attribute("error.type", code.map_or("_OTHER", ErrorCode::name));
    span.set_status(Status::error(error.to_string()));
}
