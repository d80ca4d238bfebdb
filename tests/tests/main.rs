//! Tests of the whole product, as its users have it: real processes, containers and other clients, faults under load, and
//! the rules for the source tree.

mod amqp_clients;
mod calm;
mod can_stop;
mod chaos;
mod cluster;
mod compose;
mod deferred_sync;
mod deploy;
mod examples;
mod http;
mod ingress;
mod kafka_clients;
mod listeners;
mod login;
mod manual;
mod mirrors;
mod packages;
mod power_loss;
mod queue_reports;
mod recover;
mod redis_clients;
mod restore;
mod sqs_clients;
mod tidy;
mod tls;
mod traces;
mod upgrade;
mod workers;
