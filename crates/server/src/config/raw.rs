//! The table of all settings, with the key, documentation, type and default of each.
//!
//! This documentation is also the help text of `highwater config` and of the sample file; a test compares the sample
//! file.

use std::path::PathBuf;

use serde::Deserialize;

use super::units::{Auto, ByteSize, List, Period};

/// A setting with its documentation.
#[derive(Clone, Copy, Debug)]
pub struct ConfigOption {
    /// The name in the file, as `section.name`.
    pub key: &'static str,
    /// The section in the file.
    pub section: &'static str,
    /// The name within the section.
    pub name: &'static str,
    /// The documentation, line by line.
    pub documentation: &'static [&'static str],
    /// The default, as the file would contain it.
    pub default: &'static str,
}

macro_rules! options {
    ($($section:ident: $Section:ident {
        $($(#[doc = $doc:literal])+ $name:ident: $kind:ty = $default:literal;)+
    })+) => {
        /// The settings as given: every value has its type, but its range is not checked yet.
        #[derive(Debug, Deserialize)]
        pub(super) struct Raw {
            $(pub(super) $section: $Section,)+
        }

        $(#[derive(Debug, Deserialize)]
        pub(super) struct $Section {
            $($(#[doc = $doc])+ pub(super) $name: $kind,)+
        })+

        /// Every setting, in the order of the sample file.
        pub const OPTIONS: &[ConfigOption] = &[$($(ConfigOption {
            key: concat!(stringify!($section), ".", stringify!($name)),
            section: stringify!($section),
            name: stringify!($name),
            documentation: &[$($doc,)+],
            default: $default,
        },)+)+];
    };
}

/// The format of log lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LogFormat {
    /// Readable text, for a terminal.
    Human,
    /// One JSON object on each line, for programs.
    Json,
}

/// The permission to sync the filesystem of the data directory as a whole.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum SyncFilesystem {
    /// Wherever that is known to work, when many files are due.
    Auto,
    /// Never; each file is synced separately.
    Never,
}

options! {
    data: Data {
        /// The data directory, with the logs and this node's identity. It is created if it is missing. Only one process
        /// may use it.
        dir: PathBuf = "\"highwater-data\"";
        /// Records are refused with DISK_FULL while the disk has fewer free bytes than this; reads and deletions still
        /// work. "auto": 5% of the filesystem, but at least 1GiB. The minimum is 16MiB.
        free_bytes_min: Auto<ByteSize> = "\"auto\"";
        /// The way in which files are synced when many are due. "auto" syncs the whole filesystem at once, which is
        /// faster; it needs ext4, XFS or Btrfs on Linux 5.17 or later, and otherwise syncs each file. "never" always
        /// syncs each file: choose it if other programs use the same filesystem, because a failed write of theirs would
        /// stop this node.
        sync_filesystem: SyncFilesystem = "\"auto\"";
    }
    node: Node {
        /// The address at which clients and the other nodes reach this node's gRPC API, as HOST:PORT. "auto": the
        /// address in `grpc.listen`.
        advertised: Auto<String> = "\"auto\"";
        /// The longest time that a stopping node waits for calls and writes in flight, from 1s to 10m.
        shutdown_grace: Period = "\"20s\"";
    }
    grpc: Grpc {
        /// The address of the gRPC API, as IP:PORT; port 0 chooses a free port.
        listen: String = "\"127.0.0.1:7400\"";
        /// Additional listeners for the gRPC API, each as NAME://IP:PORT, for clients that reach the nodes under other
        /// addresses, such as clients outside a container network. A client that connects through NAME gets every
        /// node's address for this NAME, so all nodes need the same names. In a variable or flag, commas separate
        /// several.
        listeners: List = "[]";
        /// The addresses at which clients reach each of `grpc.listeners`, as NAME://HOST:PORT. For a listener that is
        /// missing here, it is the address that it listens on.
        advertised_listeners: List = "[]";
        /// Permits an address that other machines can reach although the port is not protected by certificates: everyone
        /// who reaches it can read, write and delete everything.
        allow_insecure_network: bool = "false";
    }
    http: Http {
        /// The address of the HTTP API, the console, `/metrics`, `/healthz` and `/readyz`, as IP:PORT; port 0 chooses a
        /// free port. Empty: HTTP is off.
        listen: String = "\"127.0.0.1:7480\"";
        /// Permits an address that other machines can reach although the port is not protected by certificates: everyone
        /// who reaches it can read the names and sizes of topics in the metrics. The API and the console need a login.
        allow_insecure_network: bool = "false";
        /// Serves the API and the console without a login on such an address, too: everyone who reaches it can read, write
        /// and delete everything.
        allow_insecure_api: bool = "false";
        /// Names with a dot by which this port is reached without a login, or through a proxy on this machine. Other such
        /// names are refused, because any web page can make its own name lead here. In a variable or flag, commas separate
        /// several.
        hosts: List = "[]";
        /// Private networks that webhooks may call, such as "10.0.0.0/8". They may always call public addresses. In a
        /// variable or flag, commas separate several.
        webhook_networks: List = "[]";
    }
    kafka: Kafka {
        /// The address for clients that use Kafka's protocol, as IP:PORT; port 0 chooses a free port. Empty: Kafka's
        /// protocol is off.
        listen: String = "\"127.0.0.1:9092\"";
        /// The address at which clients that use Kafka's protocol reach this node, as HOST:PORT. "auto": the address in
        /// `kafka.listen`.
        advertised: Auto<String> = "\"auto\"";
        /// Additional listeners for Kafka's protocol, each as NAME://IP:PORT, for clients that reach the nodes under
        /// other addresses, such as clients outside a container network. A client that connects through NAME gets every
        /// node's address for this NAME, so all nodes need the same names. In a variable or flag, commas separate
        /// several.
        listeners: List = "[]";
        /// The addresses at which clients reach each of `kafka.listeners`, as NAME://HOST:PORT. For a listener that is
        /// missing here, it is the address that it listens on.
        advertised_listeners: List = "[]";
        /// Creates a missing topic, with the defaults of new topics, when a producer or consumer requests it. Clients
        /// can opt out of this in their request.
        auto_create_topics: bool = "true";
        /// Permits an address that other machines can reach although the port is not protected by certificates: everyone
        /// who reaches it can read, write and delete everything.
        allow_insecure_network: bool = "false";
    }
    cluster: Cluster {
        /// The address for connections from other nodes, as IP:PORT; port 0 chooses a free port. Keep clients away from
        /// this port.
        listen: String = "\"127.0.0.1:7401\"";
        /// The address at which other nodes reach this node, as HOST:PORT. "auto": the address in `cluster.listen`.
        advertised: Auto<String> = "\"auto\"";
        /// The nodes that form a new cluster, each by its `cluster.advertised`: 1, 3 or 5 nodes, with the same list in
        /// the same order on each of them. Used only while the data directory is new. Empty: a cluster of this node
        /// alone, unless `cluster.join` is set.
        first_voters: List = "[]";
        /// Nodes of an existing cluster that this node joins, each by its `cluster.advertised` as HOST:PORT; one
        /// reachable node is enough. Used only while the data directory is new. In a variable or flag, commas separate
        /// several.
        join: List = "[]";
        /// The failure domain of this node, such as a rack or a zone. Replicas are placed in different domains where
        /// possible.
        rack: String = "\"\"";
        /// Permits an address that other machines can reach although the port is not protected by certificates: everyone
        /// who reaches it can take part in the cluster.
        allow_insecure_network: bool = "false";
    }
    tls: Tls {
        /// The file with this node's certificate in PEM, followed by intermediate ones. With it, every port takes only
        /// encrypted connections, and the nodes encrypt their connections to each other. `highwater cert` makes
        /// certificates for a cluster. Files that change are read again within seconds. Empty: no encryption.
        certificate: String = "\"\"";
        /// The file with the key of `tls.certificate`, in PEM.
        key: String = "\"\"";
        /// The file with the authorities that sign the certificates of the nodes, in PEM. A program with a certificate
        /// of theirs can take part in the cluster.
        authority: String = "\"\"";
        /// The file with the authorities that sign the certificates of clients, in PEM. With it, clients need such a
        /// certificate for everything but health checks. Empty: they need none.
        client_authority: String = "\"\"";
        /// Ports that also take connections without encryption, while a running cluster is moved to TLS, by the section
        /// of their settings: "cluster", "grpc", "http" or "kafka". In a variable or flag, commas separate several.
        also_plain: List = "[]";
    }
    auth: Auth {
        /// The name of the first user, which is created while the cluster has no administrator. From then on, clients
        /// need a login. Empty: nobody needs one until `highwater user create` makes a user.
        first_user: String = "\"\"";
        /// The file with the password of that user. Empty: a new password is written to the file `first-password` in the
        /// data directory.
        first_password_file: String = "\"\"";
        /// Serves clients without a login, too, while a running cluster is moved to users.
        allow_anonymous: bool = "false";
        /// The users for whom the certificates of clients stand: rules such as "RULE:^CN=([^,]+).*$/$1/", as in Kafka's
        /// `ssl.principal.mapping.rules`. The first one that fits the name in the certificate counts. Empty: a
        /// certificate is no login.
        certificate_users: List = "[]";
        /// The address of an identity provider (OpenID Connect) whose tokens log in, too. Empty: none.
        oidc_issuer: String = "\"\"";
        /// The audience that these tokens must have.
        oidc_audience: String = "\"\"";
        /// The claim with the name of the user. Choose one that users cannot choose themselves.
        oidc_user_claim: String = "\"sub\"";
        /// The file with the authorities that sign the provider's certificate, in PEM. Empty: those of the system.
        oidc_authority: String = "\"\"";
        /// The time after which a connection of Kafka's protocol needs another login, for which clients do not reconnect.
        /// 0s: it lasts as long as the password or the token.
        login_lifetime: Period = "\"0s\"";
        /// The topic that records what is changed and what is refused: users, rules, topics, groups, queues and nodes.
        /// It is created when it is missing. Empty: none.
        audit_topic: String = "\"\"";
    }
    limits: Limits {
        /// The number of threads that serve requests, from 1 to 1024. "auto": one fewer than the number of processor
        /// cores, but at least one; disk syncs have a thread of their own.
        threads: Auto<u32> = "\"auto\"";
        /// The memory for requests in flight and for answers that clients have not read yet; the share below is part of
        /// it. "auto": a quarter of the memory of the machine or its control group, at most 4GiB. The minimum is 64MiB.
        memory_bytes: Auto<ByteSize> = "\"auto\"";
        /// The most bytes of produce requests in flight, counted from their first byte to their answer. At this limit,
        /// nothing more is read from clients until some requests are answered. "auto": half of `limits.memory_bytes`.
        /// From 32MiB to three quarters of `limits.memory_bytes`, and below 4GiB.
        produce_in_flight_bytes: Auto<ByteSize> = "\"auto\"";
        /// The most client connections over each of gRPC, HTTP and Kafka's protocol, from 1 to 65536. Further
        /// ones are closed at once. A low limit on open files reduces this number, so that the log has enough files;
        /// `highwater config` shows the result.
        connections: u32 = "10000";
        /// The most concurrent calls on one connection, from 1 to 4096. Further calls wait at the client.
        streams_per_connection: u32 = "256";
        /// The most partition replicas on one node, from 1 to 100000; a topic that needs more is refused. Each replica
        /// needs about a megabyte of memory and a few open files. "auto": as many as half of the memory beyond
        /// `limits.memory_bytes` and the limit on open files allow.
        replicas: Auto<u32> = "\"auto\"";
        /// The speed, in bytes per second, at which this node updates far-behind replicas of the partitions that it
        /// leads: new ones, and those of a node that was down. All of them share it; replicas that keep up are not
        /// slowed. While producers write, only a quarter of it is used, or slightly more than they write. From 1MiB to
        /// 1TiB.
        catch_up_bytes_per_second: ByteSize = "\"256MiB\"";
        /// The longest pause between the bytes of a request, from 1s to 10m. After it, the request is dropped and its
        /// memory freed.
        message_timeout: Period = "\"30s\"";
    }
    topic: Topic {
        /// The number of partitions of a topic that is created without one, from 1 to 10000.
        default_partitions: u32 = "1";
        /// The number of replicas of a topic that is created without one, from 1 to 9; fewer while the cluster has
        /// fewer nodes.
        default_replicas: u32 = "3";
    }
    logging: Logging {
        /// The format of log lines on standard error: "human" or "json".
        format: LogFormat = "\"human\"";
        /// The filter for log lines: a level, or levels by module, such as "info,highwater_broker=debug".
        filter: String = "\"info\"";
    }
}
