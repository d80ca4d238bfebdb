//! Connections of a node: the streams that it accepts and opens, encrypted or not.
//!
//! Owns: the node's certificate and the authorities that it trusts ([`Tls`]), the decision whether a port takes a
//! connection ([`Acceptor`]), the text that says why it does not, the limits on connections ([`Places`]), and calls to
//! the HTTP servers of others ([`HttpClient`]).
//!
//! Never: decides what somebody may do who was let in.
//!
//! ```text
//!   files ──► Tls ──┬──► Acceptor, one a port ──► Stream
//!    (read again    └──► Connector, to other nodes ──► Stream
//!     when changed)
//! ```

mod acceptor;
pub mod authority;
mod certificate;
mod configs;
mod connector;
mod files;
mod foreign;
mod gate;
mod http_client;
mod log_once;
mod places;
mod port;
mod refusal;
mod roots;
mod stream;
mod subject;
mod tcp;
mod tls;
mod turns;
mod validity;
mod verifier;
mod version_one;
mod x509;

#[cfg(test)]
mod tests;

pub use acceptor::Acceptor;
pub use certificate::CertificateError;
pub use connector::{ConnectError, Connector};
pub use files::{KeyFiles, TlsError, TlsFiles};
pub use foreign::{ForeignTls, ForeignTrust, connect_foreign, refused_certificate};
pub use gate::Gate;
pub use http_client::{AddressFilter, HttpClient, HttpOptions};
pub use log_once::LogOnce;
pub use places::{Place, Places, Pool};
pub use port::{Port, Trust};
pub use refusal::is_without_tls;
pub use roots::{read_authorities, system_authorities};
pub use stream::{ReadHalf, Stream, Traffic, WriteHalf};
pub use tls::Tls;
