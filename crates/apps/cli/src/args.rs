//! The command line: the subcommands, and the options that several of them share. Doc comments here are the help texts.
//!
//! Owns: the top of the tree. The arguments of a subcommand are in its own file, next to the code that uses them.

use std::io;
use std::path::{Path, PathBuf};

use clap::{Args, Parser, Subcommand};
use highwater_client::{Admin, Client, ClientBuilder, PartitionId, Position, Tls};
use highwater_types::{TopicName, text_file};

use crate::console::remark;
use crate::error::{CliError, explained};
use crate::input::read_file;
use crate::{
    access_key, acl, amqp, bench, cert, cluster, completions, config, consume, dev, dlq, dump, group, health, man,
    message, mirror, produce, profile, queue, quota, restore, schedule, server, token, topic, transaction, user,
    webhook,
};

const FOOTER: &str = "\
First steps:
  highwater dev                               start a node on this machine
  highwater topic create hello                in another terminal
  highwater produce hello 'my first message'
  highwater consume hello --exit-at-end

Exit codes:
  0    done
  1    failed; standard error says what happened, and what to do
  2    the command line or the configuration is wrong; nothing was done
  3    something does not exist, such as a topic, group, exchange or file
  4    no server could be reached
  130  interrupted

An option on the command line overrides its environment variable, which overrides the current profile.";

/// Highwater: publish once, read as a stream, share as a queue, replay later
#[derive(Debug, Parser)]
#[command(name = "highwater", version, propagate_version = true, after_help = FOOTER, max_term_width = 110)]
#[command(subcommand_required = true, arg_required_else_help = true)]
pub(crate) struct Cli {
    #[command(subcommand)]
    pub(crate) verb: Verb,
}

/// The subcommands. `command` has their order on the first help page.
#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// Start one or more nodes on this machine, without configuration
    Dev(dev::DevArgs),
    /// Start a node from a configuration file
    Server(server::ServerArgs),
    /// List, describe and abort transactions
    #[command(alias = "transactions")]
    Transaction(OnCluster<transaction::TransactionVerb>),
    /// Show, grow, shrink and balance a cluster
    Cluster(OnCluster<cluster::ClusterVerb>),
    /// Create, list, describe, alter and delete topics
    #[command(alias = "topics")]
    Topic(OnCluster<topic::TopicVerb>),
    /// Show consumer groups and their lag, reset offsets, delete groups
    #[command(alias = "groups")]
    Group(OnCluster<group::GroupVerb>),
    /// Work on queues of every protocol, inspect and replay them
    #[command(alias = "queues")]
    Queue(OnCluster<queue::QueueVerb>),
    /// Show, retry and drop dead letters
    Dlq(OnCluster<dlq::DlqVerb>),
    /// Store a message at recurring times
    #[command(alias = "schedules")]
    Schedule(OnCluster<schedule::ScheduleVerb>),
    /// Send the messages of a topic to a URL
    #[command(alias = "webhooks")]
    Webhook(OnCluster<webhook::WebhookVerb>),
    /// Copy the topics of Kafka or of another cluster
    #[command(alias = "mirrors")]
    Mirror(OnCluster<mirror::MirrorVerb>),
    /// Create, list and delete virtual hosts
    #[command(alias = "vhosts")]
    Vhost(OnCluster<amqp::vhost::VhostVerb>),
    /// Manage exchanges and bindings, and follow a routing key
    #[command(alias = "exchanges")]
    Exchange(OnCluster<amqp::exchange::ExchangeVerb>),
    /// Set limits and dead-letter exchanges for queues by a pattern
    #[command(alias = "policies")]
    Policy(OnCluster<amqp::policy::PolicyVerb>),
    /// Show named queues and clients; export and import definitions
    Amqp(OnCluster<amqp::AmqpVerb>),
    /// Find a message and show its state
    #[command(alias = "messages")]
    Message(OnCluster<message::MessageVerb>),
    /// List the clients of all protocols, and close a connection
    #[command(alias = "connections")]
    Connection(OnCluster<crate::connection::ConnectionVerb>),
    /// Write records: the lines of standard input, values or files
    #[command(alias = "publish", alias = "pub")]
    Produce(produce::ProduceArgs),
    /// Read records and print them
    #[command(alias = "subscribe", alias = "sub")]
    Consume(consume::ConsumeArgs),
    /// Check that one node is ready
    Health(health::HealthArgs),
    /// Show the settings of a node, and where they come from
    Config(config::ConfigArgs),
    /// Show and check the log files of a node, even while it runs
    Dump(dump::DumpArgs),
    /// Restore a cluster from backups or from its bucket
    Restore(restore::RestoreArgs),
    /// Continue after damage, or after most nodes are lost
    #[command(subcommand)]
    Recover(crate::recover::RecoverVerb),
    /// Create TLS certificates for nodes and clients
    #[command(subcommand, alias = "certs")]
    Cert(cert::CertVerb),
    /// Create, list and delete users, and set their passwords
    #[command(alias = "users")]
    User(OnCluster<user::UserVerb>),
    /// Create, list and delete login tokens for programs
    #[command(alias = "tokens")]
    Token(OnCluster<token::TokenVerb>),
    /// Create, list and delete access keys for SQS and SNS
    #[command(alias = "access-keys")]
    AccessKey(OnCluster<access_key::AccessKeyVerb>),
    /// Manage the ACL rules that say what users may do
    #[command(alias = "acls")]
    Acl(OnCluster<acl::AclVerb>),
    /// Set, list and remove client quotas
    #[command(alias = "quotas")]
    Quota(OnCluster<quota::QuotaVerb>),
    /// Measure a running cluster
    #[command(subcommand)]
    Bench(bench::BenchVerb),
    /// Save connection settings, and choose the current cluster
    #[command(subcommand, alias = "profiles")]
    Profile(profile::ProfileVerb),
    /// Print the completions for a shell
    Completions(completions::CompletionsArgs),
    /// Write the manual pages
    Man(man::ManArgs),
}

