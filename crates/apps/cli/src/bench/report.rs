//! The result of a benchmark: seven figures whose names are a contract.
//!
//! Owns: the computation of these figures from counts, times and the usage that the servers report.

use std::time::Duration;

use hdrhistogram::Histogram;
use serde::Serialize;

use crate::error::CliError;
use crate::output::{Page, Report, Table};

const BYTES_PER_GIB: f64 = 1_073_741_824.0;
const BYTES_PER_MIB: f64 = 1_048_576.0;
const LATENCY_US_MAX: u64 = 600_000_000;

/// A histogram of latencies, in microseconds up to ten minutes, with three significant digits.
#[derive(Debug)]
pub(crate) struct Latencies(Histogram<u64>);

impl Latencies {
    /// Creates an empty histogram.
    pub(crate) fn new() -> Result<Self, CliError> {
        Histogram::new_with_bounds(1, LATENCY_US_MAX, 3).map(Self).map_err(|_| CliError::Histogram)
    }

    /// Adds one latency.
    pub(crate) fn record(&mut self, latency: Duration) {
        let us = u64::try_from(latency.as_micros()).unwrap_or(u64::MAX);
        self.0.saturating_record(us.clamp(1, LATENCY_US_MAX));
    }

    /// Adds all latencies of another histogram.
    pub(crate) fn add(&mut self, others: &Self) {
        // Both histograms have the same bounds, so this cannot fail.
        let _ = self.0.add(&others.0);
    }

    pub(crate) fn count(&self) -> u64 {
        self.0.len()
    }

    /// Returns the latency in milliseconds below which this share of all latencies lies; `None` if the histogram is
    /// empty.
    fn quantile_ms(&self, share: f64) -> Option<f64> {
        (self.count() > 0).then(|| self.0.value_at_quantile(share) as f64 / 1_000.0)
    }
}

/// The resources that the servers used during a run.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ServerCost {
    /// Processor time in seconds, user and system.
    pub(crate) cpu_seconds: f64,
    /// The peak resident memory since the start of the process, in bytes.
    pub(crate) rss_peak_bytes: u64,
}

/// The figures of one run.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct BenchReport {
    records_per_s: f64,
    /// The size of the values only, in millions of bytes per second.
    mb_per_s: f64,
    p50_ms: Option<f64>,
    p99_ms: Option<f64>,
    p999_ms: Option<f64>,
    server_cpu_s_per_gib: f64,
    server_rss_peak_mib: f64,
}

impl BenchReport {
    /// Computes the figures of a run.
    pub(crate) fn new(records: u64, bytes: u64, elapsed: Duration, latencies: &Latencies, server: ServerCost) -> Self {
        let seconds = elapsed.as_secs_f64().max(1e-9);
        Self {
            records_per_s: rounded(records as f64 / seconds, 1.0),
            mb_per_s: rounded(bytes as f64 / 1e6 / seconds, 100.0),
            p50_ms: latencies.quantile_ms(0.5),
            p99_ms: latencies.quantile_ms(0.99),
            p999_ms: latencies.quantile_ms(0.999),
            server_cpu_s_per_gib: rounded(server.cpu_seconds / (bytes.max(1) as f64 / BYTES_PER_GIB), 1_000.0),
            server_rss_peak_mib: rounded(server.rss_peak_bytes as f64 / BYTES_PER_MIB, 10.0),
        }
    }
}

/// Rounds `value` to a multiple of 1 / `steps`; further digits are noise.
fn rounded(value: f64, steps: f64) -> f64 {
    (value * steps).round() / steps
}

impl Report for BenchReport {
    fn table(&self, page: Page) -> String {
        let ms = |latency: Option<f64>| latency.map_or_else(|| "-".to_owned(), |ms| format!("{ms:.3}"));
        let rows = [
            ("records/s", format!("{:.0}", self.records_per_s)),
            ("MB/s", format!("{:.1}", self.mb_per_s)),
            ("p50 ms", ms(self.p50_ms)),
            ("p99 ms", ms(self.p99_ms)),
            ("p99.9 ms", ms(self.p999_ms)),
            ("server CPU s/GiB", format!("{:.3}", self.server_cpu_s_per_gib)),
            ("server peak RSS MiB", format!("{:.1}", self.server_rss_peak_mib)),
        ];
        Table::default().rows(rows).render(page)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_names_of_the_figures_are_a_contract() {
        let mut latencies = Latencies::new().unwrap();
        latencies.record(Duration::from_millis(2));
        let cost = ServerCost { cpu_seconds: 1.0, rss_peak_bytes: 64 << 20 };
        let report = BenchReport::new(1_000_000, 1 << 30, Duration::from_secs(2), &latencies, cost);
        let json = serde_json::to_string(&report).unwrap();
        let expected = concat!(
            r#"{"records_per_s":500000.0,"mb_per_s":536.87,"p50_ms":2.0,"p99_ms":2.0,"p999_ms":2.0,"#,
            r#""server_cpu_s_per_gib":1.0,"server_rss_peak_mib":64.0}"#
        );
        assert_eq!(json, expected);
    }

    #[test]
    fn no_latency_is_none_and_not_zero() {
        let cost = ServerCost { cpu_seconds: 0.0, rss_peak_bytes: 0 };
        let report = BenchReport::new(0, 0, Duration::ZERO, &Latencies::new().unwrap(), cost);
        assert!(serde_json::to_string(&report).unwrap().contains(r#""p50_ms":null"#));
        assert!(report.table(Page::PLAIN).contains("p99 ms"));
    }
}
