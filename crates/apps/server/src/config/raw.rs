//! The table of all settings, with the key, documentation, type and default of each.
//!
//! This documentation is also the help text of `highwater config` and of the sample file; a test compares the sample
//! file.

use std::path::PathBuf;

use figment::Figment;
use highwater_service::ProxyHeaders;
use serde::Deserialize;

use super::error::ConfigError;
use super::units::{Auto, ByteSize, List, Period, Rules};
use super::values::value_of;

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
    /// The name of its type.
    pub(super) kind: &'static str,
}

macro_rules! options {
    ($($section:ident: $Section:ident {
        $($(#[doc = $doc:literal])+ $name:ident: $kind:ty = $default:literal;)+
    })+) => {
        /// The settings as given: every value has its type, but its range is not checked yet.
        #[derive(Debug)]
        pub(super) struct Raw {
            $(pub(super) $section: $Section,)+
        }

        impl Raw {
            /// Reads each setting by itself, because figment generates 35 kB of code for every struct that it reads.
            pub(super) fn read(figment: &Figment) -> Result<Self, ConfigError> {
                Ok(Self {
                    $($section: $Section {
                        $($name: value_of(figment, concat!(stringify!($section), ".", stringify!($name)))?,)+
                    },)+
                })
            }
        }

        $(#[derive(Debug)]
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
            kind: stringify!($kind),
        },)+)+];
    };
}

/// The format of log lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase", expecting = "\"human\" or \"json\"")]
pub enum LogFormat {
    /// Readable text, for a terminal.
    Human,
    /// One JSON object on each line, for programs.
    Json,
}

/// The replicas that write streams with direct I/O.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase", expecting = "\"followers\", \"all\" or \"never\"")]
pub enum DirectWrites {
    /// Those that do not lead their partition.
    Followers,
    /// Leaders too.
    All,
    /// None of them.
    Never,
}

