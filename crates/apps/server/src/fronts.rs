//! The fronts of a server. A new one needs its crate, its section in `config`, and a line here.

use std::sync::Arc;

use highwater_service::front::{Front, Resources};

use crate::config::Config;

/// Returns every front, whether its port is switched on or not.
pub fn all(config: &Config, resources: &Resources) -> Vec<Arc<dyn Front>> {
    let sqs = highwater_sqs::front(config.sqs.clone());
    let console = highwater_console::console(config.console_options());
    vec![
        highwater_grpc::front(config.grpc_options(), resources),
        highwater_http::front(config.http_options(), sqs, console, resources),
        highwater_kafka::front(config.kafka_options(), resources),
        highwater_amqp::front(resources),
        highwater_redis::front(resources),
    ]
}
