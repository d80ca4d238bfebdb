//! Encodes metric families as text for Prometheus, in either of its formats.
//!
//! Owns: the difference in the older format, in which the name of a counter ends in `_total` everywhere. The library
//! does the rest, but knows only the newer format.

use std::borrow::Cow;
use std::fmt;

use highwater_service::metrics::{Family, Kind, Value};
use prometheus_client::collector::Collector;
use prometheus_client::encoding::text::encode;
use prometheus_client::encoding::{DescriptorEncoder, MetricEncoder, NoLabelSet};
use prometheus_client::metrics::MetricType;
use prometheus_client::registry::Registry;

/// The text in an `Accept` header that selects the newer format.
const OPEN_METRICS: &str = "application/openmetrics-text";
const OPEN_METRICS_TYPE: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";
const PLAIN_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

const PREFIX: &str = "highwater";

/// The format of the page.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Format {
    /// The older format, which browsers also display.
    Plain,
    OpenMetrics,
}

impl Format {
    /// Returns the format for an `Accept` header.
    pub(super) fn of(accepted: &str) -> Self {
        if accepted.contains(OPEN_METRICS) { Self::OpenMetrics } else { Self::Plain }
    }

    pub(super) const fn content_type(self) -> &'static str {
        match self {
            Self::Plain => PLAIN_TYPE,
            Self::OpenMetrics => OPEN_METRICS_TYPE,
        }
    }
}

/// Encodes the page. Leaves out families without values.
pub(super) fn text(families: Vec<Family>, format: Format) -> Result<String, fmt::Error> {
    let mut registry = Registry::with_prefix(PREFIX);
    registry.register_collector(Box::new(Gathered { families, format }));
    let mut text = String::new();
    encode(&mut text, &registry)?;
    Ok(text)
}

/// The gathered families, for the library to encode.
#[derive(Debug)]
struct Gathered {
    families: Vec<Family>,
    format: Format,
}

impl Collector for Gathered {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        for family in self.families.iter().filter(|family| !family.samples.is_empty()) {
            // The library appends `_total` to the values of a counter only, not to its descriptor. With the full name
            // in the descriptor, the values are written like those of a gauge, with the name unchanged.
            let (name, kind, written_as) = match (family.kind, self.format) {
                (Kind::Gauge, _) => (Cow::Borrowed(family.name), MetricType::Gauge, Kind::Gauge),
                (Kind::Counter, Format::OpenMetrics) => (family.name.into(), MetricType::Counter, Kind::Counter),
                (Kind::Counter, Format::Plain) => {
                    (format!("{}_total", family.name).into(), MetricType::Counter, Kind::Gauge)
                }
            };
            let mut encoder = encoder.encode_descriptor(&name, family.help, None, kind)?;
            for sample in &family.samples {
                let labels = sample.labels.pairs();
                if labels.is_empty() {
                    value(&mut encoder, written_as, sample.value)?;
                } else {
                    value(&mut encoder.encode_family(&labels)?, written_as, sample.value)?;
                }
            }
        }
        Ok(())
    }
}

fn value(encoder: &mut MetricEncoder<'_>, kind: Kind, value: Value) -> fmt::Result {
    match (kind, value) {
        (Kind::Gauge, Value::Whole(value)) => encoder.encode_gauge(&value),
        (Kind::Gauge, Value::Real(value)) => encoder.encode_gauge(&value),
        (Kind::Counter, Value::Whole(value)) => encoder.encode_counter::<NoLabelSet, _, u64>(&value, None),
        (Kind::Counter, Value::Real(value)) => encoder.encode_counter::<NoLabelSet, _, u64>(&value, None),
    }
}

#[cfg(test)]
mod tests {
    use highwater_service::metrics::Labels;

    use super::*;

    #[test]
    fn labels_are_escaped_and_families_without_values_left_out() {
        let labels = Labels::new([("group", "a \"b\"\\\n".to_owned())]);
        let families = vec![
            Family::gauge("empty", "Nothing"),
            Family::gauge("lag_seconds", "How late").with(labels, 0.5),
            Family::counter("cpu_seconds", "How long").of(2_u64),
        ];
        let expected = "# HELP highwater_lag_seconds How late\n# TYPE highwater_lag_seconds gauge\n\
                        highwater_lag_seconds{group=\"a \\\"b\\\"\\\\\\n\"} 0.5\n\
                        # HELP highwater_cpu_seconds How long\n# TYPE highwater_cpu_seconds counter\n\
                        highwater_cpu_seconds_total 2\n# EOF\n";
        assert_eq!(text(families.clone(), Format::OpenMetrics).unwrap(), expected);
        let expected = expected.replace(" highwater_cpu_seconds ", " highwater_cpu_seconds_total ");
        assert_eq!(text(families, Format::Plain).unwrap(), expected, "the type refers to the name with the value");
    }
}
