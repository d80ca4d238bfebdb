//! The standard gRPC health check of one server.
//!
//! Never: retries, or tries another server. The result is about this server, now.

use std::time::Duration;

use tonic_health::pb::health_check_response::ServingStatus;

use crate::client::ConnectError;
use crate::connection::{ConnectOptions, health_status, open_channel};
use crate::tls::Tls;

/// Checks whether the server at `HOST:PORT` is ready, and waits for at most `timeout`.
///
/// # Errors
/// Returns a [`HealthError`] if the server is not ready, for any reason.
///
/// ```no_run
/// # async fn example() -> Result<(), highwater_client::HealthError> {
/// highwater_client::check_health("127.0.0.1:7400", std::time::Duration::from_secs(3)).await
/// # }
/// ```
pub async fn check_health(server: &str, timeout: Duration) -> Result<(), HealthError> {
    check(server, &ConnectOptions { timeout, tls: None, authorization: None }).await
}

/// Does the same as [`check_health`] over an encrypted connection.
///
/// # Errors
/// The same as for [`check_health`].
pub async fn check_health_with_tls(server: &str, timeout: Duration, tls: Tls) -> Result<(), HealthError> {
    check(server, &ConnectOptions { timeout, tls: Some(tls), authorization: None }).await
}

async fn check(server: &str, options: &ConnectOptions) -> Result<(), HealthError> {
    let name = || server.to_owned();
    let checked = async {
        let channel = open_channel(server, options).await?;
        match health_status(server, &channel).await {
            Ok(ServingStatus::Serving) => Ok(()),
            Ok(_) => Err(HealthError::NotServing { server: name() }),
            Err(failure) => Err(HealthError::Failed { server: name(), reason: failure.reason() }),
        }
    };
    let silent = || Err(HealthError::Silent { server: name(), waited: options.timeout });
    tokio::time::timeout(options.timeout, checked).await.unwrap_or_else(|_| silent())
}

/// The reason why a server is not ready.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum HealthError {
    /// The server cannot be reached, or its address is invalid.
    #[error(transparent)]
    Connect(#[from] ConnectError),
    /// The server accepted the connection and did not answer: it is starting, or not responding.
    #[error("server {server} did not answer within {waited:?}; it is starting, or not responding")]
    Silent {
        /// The server's address.
        server: String,
        /// The time that the check waited.
        waited: Duration,
    },
    /// The server answered that it does not serve.
    #[error("server {server} is not ready: it is starting, stopping, or cut off from its cluster")]
    NotServing {
        /// The server's address.
        server: String,
    },
    /// The check itself failed: the connection broke, or the remote side does not support the check.
    #[error("the health check of server {server} failed: {reason}")]
    Failed {
        /// The server's address.
        server: String,
        /// The error of the call.
        reason: String,
    },
}

#[cfg(test)]
mod tests {
    use tokio_stream::wrappers::TcpListenerStream;
    use tonic::service::Routes;
    use tonic_health::server::health_reporter;

    use super::*;

    async fn check_of(services: Routes) -> Result<(), HealthError> {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let server = listener.local_addr().unwrap().to_string();
        let serving = tonic::transport::Server::builder().add_routes(services);
        tokio::spawn(serving.serve_with_incoming(TcpListenerStream::new(listener)));
        check_health(&server, Duration::from_secs(20)).await
    }

    #[tokio::test]
    async fn a_failed_check_is_not_reported_as_a_stopping_server() {
        let (reporter, service) = health_reporter();
        assert_eq!(check_of(Routes::new(service.clone())).await, Ok(()));
        reporter.set_service_status("", tonic_health::ServingStatus::NotServing).await;
        assert!(matches!(check_of(Routes::new(service)).await, Err(HealthError::NotServing { .. })));
        let error = check_of(Routes::default()).await.unwrap_err();
        assert!(matches!(&error, HealthError::Failed { reason, .. } if reason.contains("not implemented")), "{error}");
    }
}
