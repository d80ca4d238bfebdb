//! The tier `clients`: other projects' clients and a browser against real nodes. `just test-clients` runs it.

mod amqp10_clients;
mod amqp_clients;
mod client_scenarios;
mod examples;
mod guards;
mod http;
mod kafka_clients;
mod listeners;
mod login;
mod mirrors;
mod node_client;
mod redis_clients;
mod rust_client;
mod sqs_clients;
mod test_clock;
mod tls;
mod traces;
