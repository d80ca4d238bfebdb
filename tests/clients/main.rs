//! The tier `clients`: other projects' clients and a browser against real nodes. `just test-clients` runs it.

mod amqp_clients;
mod examples;
mod guards;
mod http;
mod kafka_clients;
mod listeners;
mod login;
mod mirrors;
mod redis_clients;
mod sqs_clients;
mod tls;
mod traces;
