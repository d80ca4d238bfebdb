//! The metric of the node's certificate.

use futures_util::future::BoxFuture;
use highwater_net::Tls;
use highwater_runtime::clock::Clock;
use highwater_service::metrics::{Family, Source};

const DAY_SECONDS: f64 = 86_400.0;

/// The certificate of a server.
#[derive(Debug)]
pub(crate) struct CertificateSource {
    tls: Tls,
    clock: Clock,
}

impl CertificateSource {
    /// Creates the source. Without a certificate it has no metrics.
    pub(crate) const fn new(tls: Tls, clock: Clock) -> Self {
        Self { tls, clock }
    }

    fn families(&self) -> Vec<Family> {
        let left = self.tls.seconds_left(self.clock.real().now.as_ms() / 1_000);
        let help = "Days until the node's certificate expires; negative afterwards";
        left.map(|seconds| Family::gauge("certificate_days_left", help).of(seconds as f64 / DAY_SECONDS))
            .into_iter()
            .collect()
    }
}

impl Source for CertificateSource {
    fn name(&self) -> &'static str {
        "certificate"
    }

    fn gather(&self) -> BoxFuture<'_, Vec<Family>> {
        Box::pin(std::future::ready(self.families()))
    }
}
