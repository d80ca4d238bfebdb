//! The reasons for which the TLS library ends a handshake, in words that lead to the mistake.

use std::io;

use rustls::{AlertDescription, CertificateError, Error, InvalidMessage, OtherError};

use crate::files::{KEY_KINDS, NEW_KEY, WITH_EXTENSIONS};
use crate::verifier::NotANode;

/// The kind of reason for which a connection is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Cause {
    /// The client uses TLS, and the port does not.
    NoTlsHere,
    /// The port needs TLS, and the client does not use it.
    NeedsTls,
    /// The client's certificate is missing or not accepted.
    Certificate,
    /// The client does not accept the node's certificate.
    NotTrusted,
    /// The client and the node have no version of TLS in common.
    Version,
    /// The connection broke, or its bytes make no sense.
    Broken,
}

impl Cause {
    pub(crate) const fn explain(self) -> &'static str {
        match self {
            Self::NoTlsHere => {
                "the client uses TLS, and this port does not; set tls.certificate, or use a client without TLS"
            }
            Self::NeedsTls => "the client does not use TLS, which this port requires",
            Self::Certificate => "the client's certificate is not accepted",
            Self::NotTrusted => "the client does not accept this node's certificate",
            Self::Version => "the client offers neither TLS 1.2 nor TLS 1.3",
            Self::Broken => "the connection broke",
        }
    }
}

/// Explains why the handshake with a client failed.
pub(crate) fn of_client(error: &io::Error) -> (Cause, String) {
    let Some(error) = error.get_ref().and_then(|error| error.downcast_ref::<Error>()) else {
        return (Cause::Broken, error.to_string());
    };
    let cause = match error {
        Error::NoCertificatesPresented | Error::InvalidCertificate(_) => Cause::Certificate,
        Error::AlertReceived(_) => Cause::NotTrusted,
        Error::PeerIncompatible(_) => Cause::Version,
        _ => Cause::Broken,
    };
    let reason = match error {
        Error::NoCertificatesPresented => {
            format!(
                "the client has no certificate, and this port requires one; see tls.client_authority. A client also \
                 sends none if its key is not {KEY_KINDS}; '{NEW_KEY}' creates a suitable key"
            )
        }
        Error::InvalidCertificate(problem) => format!("the client's certificate {}", of_certificate(problem)),
        Error::AlertReceived(alert) => format!("{}: it answered {alert:?}", of_alert(*alert)),
        Error::PeerIncompatible(_) => Cause::Version.explain().to_owned(),
        other => other.to_string(),
    };
    (cause, reason)
}

/// Explains why the handshake with a node failed.
pub(crate) fn of_node(error: &io::Error) -> String {
    match error.get_ref().and_then(|error| error.downcast_ref::<Error>()) {
        Some(Error::InvalidCertificate(problem)) => format!("its certificate {}", of_certificate(problem)),
        Some(Error::AlertReceived(alert)) => format!("it does not accept this node's certificate ({alert:?})"),
        Some(other) => other.to_string(),
        None => error.to_string(),
    }
}

/// Returns whether the other side answered a handshake like a program without TLS: with other bytes, or by closing the
/// connection.
pub(crate) fn is_plain(error: &io::Error) -> bool {
    is_without_tls(error) || matches!(error.kind(), io::ErrorKind::UnexpectedEof | io::ErrorKind::ConnectionReset)
}

/// Returns whether an error, or one of its causes, says that the server has answered without TLS.
pub fn is_without_tls(error: &(dyn std::error::Error + 'static)) -> bool {
    // An `io::Error` does not name the error that it wraps as its source.
    let wrapped = error.downcast_ref().and_then(io::Error::get_ref).map(|inner| inner as &dyn std::error::Error);
    matches!(error.downcast_ref(), Some(Error::InvalidMessage(InvalidMessage::InvalidContentType)))
        || wrapped.or(error.source()).is_some_and(is_without_tls)
}

fn of_certificate(problem: &CertificateError) -> String {
    match problem {
        CertificateError::Expired | CertificateError::ExpiredContext { .. } => "has expired".to_owned(),
        CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. } => {
            "is not valid yet; is the clock right?".to_owned()
        }
        CertificateError::UnknownIssuer | CertificateError::BadSignature => {
            "was signed by a CA that this node does not trust".to_owned()
        }
        CertificateError::NotValidForName => "is for another name".to_owned(),
        CertificateError::NotValidForNameContext { expected, presented } => {
            format!("is for {}, not for {}", presented.join(", "), expected.to_str())
        }
        CertificateError::InvalidPurpose | CertificateError::InvalidPurposeContext { .. } => {
            "lacks the extended key usage for this side of a connection; that of a node needs both serverAuth and \
             clientAuth, see tls.cluster_certificate"
                .to_owned()
        }
        CertificateError::UnsupportedSignatureAlgorithmContext { .. }
        | CertificateError::UnsupportedSignatureAlgorithmForPublicKeyContext { .. } => format!(
            "was signed with an algorithm that is not supported, such as SHA-1 or P-521; sign it again with 'openssl \
             x509 -req -sha256', by a CA whose key is {KEY_KINDS}"
        ),
        CertificateError::Other(OtherError(error)) if error.is::<NotANode>() => error.to_string(),
        // The library passes this error on without a type of its own.
        CertificateError::Other(OtherError(error)) if error.to_string() == "UnsupportedCertVersion" => {
            format!("or one in its chain is of X.509 version 1; sign that again with '{WITH_EXTENSIONS}'")
        }
        other => format!("is not accepted: {other}"),
    }
}

fn of_alert(alert: AlertDescription) -> &'static str {
    match alert {
        AlertDescription::UnknownCA => "the client does not trust the CA that signed this node's certificate",
        AlertDescription::CertificateExpired => "the client says that this node's certificate has expired",
        _ => "the client does not accept this node's certificate; is it for the name that the client uses?",
    }
}