impl Verb {
    /// Returns whether the subcommand cannot do without the user's profiles. A node, and what repairs one, can.
    pub(crate) fn needs_profile(&self) -> bool {
        !matches!(
            self,
            Self::Dev(_)
                | Self::Server(_)
                | Self::Config(_)
                | Self::Dump(_)
                | Self::Restore(_)
                | Self::Recover(_)
                | Self::Cert(_)
                | Self::Profile(_)
                | Self::Completions(_)
                | Self::Man(_)
        )
    }
}

/// A subcommand whose own subcommands all connect to a cluster.
#[derive(Debug, Args)]
pub(crate) struct OnCluster<V: Subcommand> {
    #[command(flatten)]
    pub(crate) connect: ConnectArgs,
    #[command(subcommand)]
    pub(crate) verb: V,
}

/// The address of a node with the default settings.
pub(crate) const DEFAULT_SERVER: &str = "127.0.0.1:7400";

/// How to reach the cluster.
#[derive(Clone, Debug, Args)]
pub(crate) struct ConnectArgs {
    /// Bootstrap servers; the other nodes are discovered [env: HIGHWATER_SERVER]
    #[arg(long, global = true, display_order = 100, value_name = "HOST:PORT", value_delimiter = ',',
          default_value = DEFAULT_SERVER)]
    server: Vec<String>,
    #[command(flatten)]
    access: AccessArgs,
    #[command(flatten)]
    _profile: ProfileArgs,
}

/// The value of `--ca` that stands for the authorities of this machine.
pub(crate) const SYSTEM: &str = "system";
/// The variable with the password of `--user`. There is no option for it, because others can see the command line.
const PASSWORD: &str = "HIGHWATER_PASSWORD";
/// The variable with a bearer token.
pub(crate) const TOKEN: &str = "HIGHWATER_TOKEN";

/// TLS and login options. Without them, the connection is unencrypted and anonymous.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct AccessArgs {
    /// CA certificate (PEM) that the nodes must present, or 'system'; enables TLS [env: HIGHWATER_CA]
    #[arg(long, global = true, display_order = 101, value_name = "FILE")]
    ca: Option<PathBuf>,
    /// Client certificate (PEM) [env: HIGHWATER_CERT]
    #[arg(long, global = true, display_order = 101, value_name = "FILE", requires = "cert_key")]
    cert: Option<PathBuf>,
    /// Private key (PEM) of --cert [env: HIGHWATER_CERT_KEY]
    #[arg(long, global = true, display_order = 101, value_name = "FILE", requires = "cert")]
    cert_key: Option<PathBuf>,
    /// Log in as this user [env: HIGHWATER_USER]
    #[arg(long, global = true, display_order = 101, value_name = "NAME")]
    user: Option<String>,
    /// The file with the password of --user [env: HIGHWATER_PASSWORD_FILE, or the password in HIGHWATER_PASSWORD]
    #[arg(long, global = true, display_order = 101, value_name = "FILE")]
    password_file: Option<PathBuf>,
    /// Log in with the bearer token in this file, which is read again when it changes [env: HIGHWATER_TOKEN_FILE, or the token in HIGHWATER_TOKEN]
    #[arg(long, global = true, display_order = 101, value_name = "FILE")]
    token_file: Option<PathBuf>,
}

impl AccessArgs {
    /// The options, each with its id.
    pub(crate) const OPTIONS: [(&str, &str); 6] = [
        ("--ca", "ca"),
        ("--cert", "cert"),
        ("--cert-key", "cert_key"),
        ("--user", "user"),
        ("--password-file", "password_file"),
        ("--token-file", "token_file"),
    ];

    /// Returns the options with these values, in their order.
    pub(crate) fn of(values: [Option<String>; 6]) -> Self {
        let [ca, cert, cert_key, user, password_file, token_file] = values;
        let [ca, cert, cert_key, password_file, token_file] =
            [ca, cert, cert_key, password_file, token_file].map(|path| path.map(PathBuf::from));
        Self { ca, cert, cert_key, user, password_file, token_file }
    }

