//! The trace contexts that calls and records carry, in the form of the W3C: `traceparent`.

use bytes::Bytes;
use opentelemetry::Context;
use opentelemetry::propagation::{Extractor, TextMapPropagator};
use opentelemetry::trace::{SpanContext, SpanId, TraceContextExt, TraceFlags, TraceId, TraceState};
use opentelemetry_sdk::propagation::TraceContextPropagator;

/// The name of the header, of records and of calls.
pub const TRACEPARENT: &str = "traceparent";

/// The length of a `traceparent`: version, trace, span and flags. Later versions may be longer.
const TRACEPARENT_BYTES: usize = 55;

/// The maximum number of spans to which one span is related; it is also the default limit of OpenTelemetry.
const SPANS_MAX: usize = 128;

/// A span of a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RemoteSpan {
    trace: TraceId,
    span: SpanId,
    flags: TraceFlags,
}

struct Header<'a>(&'a str);

impl Extractor for Header<'_> {
    fn get(&self, key: &str) -> Option<&str> {
        (key == TRACEPARENT).then_some(self.0)
    }

    fn keys(&self) -> Vec<&str> {
        vec![TRACEPARENT]
    }
}

impl RemoteSpan {
    /// Reads the value of a header; `None` if it is not valid.
    pub(crate) fn parse(value: &str) -> Option<Self> {
        // The library takes shorter numbers, too, and would make up a trace that nobody began.
        if value.len() < TRACEPARENT_BYTES {
            return None;
        }
        let context = TraceContextPropagator::new().extract_with_context(&Context::new(), &Header(value));
        let span = context.span();
        let found = span.span_context();
        let trace = found.trace_id();
        let span = found.span_id();
        let flags = found.trace_flags();
        found.is_valid().then_some(Self { trace, span, flags })
    }

    pub(super) fn context(self) -> SpanContext {
        SpanContext::new(self.trace, self.span, self.flags, true, TraceState::default())
    }
}

/// The different spans that the headers of some records name, as far as they are sampled.
#[derive(Debug, Default)]
pub(super) struct Origins {
    pub(super) spans: Vec<RemoteSpan>,
    /// A span that its client did not sample.
    unsampled: Option<RemoteSpan>,
}

impl Origins {
    pub(super) fn add(&mut self, name: &str, value: Option<&Bytes>) {
        let Some(value) = value.filter(|_| name == TRACEPARENT && self.spans.len() < SPANS_MAX) else { return };
        match std::str::from_utf8(value).ok().and_then(RemoteSpan::parse) {
            Some(span) if !span.flags.is_sampled() => self.unsampled = Some(span),
            Some(span) if !self.spans.contains(&span) => self.spans.push(span),
            _ => {}
        }
    }

    /// Returns whether no record is traced.
    pub(super) fn is_empty(&self) -> bool {
        self.spans.is_empty()
    }

    /// Returns the parent for a span about these records, and the spans to link it to. Records of one trace give the
    /// parent. Records of several traces have none in common, so the span belongs to the trace of the `call`.
    pub(super) fn relate(self, call: Option<RemoteSpan>) -> (Option<RemoteSpan>, Vec<RemoteSpan>) {
        let Self { mut spans, unsampled } = self;
        let Some(first) = spans.first().copied() else {
            // Clients that decided against a trace get no span here either.
            return (call.or(unsampled), Vec::new());
        };
        if spans.iter().all(|span| span.trace == first.trace) {
            spans.remove(0);
            spans.extend(call.filter(|call| *call != first));
            return (Some(first), spans);
        }
        (call, spans)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn value(trace: u8, span: u8, flags: u8) -> String {
        format!("00-{}-{}-{flags:02x}", format!("{trace:02x}").repeat(16), format!("{span:02x}").repeat(8))
    }

    fn span(trace: u8, span: u8) -> RemoteSpan {
        RemoteSpan::parse(&value(trace, span, 1)).unwrap()
    }

    fn origins(values: &[String]) -> Origins {
        let mut origins = Origins::default();
        for value in values {
            origins.add(TRACEPARENT, Some(&Bytes::from(value.clone())));
        }
        origins
    }

    #[test]
    fn only_valid_headers_count() {
        let mut found = origins(&[value(1, 1, 1), "00-1-2-3".to_owned(), value(0, 1, 1), value(1, 1, 1)]);
        found.add("other", Some(&value(2, 2, 1).into()));
        found.add(TRACEPARENT, None);
        found.add(TRACEPARENT, Some(&Bytes::from_static(b"\xff")));
        assert_eq!(found.spans, [span(1, 1)]);
        let many: Vec<_> = (1..=200).map(|number| value(1, number, 1)).collect();
        assert_eq!(origins(&many).spans.len(), SPANS_MAX);
    }

    #[test]
    fn records_of_one_trace_are_its_children_and_others_are_linked() {
        let relate = |values: &[String], call| origins(values).relate(call);
        let call = Some(span(9, 9));
        assert_eq!(relate(&[], call), (call, vec![]));
        assert_eq!(relate(&[value(1, 1, 1)], None), (Some(span(1, 1)), vec![]));
        assert_eq!(relate(&[value(1, 1, 1)], call), (Some(span(1, 1)), vec![span(9, 9)]));
        assert_eq!(relate(&[value(1, 1, 1), value(1, 2, 1)], None), (Some(span(1, 1)), vec![span(1, 2)]));
        let two = [value(1, 1, 1), value(2, 2, 1)];
        assert_eq!(relate(&two, call), (call, vec![span(1, 1), span(2, 2)]));
        assert_eq!(relate(&two, None), (None, vec![span(1, 1), span(2, 2)]));
    }

    #[test]
    fn what_a_client_does_not_sample_is_not_sampled_here() {
        let found = origins(&[value(1, 1, 0)]);
        assert!(found.is_empty());
        let (parent, links) = found.relate(None);
        assert!(parent.is_some_and(|parent| !parent.context().is_sampled()) && links.is_empty());
    }
}
