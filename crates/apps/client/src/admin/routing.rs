//! What AMQP's clients declare and use: virtual hosts, exchanges, bindings, named queues and connections.

mod model;

use std::time::Duration;

use bytes::Bytes;
use highwater_proto::v1;

pub use self::model::*;
use super::Admin;
use crate::request::{RequestError, RetryPolicy, request_within};
use crate::wire::FromWire;

/// The time limit of an import, which may create thousands of topics.
const IMPORT_TIMEOUT: Duration = Duration::from_secs(30 * 60);

impl Admin {
    /// Returns the virtual hosts, sorted by name.
    ///
    /// # Errors
    /// Fails if the request fails.
    pub async fn list_virtual_hosts(&self) -> Result<Vec<VirtualHost>, RequestError> {
        self.call(RetryPolicy::Idempotent, v1::ListVirtualHostsRequest {}, |answer| answer.virtual_hosts).await
    }

    /// Creates a virtual host unless it exists. Returns whether it is new.
    ///
    /// # Errors
    /// Fails if the name is invalid, or if the request fails.
    pub async fn declare_virtual_host(&self, name: &str) -> Result<bool, RequestError> {
        let message = v1::DeclareVirtualHostRequest { name: name.to_owned() };
        self.call(RetryPolicy::Idempotent, message, |answer| answer.changed).await
    }

    /// Deletes a virtual host with its exchanges, its queues and their messages.
    ///
    /// # Errors
    /// Fails if the virtual host does not exist, or if the request fails.
    pub async fn remove_virtual_host(&self, name: &str) -> Result<(), RequestError> {
        let message = v1::RemoveVirtualHostRequest { name: name.to_owned() };
        self.call(RetryPolicy::OnlyIfNotDone, message, |_| ()).await
    }

    /// Returns the policies of one virtual host, or of all.
    ///
    /// # Errors
    /// Fails if the virtual host does not exist, or if the request fails.
    pub async fn list_policies(&self, vhost: Option<&str>) -> Result<Vec<Policy>, RequestError> {
        let message = v1::ListPoliciesRequest { vhost: vhost.map(str::to_owned) };
        self.call(RetryPolicy::Idempotent, message, |answer| answer.policies).await
    }

    /// Creates or replaces a policy. Returns whether it is new.
    ///
    /// # Errors
    /// Fails if its pattern or one of its settings is invalid, or if the request fails.
    pub async fn set_policy(&self, policy: Policy) -> Result<bool, RequestError> {
        let Policy { vhost, name, operator, pattern, apply_to, priority, definition } = policy;
        let message = v1::Policy { vhost, name, operator, pattern, apply_to, priority, definition };
        self.call(RetryPolicy::Idempotent, message, |answer| answer.created).await
    }

    /// Deletes a policy, or with `operator` an operator policy.
    ///
    /// # Errors
    /// Fails if it does not exist, or if the request fails.
    pub async fn remove_policy(&self, vhost: &str, name: &str, operator: bool) -> Result<(), RequestError> {
        let message = v1::RemovePolicyRequest { vhost: vhost.to_owned(), name: name.to_owned(), operator };
        self.call(RetryPolicy::OnlyIfNotDone, message, |_| ()).await
    }

    /// Returns the exchanges of one virtual host, or of all.
    ///
    /// # Errors
    /// Fails if the virtual host does not exist, or if the request fails.
    pub async fn list_exchanges(&self, vhost: Option<&str>) -> Result<Vec<Exchange>, RequestError> {
        let message = v1::ListExchangesRequest { vhost: vhost.map(str::to_owned) };
        self.call(RetryPolicy::Idempotent, message, |answer| answer.exchanges).await
    }

