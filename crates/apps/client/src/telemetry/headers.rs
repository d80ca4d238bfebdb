//! The trace context in the headers of a record: `traceparent` and `tracestate`, in W3C's form.

use opentelemetry::Context;
use opentelemetry::propagation::{Extractor, Injector, TextMapPropagator};
use opentelemetry_sdk::propagation::TraceContextPropagator;

use crate::record::Record;

/// Returns the context in the headers of a record; an empty one if there is none.
pub(super) fn context_in<'a>(headers: impl Iterator<Item = (&'a str, Option<&'a [u8]>)>) -> Context {
    let text = |(name, value): (&'a str, Option<&'a [u8]>)| Some((name, std::str::from_utf8(value?).ok()?));
    let carrier = Headers(headers.filter(|(name, _)| FIELDS.contains(name)).filter_map(text).collect());
    if carrier.0.is_empty() {
        return Context::new();
    }
    TraceContextPropagator::new().extract_with_context(&Context::new(), &carrier)
}

/// Puts a context into the headers of a record, unless it is empty.
pub(super) fn put_context(context: &Context, record: &mut Record) {
    TraceContextPropagator::new().inject_context(context, record);
}

/// The names of the headers.
const FIELDS: [&str; 2] = ["traceparent", "tracestate"];

struct Headers<'a>(Vec<(&'a str, &'a str)>);

impl Extractor for Headers<'_> {
    fn get(&self, key: &str) -> Option<&str> {
        self.0.iter().find(|(name, _)| *name == key).map(|(_, value)| *value)
    }

    fn keys(&self) -> Vec<&str> {
        self.0.iter().map(|(name, _)| *name).collect()
    }
}

impl Injector for Record {
    fn set(&mut self, key: &str, value: String) {
        // The propagator also sets an empty `tracestate`, which means the same as none.
        if !value.is_empty() {
            self.headers.push((key.to_owned(), Some(value.into())));
        }
    }
}
