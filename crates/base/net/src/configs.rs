//! The configurations of the TLS library for all connections of a node.

use std::sync::Arc;

use rustls::client::WebPkiServerVerifier;
use rustls::crypto::ring::{cipher_suite, kx_group};
use rustls::crypto::{CryptoProvider, ring};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{NoClientAuth, WebPkiClientVerifier};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, RootCertStore, ServerConfig};

use crate::files::{Contents, File, TlsError, TlsFiles};
use crate::port::{Port, Trust};
use crate::validity::{NodeTime, ServerVerifier};
use crate::verifier::{Authorities, Verifier, check_node_names};

/// The configurations for all connections of a node.
#[derive(Debug)]
pub(crate) struct Configs {
    for_nodes: ServerConfig,
    for_clients: ServerConfig,
    for_clients_or_nobody: ServerConfig,
    pub(crate) to_nodes: Arc<ClientConfig>,
    /// The end of the validity of the node's certificate that expires first, in seconds since 1970.
    pub(crate) expires_at: i64,
}

impl Configs {
    /// Checks the content of the files, and converts it.
    pub(crate) fn new(files: &TlsFiles, contents: &Contents, time: &NodeTime) -> Result<Self, TlsError> {
        let provider = provider();
        let cluster_pair = contents.cluster.as_ref().unwrap_or(&contents.own);
        let (own, cluster) = (contents.own.certified(&provider)?, cluster_pair.certified(&provider)?);
        check_for_cluster(files, &cluster_pair.certificate, &cluster)?;
        let expires_at = contents.own.certificate.first(&own.cert)?.expires_at();
        let expires_at = expires_at.min(cluster_pair.certificate.first(&cluster.cert)?.expires_at());
        let (nodes, node_roots) = authorities(&contents.authority, &provider)?;
        let clients = contents.client_authority.as_ref().map(|file| authorities(file, &provider)).transpose()?;
        let clients = clients.map(|(clients, _)| clients);
        let server = |trust: Trust| -> Result<ServerConfig, TlsError> {
            let shown = if trust == Trust::Nodes { &cluster } else { &own };
            let mut config = ServerConfig::builder_with_provider(Arc::clone(&provider))
                .with_safe_default_protocol_versions()?
                .with_client_cert_verifier(verifier(trust, files, &nodes, clients.as_ref(), &provider, time))
                .with_cert_resolver(Arc::new(SingleCertAndKey::from(Arc::clone(shown))));
            config.ignore_client_order = true;
            Ok(config)
        };
        let chains = WebPkiServerVerifier::builder_with_provider(node_roots, Arc::clone(&provider)).build();
        let chains = chains.map_err(|error| contents.authority.unsuitable(error.to_string()))?;
        let mut to_nodes = ClientConfig::builder_with_provider(Arc::clone(&provider))
            .with_safe_default_protocol_versions()?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(ServerVerifier {
                chains,
                time: time.clone(),
                checks_name: true,
            }))
            .with_client_cert_resolver(Arc::new(SingleCertAndKey::from(Arc::clone(&cluster))));
        to_nodes.alpn_protocols = Port::GRPC.protocols();
        Ok(Self {
            for_nodes: server(Trust::Nodes)?,
            for_clients: server(Trust::Clients)?,
            for_clients_or_nobody: server(Trust::ClientsOrNobody)?,
            to_nodes: Arc::new(to_nodes),
            expires_at,
        })
    }

    pub(crate) fn of(&self, port: Port) -> Arc<ServerConfig> {
        let mut config = match port.trust {
            Trust::Nodes => self.for_nodes.clone(),
            Trust::Clients => self.for_clients.clone(),
            Trust::ClientsOrNobody => self.for_clients_or_nobody.clone(),
        };
        config.alpn_protocols = port.protocols();
        Arc::new(config)
    }
}

/// Refuses a certificate that other nodes would refuse, because the node could only wait for them.
fn check_for_cluster(files: &TlsFiles, file: &File, certified: &CertifiedKey) -> Result<(), TlsError> {
    let certificate = file.first(&certified.cert)?;
    if (files.has_peers || files.cluster.is_some()) && !certificate.is_for_clients() {
        return Err(file.unsuitable(
            "does not allow client authentication, which connections between nodes need; set tls.cluster_certificate \
             and tls.cluster_key to a certificate that does, such as one from 'highwater cert create'",
        ));
    }
    check_node_names(&certificate, &files.node_names).map_err(|error| file.unsuitable(error.to_string()))
}

fn authorities(file: &File, provider: &Arc<CryptoProvider>) -> Result<(Authorities, Arc<RootCertStore>), TlsError> {
    let unusable = |reason: String| file.unsuitable(format!("cannot be used as a CA certificate: {reason}"));
    let (certificates, mut roots) = (file.certificates()?, RootCertStore::empty());
    for certificate in &certificates {
        roots.add(certificate.clone()).map_err(|error| unusable(error.to_string()))?;
    }
    let roots = Arc::new(roots);
    let chains = WebPkiClientVerifier::builder_with_provider(Arc::clone(&roots), Arc::clone(provider)).build();
    Ok((Authorities { certificates, chains: chains.map_err(|error| unusable(error.to_string()))? }, roots))
}

/// Returns the check of the certificates that connections to one kind of port show.
fn verifier(
    trust: Trust,
    files: &TlsFiles,
    nodes: &Authorities,
    clients: Option<&Authorities>,
    provider: &CryptoProvider,
    time: &NodeTime,
) -> Arc<dyn ClientCertVerifier> {
    let clients = clients.filter(|_| trust != Trust::Nodes);
    if trust != Trust::Nodes && clients.is_none() {
        return Arc::new(NoClientAuth);
    }
    Arc::new(Verifier {
        hints: clients.into_iter().chain([nodes]).flat_map(|all| all.chains.root_hint_subjects()).cloned().collect(),
        nodes: nodes.clone(),
        node_names: files.node_names.clone(),
        clients: clients.cloned(),
        is_mandatory: trust != Trust::ClientsOrNobody,
        algorithms: provider.signature_verification_algorithms,
        time: time.clone(),
    })
}

/// Returns the algorithms without P-384. The library prefers it, and a handshake takes a node ten times as long with it;
/// every client has one of the others. AES-128 comes first, because it is quicker than AES-256 and as strong as these
/// curves.
#[allow(deprecated, reason = "the provider with post-quantum algorithms needs CMake and minutes of compiling C")]
pub(crate) fn provider() -> Arc<CryptoProvider> {
    let kx_groups = vec![kx_group::X25519, kx_group::SECP256R1];
    let quickest = [
        cipher_suite::TLS13_AES_128_GCM_SHA256,
        cipher_suite::TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,
        cipher_suite::TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,
    ];
    let mut provider = CryptoProvider { kx_groups, ..ring::default_provider() };
    provider.cipher_suites.sort_by_key(|suite| !quickest.contains(suite));
    Arc::new(provider)
}
