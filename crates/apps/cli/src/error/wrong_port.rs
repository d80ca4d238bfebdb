//! Finds out why a server that accepts connections does not answer a client: it is another port of the node, or one
//! side uses TLS and the other does not.
//!
//! The transport reports all of these as a broken connection, so the server is asked in each protocol.

use std::time::Duration;

use highwater_client::{ConnectError, HealthError, PortProtocol, check_health, identify_protocol};
use tokio::time::timeout;

use super::{CliError, ClientError};

/// The time for all questions together.
const TIMEOUT: Duration = Duration::from_secs(10);
const USE_GRPC: &str = "the command line needs the gRPC port, 7400 by default";

/// Returns an error that names the cause of a failed connection if it can be found, and otherwise `error` as it is.
pub(crate) async fn explained(error: impl Into<ClientError>, uses_tls: bool) -> CliError {
    let error: ClientError = error.into();
    let (server, reason, protocol): (&str, &str, _) = match &error {
        ClientError::Connect(ConnectError::Unreachable(failed))
        | ClientError::Health(HealthError::Connect(ConnectError::Unreachable(failed))) => {
            (&failed.server, &failed.reason, failed.protocol)
        }
        ClientError::Health(HealthError::Failed { server, reason }) => (server, reason, None),
        _ => return error.into(),
    };
    let cause = match by_reason(reason) {
        Some(cause) => Some(cause),
        None if is_silence(reason) => None,
        None => timeout(TIMEOUT, by_asking(server, protocol, uses_tls, is_closed(reason))).await.ok().flatten(),
    };
    match cause.map(|(cause, advice)| (format!("{server} {cause} ({reason})"), advice)) {
        Some((message, advice)) => CliError::WrongPort { message, advice, original: Box::new(error.into()) },
        None => error.into(),
    }
}

/// Returns whether nothing listens, or nothing answers.
fn is_silence(reason: &str) -> bool {
    ["refused", "timed out", "timeout", "in time", "within", "elapsed", "lookup"]
        .iter()
        .any(|word| reason.contains(word))
}

/// Returns whether the server has closed the connection.
fn is_closed(reason: &str) -> bool {
    ["closed", "broken pipe", "Broken pipe", "reset"].iter().any(|word| reason.contains(word))
}

/// Returns the cause and the advice for a failure that the TLS library has named.
fn by_reason(reason: &str) -> Option<(&'static str, &'static str)> {
    let says = |words: &[&str]| words.iter().any(|word| reason.contains(word));
    if says(&["HTTP/2 was not negotiated", "NoApplicationProtocol"]) {
        Some(("uses TLS, but is not a gRPC port", USE_GRPC))
    } else if says(&["UnknownIssuer", "BadSignature"]) {
        Some(("has a certificate from another CA", "give the CA certificate of the cluster with --ca"))
    } else if says(&["not valid for name", "NotValidForName"]) {
        Some(("has a certificate for another name", "use one of the certificate's names in --server"))
    } else if says(&["CertificateRequired"]) {
        Some(("requires a client certificate", "give one with --cert and --cert-key"))
    } else {
        None
    }
}

/// `known` is the protocol of the port, if the client has identified it already.
async fn by_asking(
    server: &str,
    known: Option<PortProtocol>,
    uses_tls: bool,
    is_closed: bool,
) -> Option<(&'static str, &'static str)> {
    let protocol = if known.is_some() { known } else { identify_protocol(server, TIMEOUT).await };
    let port_uses_tls = match protocol {
        Some(PortProtocol::Amqp) => return Some(("is a port for RabbitMQ's clients (AMQP)", USE_GRPC)),
        Some(PortProtocol::Redis) => return Some(("is a port for Redis's clients", USE_GRPC)),
        Some(PortProtocol::Http) => {
            return Some(("is an HTTP port, such as that of the API and the console", USE_GRPC));
        }
        Some(PortProtocol::Kafka) => return Some(("is a port for Kafka clients", USE_GRPC)),
        Some(PortProtocol::Tls) => true,
        _ => false,
    };
    match (uses_tls, port_uses_tls) {
        (false, true) => {
            Some(("requires TLS", "give the CA certificate of the cluster with --ca FILE, or --ca system"))
        }
        (true, false)
            if matches!(check_health(server, TIMEOUT).await, Ok(()) | Err(HealthError::NotServing { .. })) =>
        {
            Some(("does not use TLS", "leave out --ca and --cert; they may come from a variable or the profile"))
        }
        // In TLS 1.3 the client finishes its handshake first, so it may see the end of the connection before the alert.
        (true, true) if is_closed => Some((
            "closed the connection after the TLS handshake, as it does without a valid client certificate",
            "give one with --cert and --cert-key; the node's log names the reason",
        )),
        _ => None,
    }
}
