//! The sources of metrics that exist before the node runs: the process, its connections, its certificate and its bucket.

mod bucket;
mod certificate;
mod connections;
mod process;

pub(crate) use bucket::BucketSource;
pub(crate) use certificate::CertificateSource;
pub(crate) use connections::ConnectionSource;
pub(crate) use process::ProcessSource;
