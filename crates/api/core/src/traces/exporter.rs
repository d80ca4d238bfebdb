//! Sends spans to the collector.
//!
//! Owns: two lines in the log when the collector cannot be reached, one at the beginning and one at the end.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use opentelemetry_otlp::{ExporterBuildError, SpanExporter};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::error::OTelSdkResult;
use opentelemetry_sdk::trace::{SpanData, SpanExporter as Export};
use tokio::runtime::Handle;

/// An exporter whose requests run on the runtime of the process, because the library calls it from a thread of its own.
#[derive(Debug)]
pub(super) struct Exporter {
    inner: Arc<SpanExporter>,
    runtime: Handle,
    /// The number of spans that were lost since the collector was last reached.
    lost: AtomicUsize,
}

impl Exporter {
    /// Creates the exporter from the variables of OpenTelemetry.
    pub(super) fn start() -> Result<Self, ExporterBuildError> {
        let inner = Arc::new(SpanExporter::builder().build()?);
        Ok(Self { inner, runtime: Handle::current(), lost: AtomicUsize::new(0) })
    }
}

impl Export for Exporter {
    async fn export(&self, batch: Vec<SpanData>) -> OTelSdkResult {
        let inner = Arc::clone(&self.inner);
        let spans = batch.len();
        let sent = self.runtime.spawn(async move { inner.export(batch).await }).await;
        let error = match sent {
            Ok(Ok(())) => None,
            Ok(Err(error)) => Some(error.to_string()),
            Err(stopping) => Some(stopping.to_string()),
        };
        match error {
            None => {
                let lost = self.lost.swap(0, Ordering::Relaxed);
                if lost > 0 {
                    tracing::info!(lost, "the trace collector is reachable again");
                }
            }
            Some(error) => {
                if self.lost.fetch_add(spans, Ordering::Relaxed) == 0 {
                    tracing::warn!(
                        error,
                        "the trace collector is unreachable, so spans are dropped; check OTEL_EXPORTER_OTLP_ENDPOINT"
                    );
                }
            }
        }
        // The library would log each failure again.
        Ok(())
    }

    fn set_resource(&mut self, resource: &Resource) {
        // Called once, before anything is exported.
        if let Some(inner) = Arc::get_mut(&mut self.inner) {
            inner.set_resource(resource);
        }
    }
}