    /// Creates an exchange unless it exists. Returns whether it is new.
    ///
    /// # Errors
    /// Fails if it exists with other properties, or if the request fails.
    pub async fn declare_exchange(&self, exchange: Exchange) -> Result<bool, RequestError> {
        let Exchange { vhost, name, kind, durable, auto_delete, internal, arguments } = exchange;
        let message = v1::Exchange { vhost, name, kind, durable, auto_delete, internal, arguments };
        self.call(RetryPolicy::Idempotent, message, |answer| answer.changed).await
    }

    /// Deletes an exchange with its bindings.
    ///
    /// # Errors
    /// Fails if it does not exist, if it has bindings despite `if_unused`, or if the request fails.
    pub async fn remove_exchange(&self, vhost: &str, name: &str, if_unused: bool) -> Result<(), RequestError> {
        let message = v1::RemoveExchangeRequest { vhost: vhost.to_owned(), name: name.to_owned(), if_unused };
        self.call(RetryPolicy::OnlyIfNotDone, message, |_| ()).await
    }

    /// Returns the bindings of one virtual host, or of all, without those of the default exchange.
    ///
    /// # Errors
    /// Fails if the virtual host does not exist, or if the request fails.
    pub async fn list_bindings(&self, vhost: Option<&str>) -> Result<Vec<Binding>, RequestError> {
        let message = v1::ListBindingsRequest { vhost: vhost.map(str::to_owned) };
        self.call(RetryPolicy::Idempotent, message, |answer| answer.bindings).await
    }

    /// Creates a binding unless it exists. Returns whether it is new.
    ///
    /// # Errors
    /// Fails if its source or its destination does not exist, or if the request fails.
    pub async fn declare_binding(&self, binding: Binding) -> Result<bool, RequestError> {
        self.call(RetryPolicy::Idempotent, to_wire(binding), |answer| answer.changed).await
    }

    /// Deletes a binding.
    ///
    /// # Errors
    /// Fails if it does not exist, or if the request fails.
    pub async fn remove_binding(&self, binding: Binding) -> Result<(), RequestError> {
        let message = v1::RemoveBindingRequest { binding: Some(to_wire(binding)) };
        self.call(RetryPolicy::OnlyIfNotDone, message, |_| ()).await
    }

    /// Returns where a message would go, without sending one. `headers` is a JSON object, or empty.
    ///
    /// # Errors
    /// Fails if the exchange does not exist, or if the request fails.
    pub async fn lookup_route(
        &self,
        vhost: &str,
        exchange: &str,
        routing_key: &str,
        headers: &str,
    ) -> Result<Route, RequestError> {
        let [vhost, exchange, routing_key, headers] = [vhost, exchange, routing_key, headers].map(str::to_owned);
        let message = v1::LookupRouteRequest { vhost, exchange, routing_key, headers };
        self.call(RetryPolicy::Idempotent, message, |answer| answer).await
    }

    /// Returns the queues of one virtual host, or of all, with their counts.
    ///
    /// # Errors
    /// Fails if the virtual host does not exist, or if the request fails.
    pub async fn list_named_queues(&self, vhost: Option<&str>) -> Result<Vec<NamedQueue>, RequestError> {
        let message = v1::ListNamedQueuesRequest { vhost: vhost.map(str::to_owned), name: None, with_counts: true };
        self.call(RetryPolicy::Idempotent, message, |answer| answer.queues).await
    }

    /// Creates a durable queue unless it exists. Returns whether it is new. `arguments` is a JSON object, or empty.
    ///
    /// # Errors
    /// Fails if it exists with other properties, or if the request fails.
    pub async fn declare_named_queue(&self, vhost: &str, name: &str, arguments: &str) -> Result<bool, RequestError> {
        let [vhost, name, arguments] = [vhost, name, arguments].map(str::to_owned);
        self.call(RetryPolicy::Idempotent, v1::DeclareNamedQueueRequest { vhost, name, arguments }, |answer| {
            answer.changed
        })
        .await
    }

