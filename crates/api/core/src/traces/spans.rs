//! Makes the spans: the only place that does.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use highwater_types::batch::{self, BatchHeader};
use opentelemetry::trace::{Link, Span as _, SpanKind, Status, TraceContextExt as _, Tracer as _, TracerProvider as _};
use opentelemetry::{Context, KeyValue};
use opentelemetry_otlp::ExporterBuildError;
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::trace::{SdkTracer, SdkTracerProvider};

use super::contexts::{Origins, TRACEPARENT};
use super::exporter::Exporter;
use super::note::{Note, Operation, Subject};
use super::{names, switch};

/// The way from notes to the collector.
#[derive(Debug)]
pub(super) struct Spans {
    provider: SdkTracerProvider,
    tracer: SdkTracer,
}

impl Spans {
    /// Starts the exporter, which reads its settings from the environment.
    pub(super) fn start() -> Result<Self, ExporterBuildError> {
        let mut resource = Resource::builder();
        if !switch::has_service_name(|name| std::env::var(name).ok()) {
            resource = resource.with_service_name(names::SERVICE);
        }
        let resource = resource.with_attribute(KeyValue::new("service.version", env!("CARGO_PKG_VERSION"))).build();
        let provider =
            SdkTracerProvider::builder().with_resource(resource).with_batch_exporter(Exporter::start()?).build();
        let tracer = provider.tracer("highwater");
        Ok(Self { provider, tracer })
    }

    /// Sends everything that is not sent yet.
    pub(super) fn flush(&self) {
        // The exporter logs failures itself.
        let _flushed = self.provider.force_flush();
    }

    /// Makes the span of a note.
    pub(super) fn make(&self, mut note: Note) {
        let found = read(&note.batches, &mut note.spans);
        let is_delivery = note.operation == Operation::Deliver;
        if is_delivery && note.spans.is_empty() {
            return;
        }
        let first_offset =
            note.first_offset.map(|offset| offset.to_wire()).or(found.first_offset.filter(|_| is_delivery));
        let (verb, kind) = match note.operation {
            Operation::Publish => (names::PRODUCE, SpanKind::Server),
            Operation::Deliver => (names::DELIVER, SpanKind::Producer),
        };
        let mut attributes = attributes(&note.subject, verb, is_delivery);
        attributes.extend(first_offset.map(|offset| KeyValue::new(names::OFFSET, offset)));
        let records = found.records + i64::try_from(note.records).unwrap_or(i64::MAX);
        attributes.extend((records > 0).then(|| KeyValue::new(names::RECORDS, records)));
        let ended_at = time(note.ended_at.as_ms());
        let (parent, links) = note.spans.relate(note.call);
        let mut builder = self.tracer.span_builder(format!("{verb} {}", note.subject.topic)).with_kind(kind);
        builder = builder.with_start_time(ended_at.checked_sub(note.took).unwrap_or(ended_at));
        builder = builder.with_links(links.into_iter().map(|span| Link::with_context(span.context())).collect());
        let parent = match parent {
            Some(parent) => Context::new().with_remote_span_context(parent.context()),
            None => Context::new(),
        };
        let mut span = builder.with_attributes(attributes).start_with_context(&self.tracer, &parent);
        if let Some((code, message)) = note.failure {
            span.set_attribute(KeyValue::new(names::ERROR, code.to_string()));
            span.set_status(Status::error(message));
        }
        span.end_with_timestamp(ended_at);
    }
}

fn attributes(subject: &Subject, verb: &'static str, is_delivery: bool) -> Vec<KeyValue> {
    let mut attributes = vec![
        KeyValue::new(names::SYSTEM, names::SERVICE),
        KeyValue::new(names::OPERATION_NAME, verb),
        KeyValue::new(names::OPERATION_TYPE, if is_delivery { "receive" } else { "send" }),
        KeyValue::new(names::TOPIC, subject.topic.clone()),
        KeyValue::new(names::PARTITION, subject.partition.to_string()),
        KeyValue::new(names::PROTOCOL, subject.protocol),
    ];
    attributes.extend(subject.group.clone().map(|group| KeyValue::new(names::GROUP, group)));
    attributes
}

#[derive(Debug, Default)]
struct Found {
    records: i64,
    first_offset: Option<i64>,
}

/// Reads the headers of the records in `batches`. What cannot be read has no span.
fn read(batches: &[Bytes], spans: &mut Origins) -> Found {
    let mut found = Found::default();
    for batch in batches {
        let Ok(header) = BatchHeader::read(batch) else { continue };
        found.records += i64::from(header.record_count);
        found.first_offset.get_or_insert(header.base_offset.to_wire());
        let is_compressed = header.compression != batch::Compression::None;
        if !is_compressed && memchr::memmem::find(batch, TRACEPARENT.as_bytes()).is_none() {
            continue;
        }
        let Ok(records) = batch::each_record(batch.clone()) else { continue };
        for header in records.filter_map(|(_, record)| record.ok()).flat_map(|record| record.headers) {
            spans.add(header.name.as_str(), header.value.as_ref());
        }
    }
    found
}

fn time(ms: i64) -> SystemTime {
    UNIX_EPOCH + Duration::from_millis(u64::try_from(ms).unwrap_or_default())
}
