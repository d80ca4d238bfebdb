//! The tier `deploy`: containers, the Helm chart, packages, a proxy and monitoring. `just test-deploy` runs it.

mod chart_and_alerts;
mod compose;
mod guides;
mod ingress;
mod packages;