    /// Checks that all nodes know the arguments `x-highwater-topic` and `x-initial-partitions`. Older ones would store
    /// them without any effect.
    ///
    /// # Errors
    /// Fails if the cluster is below feature level 25, or if the request fails.
    pub async fn check_shared_queues(&self) -> Result<(), RequestError> {
        self.require_level(highwater_types::FeatureLevel::SHARED_QUEUES, "a queue on an existing topic").await
    }

    /// Deletes a queue with its messages and bindings.
    ///
    /// # Errors
    /// Fails if it does not exist, or if the request fails.
    pub async fn remove_named_queue(&self, vhost: &str, name: &str) -> Result<(), RequestError> {
        let message = v1::RemoveNamedQueueRequest { vhost: vhost.to_owned(), name: name.to_owned() };
        self.call(RetryPolicy::OnlyIfNotDone, message, |_| ()).await
    }

    /// Publishes a persistent message, and returns the number of queues and topics that have stored it. `headers` is a JSON
    /// object, or empty. `content_type` may be empty.
    ///
    /// # Errors
    /// Fails if the message would reach no queue, or if the request fails.
    pub async fn publish_to_exchange(
        &self,
        vhost: &str,
        exchange: &str,
        routing_key: &str,
        headers: &str,
        content_type: &str,
        body: Bytes,
    ) -> Result<u32, RequestError> {
        let [vhost, exchange, routing_key, headers, content_type] =
            [vhost, exchange, routing_key, headers, content_type].map(str::to_owned);
        let message = v1::PublishToExchangeRequest { vhost, exchange, routing_key, body, headers, content_type };
        self.call(RetryPolicy::OnlyIfNotDone, message, |answer| answer.copies).await
    }

    /// Returns the AMQP connections to one virtual host, or to all, with their consumers.
    ///
    /// # Errors
    /// Fails if the virtual host does not exist, or if the request fails.
    pub async fn list_connections(&self, vhost: Option<&str>) -> Result<AmqpConnections, RequestError> {
        let message = v1::ListConnectionsRequest { vhost: vhost.map(str::to_owned), with_channels: false };
        self.call(RetryPolicy::Idempotent, message, |answer| answer).await
    }

    /// Returns the definitions of one virtual host, or of all, as JSON in RabbitMQ's format.
    ///
    /// # Errors
    /// Fails if the virtual host does not exist, or if the request fails.
    pub async fn export_definitions(&self, vhost: Option<&str>) -> Result<String, RequestError> {
        let message = v1::ExportDefinitionsRequest { vhost: vhost.map(str::to_owned) };
        self.call(RetryPolicy::Idempotent, message, |answer| answer.json).await
    }

    /// Checks a file of definitions in RabbitMQ's format, and creates what is missing unless `validate_only` is set.
    /// With `vhost`, everything goes into that virtual host. Waits for up to 30 minutes.
    ///
    /// # Errors
    /// Fails if a definition is invalid, in which case nothing is created, or if the request fails.
    pub async fn import_definitions(
        &self,
        json: Bytes,
        vhost: Option<&str>,
        validate_only: bool,
    ) -> Result<ImportedDefinitions, RequestError> {
        let message = v1::ImportDefinitionsRequest { json, vhost: vhost.map(str::to_owned), validate_only };
        let shared = &self.client.shared;
        // A cluster that cannot be reached is reported within the usual timeout.
        self.list_virtual_hosts().await?;
        let answer =
            request_within(shared, IMPORT_TIMEOUT, IMPORT_TIMEOUT, RetryPolicy::OnlyIfNotDone, message).await?;
        FromWire::from_wire(answer)
            .map_err(|missing| RequestError::Incomplete { request: "import_definitions", missing })
    }
}

fn to_wire(binding: Binding) -> v1::Binding {
    let Binding { vhost, source, destination_kind, destination, routing_key, arguments } = binding;
    v1::Binding { vhost, source, destination_kind, destination, routing_key, arguments }
}
