//! The sources of metrics that exist before the node runs: the process, its connections, and its certificate.

mod certificate;
mod connections;
mod process;

pub(crate) use certificate::CertificateSource;
pub(crate) use connections::ConnectionSource;
pub(crate) use process::ProcessSource;
