//! The settings of the fronts, in the form in which the listener and each front take them.

use std::net::SocketAddr;

use super::{Config, NamedListener};

/// The addresses of one front.
#[derive(Clone, Debug)]
pub struct ClientPort {
    /// The section of its settings, which is the name of its protocol.
    pub section: &'static str,
    /// The address to listen on; `None` switches the front off.
    pub listen: Option<SocketAddr>,
    /// The setting with the HOST:PORT for clients, and its value; `None` for the address that the listener is bound to.
    pub advertised: Option<(&'static str, String)>,
    /// Additional listeners.
    pub listeners: Vec<NamedListener>,
    /// True if the node runs without this front when its address cannot be bound.
    pub is_optional: bool,
    /// Another port beside `listen`, which is used if it is free.
    pub second_port: Option<u16>,
}

impl Config {
    /// Returns the addresses of every front.
    pub fn client_ports(&self) -> Vec<ClientPort> {
        let port = |section, listen| ClientPort {
            section,
            listen,
            advertised: None,
            listeners: Vec::new(),
            is_optional: false,
            second_port: None,
        };
        vec![
            ClientPort {
                advertised: self.node.advertised.clone().map(|address| ("node.advertised", address)),
                listeners: self.grpc.listeners.clone(),
                ..port("grpc", Some(self.grpc.listen))
            },
            ClientPort { second_port: self.http.second_port, ..port("http", self.http.listen) },
            ClientPort {
                advertised: self.kafka.advertised.clone().map(|address| ("kafka.advertised", address)),
                listeners: self.kafka.listeners.clone(),
                ..port("kafka", self.kafka.listen)
            },
            ClientPort { is_optional: self.amqp.is_optional, ..port("amqp", self.amqp.listen) },
            ClientPort { is_optional: self.redis.is_optional, ..port("redis", self.redis.listen) },
        ]
    }

    pub(crate) const fn grpc_options(&self) -> highwater_grpc::Options {
        highwater_grpc::Options { streams_per_connection: self.limits.streams_per_connection }
    }

    pub(crate) fn http_options(&self) -> highwater_http::Options {
        highwater_http::Options {
            has_port: self.http.listen.is_some(),
            is_api_open: self.http.is_api_open,
            hosts: self.http.hosts.clone(),
            path_prefix: self.http.path_prefix.as_str().into(),
            allowed_origins: self.http.allowed_origins.clone(),
            webhook_networks: self.http.webhook_networks.clone(),
        }
    }

    pub(crate) fn console_options(&self) -> highwater_console::Options {
        highwater_console::Options { schemas: self.schemas.clone(), audit_topic: self.auth.audit_topic.clone() }
    }

    pub(crate) fn kafka_options(&self) -> highwater_kafka::Options {
        highwater_kafka::Options {
            data_dir: self.data.dir.clone(),
            auto_create_topics: self.kafka.auto_create_topics,
            login_lifetime: self.auth.login_lifetime,
            transaction_timeout_max: self.limits.transaction_timeout,
            topic_defaults: highwater_kafka::TopicDefaults {
                partitions: self.topic.default_partitions,
                replicas: self.topic.default_replicas,
            },
        }
    }
}
