//! The services that every gRPC server has: health checks and reflection. They need no login.

use std::convert::Infallible;
use std::sync::OnceLock;

use futures_util::future::BoxFuture;
use highwater_service::front::Stage;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::{Service, http};
use tonic_health::ServingStatus;
use tonic_health::pb::health_server::HealthServer;
use tonic_health::server::{HealthReporter, HealthService};
use tonic_reflection::server::Builder as Reflection;

use crate::CONTROL_MESSAGE_BYTES_MAX;

/// The service names for health checks; "" is the node as a whole.
const SERVICES: [&str; 11] = [
    "",
    "highwater.v1.ProduceService",
    "highwater.v1.ReadService",
    "highwater.v1.GroupService",
    "highwater.v1.QueueService",
    "highwater.v1.AdminService",
    "highwater.v1.RoutingService",
    "highwater.v1.OperatorService",
    "highwater.v1.MirrorService",
    "highwater.v1.TransactionService",
    "highwater.v1.ScheduleService",
];

type Answer = BoxFuture<'static, Result<http::Response<Body>, Infallible>>;
type Handler = Box<dyn Fn(http::Request<Body>) -> Answer + Send + Sync>;

/// Health checks and reflection.
pub(crate) struct StandardServices {
    health: HealthReporter,
    /// Built on first use, because the descriptors take memory and most nodes are never asked for them.
    reflection: OnceLock<Handler>,
    old_reflection: OnceLock<Handler>,
}

impl std::fmt::Debug for StandardServices {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("StandardServices").finish_non_exhaustive()
    }
}

impl StandardServices {
    pub(crate) fn new() -> Self {
        Self { health: HealthReporter::new(), reflection: OnceLock::new(), old_reflection: OnceLock::new() }
    }

    /// Sets the status that clients and load balancers see.
    pub(crate) async fn enter(&self, stage: Stage) {
        let status = if stage == Stage::Serving { ServingStatus::Serving } else { ServingStatus::NotServing };
        for service in SERVICES {
            self.health.set_service_status(service, status).await;
        }
        // Ends the streams of watchers, because the server waits for streams when it stops.
        for service in SERVICES.into_iter().filter(|_| stage == Stage::Stopping) {
            self.health.clone().clear_service_status(service).await;
        }
    }

    /// Answers a call that is not one of `highwater.v1`.
    pub(crate) async fn answer(&self, request: http::Request<Body>) -> http::Response<Body> {
        let limit = CONTROL_MESSAGE_BYTES_MAX;
        let answer = match request.uri().path().split('/').nth(1) {
            Some("grpc.health.v1.Health") => {
                let health = HealthService::from_health_reporter(self.health.clone());
                HealthServer::new(health).max_decoding_message_size(limit).call(request)
            }
            Some("grpc.reflection.v1.ServerReflection") => {
                let build = || handler(descriptors().build_v1().map(|it| it.max_decoding_message_size(limit)));
                self.reflection.get_or_init(build)(request)
            }
            Some("grpc.reflection.v1alpha.ServerReflection") => {
                let build = || handler(descriptors().build_v1alpha().map(|it| it.max_decoding_message_size(limit)));
                self.old_reflection.get_or_init(build)(request)
            }
            _ => return crate::wire::unknown_method(request.uri().path()),
        };
        answer.await.unwrap_or_else(|never| match never {})
    }
}

fn descriptors() -> Reflection<'static> {
    Reflection::configure()
        .register_encoded_file_descriptor_set(highwater_proto::FILE_DESCRIPTOR_SET)
        .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
}

fn handler<S>(built: Result<S, tonic_reflection::server::Error>) -> Handler
where
    S: Service<http::Request<Body>, Future = Answer> + Clone + Send + Sync + 'static,
{
    match built {
        Ok(service) => Box::new(move |request| service.clone().call(request)),
        Err(error) => {
            let status = Status::internal(format!("cannot read the compiled API descriptors: {error}"));
            Box::new(move |_| Box::pin(std::future::ready(Ok(status.clone().into_http()))))
        }
    }
}