    /// Reads the files for the encryption.
    pub(crate) fn tls(&self) -> Result<Option<Tls>, CliError> {
        let mut tls = None;
        if let Some(ca) = &self.ca {
            let system = ca.as_path() == Path::new(SYSTEM);
            tls = Some(if system { Tls::new() } else { Tls::new().authority(read_file(ca, pem)?) });
        }
        if let (Some(cert), Some(key)) = (&self.cert, &self.cert_key) {
            tls = Some(tls.unwrap_or_default().certificate(read_file(cert, pem)?, read_file(key, pem)?));
        }
        Ok(tls)
    }

    /// Gives a client the login, if there is one.
    fn log_in(&self, builder: ClientBuilder) -> Result<ClientBuilder, CliError> {
        let token = std::env::var(TOKEN).ok().filter(|token| !token.is_empty());
        match (&self.user, &self.token_file, token) {
            (Some(user), Some(_), _) => {
                Err(CliError::Usage(format!("both the user {user} and a token file are given; use only one login")))
            }
            (Some(user), None, _) => Ok(builder.login(user, &self.password(user)?)),
            (None, Some(file), _) => Ok(builder.token_file(file)),
            (None, None, token) => Ok(token.into_iter().fold(builder, ClientBuilder::token)),
        }
    }

    fn password(&self, user: &str) -> Result<String, CliError> {
        match &self.password_file {
            Some(path) => read_file(path, text_file::decode_password),
            None => std::env::var(PASSWORD).map_err(|_| {
                CliError::Usage(format!("no password for user {user}: set {PASSWORD}, or use --password-file"))
            }),
        }
    }
}

/// Refuses what is not PEM. The TLS library would take it for an empty list, and blame the server's certificate.
fn pem(bytes: Vec<u8>) -> io::Result<Vec<u8>> {
    let pem = text_file::decode_pem(bytes);
    match memchr::memmem::find(&pem, b"-----BEGIN") {
        Some(_) => Ok(pem),
        None => Err(io::Error::other(
            "it is not in PEM, which begins with '-----BEGIN'; 'openssl x509 -inform der -in FILE' converts a DER \
             file, and 'openssl pkcs12 -nodes -in FILE' a PKCS#12 file",
        )),
    }
}

/// The choice of a profile for one call. `command::defaults` reads it, because it sets the defaults of other options.
#[derive(Clone, Debug, Args)]
pub(crate) struct ProfileArgs {
    /// Use this profile, not the current one [env: HIGHWATER_PROFILE]
    #[arg(id = "profile", long = "profile", global = true, display_order = 101, value_name = "NAME")]
    _name: Option<String>,
}

impl ConnectArgs {
    /// Returns the access to these servers.
    pub(crate) fn new(server: Vec<String>, access: AccessArgs) -> Self {
        Self { server, access, _profile: ProfileArgs { _name: None } }
    }

    /// Returns a builder for a client of the cluster.
    pub(crate) fn builder(&self) -> Result<ClientBuilder, CliError> {
        let mut builder = Client::builder().servers(&self.server);
        if let Some(tls) = self.access.tls()? {
            builder = builder.tls(tls);
        }
        self.access.log_in(builder)
    }

    /// Returns a client that is connected to one of the servers. It reports on standard error what it waits for.
    pub(crate) async fn client(&self) -> Result<Client, CliError> {
        match self.builder()?.on_event(|event| remark(event)).connect().await {
            Ok(client) => Ok(client),
            Err(error) => Err(explained(error, self.access.ca.is_some() || self.access.cert.is_some()).await),
        }
    }

    /// Returns the servers to contact first.
    pub(crate) fn servers(&self) -> &[String] {
        &self.server
    }

    /// Returns the admin client of such a client.
    pub(crate) async fn admin(&self) -> Result<Admin, CliError> {
        Ok(self.client().await?.admin())
    }
}

/// Requests the end offset of a topic once, next to a subcommand that waits for records. A leader without a quorum
/// sends no records, as if the topic were silent; but it cannot answer this request either, and the client reports that
/// on standard error.
pub(crate) fn report_missing_quorum(client: &Client, topic: &TopicName) {
    let (admin, topic) = (client.admin(), topic.clone());
    tokio::spawn(async move {
        // Any other error is reported by the subcommand itself.
        let _answered = admin.lookup_offsets(topic.as_str(), &[(PartitionId::new(0), Position::End)]).await;
    });
}

/// Parses the arguments of a subcommand.
#[cfg(test)]
pub(crate) fn parsed<A: Args>(arguments: &[&str]) -> Result<A, clap::error::ErrorKind> {
    let command = A::augment_args(clap::Command::new("test").no_binary_name(true));
    let matches = command.try_get_matches_from(arguments).map_err(|error| error.kind())?;
    A::from_arg_matches(&matches).map_err(|error| error.kind())
}