/// The permission to sync the filesystem of the data directory as a whole.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase", expecting = "\"auto\" or \"never\"")]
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
        /// How files are synced when many need it at once. "auto" syncs the whole filesystem at once, which is faster;
        /// it needs ext4 or XFS on Linux 5.17 or later, and otherwise syncs each file. "never" always syncs each
        /// file: choose it if other programs use the same filesystem, because a failed write by one of them would stop
        /// this node.
        sync_filesystem: SyncFilesystem = "\"auto\"";
        /// Which replicas write large streams with direct I/O instead of through the page cache: "followers", "all" or
        /// "never". Direct I/O takes less CPU time, but the first replay of such records reads them from the disk. It
        /// needs ext4 or XFS on Linux 5.17 or later and transparent huge pages, and takes up to 64MiB of memory.
        direct_writes: DirectWrites = "\"followers\"";
        /// The rate at which the background check reads closed segments from the disk to find damage, from 64KiB to 1TiB.
        /// 0 turns the check off; damage that readers find is still repaired.
        scrub_bytes_per_second: ByteSize = "\"8MiB\"";
        /// The time from the beginning of one background check of all logs to that of the next, from 100ms to 365d.
        scrub_interval: Period = "\"7d\"";
    }
    bucket: Bucket {
        /// The bucket for tiered storage and restores: `s3://BUCKET/PREFIX`, or a directory that all nodes share. Each
        /// cluster needs a prefix of its own. Empty: none. `highwater dev` uses the directory `bucket` in `data.dir`.
        url: String = "\"\"";
        /// The S3 server, such as `https://minio.example.com:9000`. Empty: the one in `AWS_ENDPOINT_URL` or in the AWS
        /// profile, or else Amazon S3.
        endpoint: String = "\"\"";
        /// The region of the bucket. Empty: the one in `AWS_REGION` or in the AWS profile, or else "us-east-1".
        region: String = "\"\"";
        /// Asks the metadata service of the machine or the container for credentials if the variables and files of AWS
        /// have none.
        instance_role: bool = "false";
        /// Puts the name of the bucket before the host of `bucket.endpoint`, as in `https://BUCKET.s3.example.com`, for
        /// a server that does not accept it in the path.
        virtual_hosted: bool = "false";
        /// The checksum that is sent with each upload to S3: "sha256", "crc64nvme", which takes less CPU time, or
        /// "none". A bucket with Object Lock requires one.
        checksum: String = "\"sha256\"";
        /// Confirms that a lifecycle rule removes the noncurrent versions from a bucket with versioning. Without it,
        /// `highwater cluster health` warns that deletions free no space.
        versions_expire: bool = "false";
        /// The longest time that records and changes of the metadata wait before their upload begins, from 100ms to 1d.
        /// The positions of groups and queues wait about twice as long. A restore lacks what was still waiting.
        interval: Period = "\"5m\"";
        /// The longest time by which a stop is delayed to upload what still waits, up to 10m. 0s: it uploads nothing.
        stop_timeout: Period = "\"10s\"";
        /// The time for which a deleted topic stays in the bucket and can be restored, up to ten years.
        grace: Period = "\"7d\"";
        /// The memory for records that were read from the bucket, in addition to `limits.memory_bytes`. The minimum is
        /// 64MiB.
        cache_bytes: ByteSize = "\"128MiB\"";
        /// The id of a bucket that is lost or has lost its claim, as `highwater cluster health` names it. The cluster
        /// then claims the bucket in `bucket.url`, which must be empty or have this cluster's objects.
        replaces: String = "\"\"";
    }
    node: Node {
        /// The address at which clients and the other nodes reach this node's gRPC API, as HOST:PORT. "auto": the
        /// address in `grpc.listen`.
        advertised: Auto<String> = "\"auto\"";
        /// The maximum time that a stopping node waits for calls and writes in flight, from 1s to 10m.
        shutdown_grace: Period = "\"20s\"";
    }
    grpc: Grpc {
        /// The address of the gRPC API, as IP:PORT; port 0 chooses a free port.
        listen: String = "\"127.0.0.1:7400\"";
        /// Additional listeners for the gRPC API, each as NAME://IP:PORT, for clients that reach the nodes under other
        /// addresses, such as clients outside a container network. A client that connects through NAME gets every
        /// node's address for this NAME, so all nodes need the same names. In an environment variable or a flag, use a
        /// comma-separated list.
        listeners: List = "[]";
        /// The addresses at which clients reach each of `grpc.listeners`, as NAME://HOST:PORT. A listener that is not
        /// listed here advertises the address that it listens on.
        advertised_listeners: List = "[]";
        /// Allows listening on an address that other machines can reach without certificates. Anyone who can reach the
        /// port can read, write and delete everything.
        allow_insecure_network: bool = "false";
    }
    http: Http {
        /// The address of the HTTP API, the console, `/metrics`, `/healthz` and `/readyz`, as IP:PORT; port 0 chooses a
        /// free port. Empty: HTTP is off.
        listen: String = "\"127.0.0.1:7480\"";
        /// Another port on the same IP address that serves the same, such as RabbitMQ's 15672. If another program has
        /// it, the node logs a warning and runs without it. 0: none.
        second_port: u16 = "0";
        /// Allows listening on an address that other machines can reach without certificates. Anyone who can reach the
        /// port can read the names and sizes of topics in the metrics. The API and the console need a login.
        allow_insecure_network: bool = "false";
        /// Serves the API and the console without a login on such an address, too. Anyone who can reach the port can
        /// read, write and delete everything.
        allow_insecure_api: bool = "false";
        /// Host names with a dot that clients may use for this port without a login, or through a proxy on this
        /// machine. Other such names are refused, to prevent DNS rebinding attacks. In an environment variable or a
        /// flag, use a comma-separated list.
        hosts: List = "[]";
        /// The path under which a proxy serves this port, such as "/highwater". Requests are accepted with and without
        /// it, and the links of the console begin with it. A trusted proxy's `X-Forwarded-Prefix` takes precedence.
        path_prefix: String = "\"\"";
        /// The origins whose web pages may use the API (CORS), such as `https://shop.example.com`. In an environment
        /// variable or a flag, use a comma-separated list.
        allowed_origins: List = "[]";
        /// Private networks that webhooks may call, such as "10.0.0.0/8". They may always call public addresses. In an
        /// environment variable or a flag, use a comma-separated list.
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
        /// node's address for this NAME, so all nodes need the same names. In an environment variable or a flag, use a
        /// comma-separated list.
        listeners: List = "[]";
        /// The addresses at which clients reach each of `kafka.listeners`, as NAME://HOST:PORT. A listener that is not
        /// listed here advertises the address that it listens on.
        advertised_listeners: List = "[]";
        /// Creates a missing topic, with the defaults of new topics, when a producer or consumer requests it. Clients
        /// can opt out of this in their request.
        auto_create_topics: bool = "true";
        /// Allows listening on an address that other machines can reach without certificates. Anyone who can reach the
        /// port can read, write and delete everything.
        allow_insecure_network: bool = "false";
    }
    amqp: Amqp {
        /// The address for RabbitMQ's clients (AMQP 0-9-1 and 1.0), as IP:PORT; port 0 chooses a free port. Empty: AMQP is off.
        /// "auto": port 5672 on 127.0.0.1, or with `amqp.allow_insecure_network` on the IP address of `grpc.listen`; if
        /// another program has that port, the node logs a warning and runs without AMQP.
        listen: Auto<String> = "\"auto\"";
        /// Allows listening on an address that other machines can reach without certificates or users. Anyone who can
        /// reach the port can read, write and delete every queue.
        allow_insecure_network: bool = "false";
        /// A virtual host that the node creates at each start unless it exists. The virtual host `/` always exists.
        create_vhost: String = "\"\"";
        /// Takes the first user, its password and `amqp.create_vhost` from the variables `RABBITMQ_DEFAULT_USER`,
        /// `RABBITMQ_DEFAULT_PASS` and `RABBITMQ_DEFAULT_VHOST`, unless settings name them. The image turns this on.
        read_rabbitmq_variables: bool = "false";
    }
    redis: Redis {
        /// The address for the clients of Redis's streams and channels, as IP:PORT; port 0 chooses a free port. Empty: off.
        /// "auto": port 6379 on 127.0.0.1, or with `redis.allow_insecure_network` on the IP address of `grpc.listen`; if
        /// another program has that port, the node logs a warning and runs without it.
        listen: Auto<String> = "\"auto\"";
        /// Allows listening on an address that other machines can reach without certificates or users. Anyone who can
        /// reach the port can read, write and delete every stream.
        allow_insecure_network: bool = "false";
    }
    sqs: Sqs {
        /// The account in the queue URLs and ARNs of SQS and SNS, which are served on the HTTP port: twelve digits, the
        /// same on all nodes.
        account: String = "\"123456789012\"";
        /// The region in ARNs if a request has no signature, which names the client's own region.
        region: String = "\"us-east-1\"";
        /// Signs the envelopes that SNS delivers to queues, as Amazon does. Without this, a publish takes much less CPU
        /// time. Envelopes for HTTP endpoints are always signed.
        sign_envelopes: bool = "true";
    }
    schemas: Schemas {
        /// The URL of a Confluent-compatible schema registry, with which the console shows Avro and Protobuf records as
        /// JSON. Empty: none.
        registry: String = "\"\"";
        /// A file with USER:PASSWORD for that registry. Empty: no login.
        login_file: String = "\"\"";
        /// A directory with schemas, which is read at the start: `.avsc` and `.proto` files named ID, TOPIC, TOPIC-value
        /// or TOPIC-key. Empty: none.
        dir: String = "\"\"";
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
        /// reachable node is enough. Used only while the data directory is new. In an environment variable or a flag,
        /// use a comma-separated list.
        join: List = "[]";
        /// The new addresses of a cluster whose nodes have all moved: each node as ID=HOST:PORT, with its
        /// `cluster.advertised`. They replace the addresses that the cluster has stored. Unset it once the cluster serves
        /// again.
        addresses: List = "[]";
        /// The failure domain of this node, such as a rack or a zone. Replicas are placed in different domains where
        /// possible.
        rack: String = "\"\"";
        /// The autopilot gives new nodes their share once none has joined for this long. The controller's value counts.
        balance_after: Period = "\"1m\"";
        /// The autopilot rebuilds the replicas and the vote of a node elsewhere once it has been down for this long. The
        /// controller's value counts.
        repair_after: Period = "\"15m\"";
        /// Allows listening on an address that other machines can reach without certificates. Anyone who can reach the
        /// port can take part in the cluster.
        allow_insecure_network: bool = "false";
    }
    tls: Tls {
        /// This node's certificate file (PEM), followed by any intermediate certificates. If it is set, every port
        /// accepts only TLS connections, and the nodes encrypt their connections to each other. `highwater cert`
        /// creates certificates for a cluster. Changed files are reloaded within seconds. Empty: no encryption.
        certificate: String = "\"\"";
        /// The private key file (PEM) of `tls.certificate`.
        key: String = "\"\"";
        /// The certificate file (PEM) for connections between nodes, if `tls.certificate` is only for clients, such as
        /// one of a public CA. It must allow server and client authentication. Empty: `tls.certificate`.
        cluster_certificate: String = "\"\"";
        /// The private key file (PEM) of `tls.cluster_certificate`.
        cluster_key: String = "\"\"";
        /// The CA certificate file (PEM) for the certificates that nodes show to each other.
        authority: String = "\"\"";
        /// The names that identify a node: its certificate must have one of these host names, IP addresses or URIs as
        /// a subject alternative name. "*.nodes.example.com" matches any first label. Empty: any program with a
        /// certificate from `tls.authority` can take part in the cluster.
        node_names: List = "[]";
        /// The CA certificate file (PEM) for client certificates. If it is set, clients must present a certificate for
        /// everything but health checks. Empty: no client certificate is required.
        client_authority: String = "\"\"";
        /// The listeners that also accept plaintext connections while a running cluster is migrated to TLS: "cluster",
        /// "grpc", "http", "kafka", "amqp" or "redis". In an environment variable or a flag, use a comma-separated list.
        also_plain: List = "[]";
    }
    auth: Auth {
        /// The name of the first user, which is created while the cluster has no administrator. From then on, clients
        /// need a login. Empty: no login is required until `highwater user create` creates a user.
        first_user: String = "\"\"";
        /// The file with the password of that user. Empty: a new password is written to the file `first-password` in the
        /// data directory.
        first_password_file: String = "\"\"";
        /// Also accepts clients without a login, while a running cluster is migrated to authentication.
        allow_anonymous: bool = "false";
        /// Rules that map client certificates to users, such as "RULE:^CN=([^,]+).*$/$1/", as in Kafka's
        /// `ssl.principal.mapping.rules`. The first rule that matches the certificate's subject applies. Empty: a
        /// certificate does not log a client in.
        certificate_users: Rules = "[]";
        /// The issuer URL of an OpenID Connect provider whose tokens are accepted as logins. Empty: none.
        oidc_issuer: String = "\"\"";
        /// The audience that these tokens must have.
        oidc_audience: String = "\"\"";
        /// The claim that must contain the audience, such as "client_id" for the access tokens of Amazon Cognito.
        oidc_audience_claim: String = "\"aud\"";
        /// The claim with the name of the user. Choose one that users cannot change themselves.
        oidc_user_claim: String = "\"sub\"";
        /// The CA certificate file (PEM) for the provider's certificate. Empty: the system's CAs.
        oidc_authority: String = "\"\"";
        /// The provider's keys (JWKS), as a URL or as the path of a file. Empty: the URL in the issuer's discovery
        /// document.
        oidc_jwks: String = "\"\"";
        /// The file with a bearer token that the provider requires for its discovery document and its keys, as
        /// Kubernetes does. It is read for every request. Empty: none.
        oidc_token_file: String = "\"\"";
        /// The HTTP proxy through which the provider is reached, as `http://HOST:PORT` or
        /// `http://USER:PASSWORD@HOST:PORT`. Empty: none.
        oidc_proxy: String = "\"\"";
        /// The addresses or networks of the proxies in front of the HTTP and gRPC ports, such as "10.0.0.0/24". Their
        /// headers give the client's address for rules, the audit and login delays. In an environment variable or a
        /// flag, use a comma-separated list.
        trusted_proxies: List = "[]";
        /// The headers that these proxies set: "x-forwarded" (`X-Forwarded-For`, `-Proto` and `-Host`) or "forwarded"
        /// (RFC 7239). The other kind is not read, because a client could forge it.
        proxy_headers: ProxyHeaders = "\"x-forwarded\"";
        /// The time after which a Kafka connection must re-authenticate, which clients do without reconnecting. 0s: a
        /// login lasts as long as the password or the token.
        login_lifetime: Period = "\"0s\"";
        /// The topic for the audit log, which records changes and denied requests: users, rules, topics, groups, queues
        /// and nodes. It is created when it is missing. Empty: none.
        audit_topic: String = "\"\"";
    }
    limits: Limits {
        /// The number of threads that serve requests, from 1 to 1024. "auto": one fewer than the number of CPU cores,
        /// but at least one; disk syncs have a thread of their own.
        threads: Auto<u32> = "\"auto\"";
        /// The memory that the node may use in all, without the page cache. Close to it, stored state stops growing, and
        /// then the user whose clients hold the most is disconnected. "auto": the memory of the machine or its cgroup. The
        /// minimum is 128MiB.
        process_bytes: Auto<ByteSize> = "\"auto\"";
        /// The memory for requests in flight and for responses that clients have not read yet, including
        /// `limits.produce_in_flight_bytes`. "auto": a quarter of `limits.process_bytes`, at most
        /// 4GiB. The minimum is 64MiB.
        memory_bytes: Auto<ByteSize> = "\"auto\"";
        /// The maximum bytes of produce requests in flight, counted from their first byte to their response. At this
        /// limit, nothing more is read from clients until some requests are answered. "auto": half of
        /// `limits.memory_bytes`. From 32MiB to three quarters of `limits.memory_bytes`, and below 4GiB.
        produce_in_flight_bytes: Auto<ByteSize> = "\"auto\"";
        /// The maximum number of client connections for each of gRPC, HTTP, AMQP, Redis and Kafka, from 1 to 65536.
        /// Further ones are closed at once. A low open file limit reduces this number, so that the log has enough
        /// files; `highwater config` shows the result.
        connections: u32 = "10000";
        /// The maximum number of concurrent calls on one connection, from 1 to 4096. Further calls wait at the client.
        streams_per_connection: u32 = "256";
        /// The maximum number of partition replicas on one node, from 1 to 100000; a topic that needs more is refused.
        /// Each replica counts as 256 KiB of memory, and an open file while it is written to. "auto": as many as
        /// half of the memory beyond `limits.memory_bytes` and the open file limit allow.
        replicas: Auto<u32> = "\"auto\"";
        /// The number of open replicas above which this node closes the logs of unused partitions that have one replica,
        /// from 0 to 100000. They are opened again at their next use.
        open_replicas: u32 = "10000";
        /// The rate limit, in bytes per second, at which this node sends data to lagging replicas of the partitions
        /// that it leads: new ones, and those of a node that was down. All of them share it; in-sync replicas are not
        /// throttled. While producers write, an eighth of it is used, and down to 1/32 if they are delayed, but always
        /// more than they write. From 1MiB to 1TiB.
        catch_up_bytes_per_second: ByteSize = "\"256MiB\"";
        /// The maximum idle time while a request is being received, from 1s to 10m. After it, the request is dropped
        /// and its memory freed.
        message_timeout: Period = "\"30s\"";
        /// The longest `transaction.timeout.ms` that a producer may ask for, from 1s to 1d. This is Kafka's
        /// `transaction.max.timeout.ms`. Use the same value on all nodes.
        transaction_timeout: Period = "\"15m\"";
    }
    topic: Topic {
        /// The default number of partitions of a new topic, from 1 to 10000.
        default_partitions: u32 = "1";
        /// The default number of replicas of a new topic, from 1 to 9; fewer while the cluster has fewer nodes.
        default_replicas: u32 = "3";
        /// Gives `remote.storage.enable=true` to each new topic that is not compacted and does not set it, including the
        /// topics of SQS and AMQP queues. It needs `bucket.url`.
        default_remote_storage: bool = "false";
    }
    logging: Logging {
        /// The format of log lines on standard error: "human" or "json".
        format: LogFormat = "\"human\"";
        /// The filter for log lines: a level, or levels by module, such as "info,highwater_broker=debug".
        filter: String = "\"info\"";
    }
}
