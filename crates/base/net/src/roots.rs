//! The CA certificates that a node trusts when it calls a server outside its cluster.
#![allow(clippy::disallowed_methods, reason = "certificates are the operator's files; only data is on the node's disk")]

use std::fmt::Display;
use std::path::Path;

use highwater_types::text_file;
use rustls::RootCertStore;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;

/// Reads the CA certificates of the system. Without any, servers are still reached without TLS. Blocks.
pub fn system_authorities() -> RootCertStore {
    store_of(rustls_native_certs::load_native_certs().certs)
}

/// Reads the CA certificates in a file, or those of the system if none is named. Blocks.
///
/// # Errors
/// Why the file cannot be used.
pub fn read_authorities(file: Option<&Path>) -> Result<RootCertStore, String> {
    let Some(file) = file else { return Ok(system_authorities()) };
    let pem = std::fs::read(file).map(text_file::decode_pem).map_err(|error| error.to_string())?;
    parse_authorities(&pem, &file.display())
}

/// Neither the error nor the warning quotes the text, which may contain a key.
pub(crate) fn parse_authorities(pem: &[u8], source: &dyn Display) -> Result<RootCertStore, String> {
    let (intact, damaged): (Vec<_>, Vec<_>) = CertificateDer::pem_reader_iter(pem).partition(Result::is_ok);
    let store = store_of(intact.into_iter().flatten().collect());
    if store.is_empty() {
        return Err("it contains no intact PEM certificate".to_owned());
    }
    if !damaged.is_empty() {
        tracing::warn!(%source, count = damaged.len(), "damaged CA certificates are left out; replace or remove them");
    }
    Ok(store)
}

/// Bundles often contain old certificates that the TLS library does not support, so those are left out.
fn store_of(certificates: Vec<CertificateDer<'_>>) -> RootCertStore {
    let mut store = RootCertStore::empty();
    store.add_parsable_certificates(certificates);
    store
}
