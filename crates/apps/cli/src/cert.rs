//! `highwater cert create`: makes the certificates of a cluster.
//!
//! Owns: the arguments, the names of the files, and the text that says how to use them. `issue` makes the certificates.
//!
//! Never: replaces an authority. Its certificates would be worthless at once.
#![allow(clippy::disallowed_methods, reason = "files of the user of the command line; only the broker is simulated")]

use std::collections::BTreeSet;
use std::io::Write as _;
use std::os::unix::fs::{DirBuilderExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use highwater_net::authority::{Authority, Holder, IssueError, Pair, host_names};
use highwater_types::text_file;
use serde::Serialize;

use crate::error::CliError;
use crate::output::{OutputArgs, Page, Report};

/// The names by which each node can be reached on its own machine.
const LOCAL: [&str; 3] = ["localhost", "127.0.0.1", "::1"];
/// The name that every node has in its certificate, so that `tls.node_names` stays the same when nodes are added.
const NODE_NAME: &str = "highwater-node";
const DAYS_MAX: u16 = 3_650;

/// The subcommands of `highwater cert`.
#[derive(Debug, Subcommand)]
pub(crate) enum CertVerb {
    /// Create certificates for nodes and clients, and the CAs that sign them
    Create(CreateArgs),
}

/// Arguments of `cert create`.
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  \
    highwater cert create node-1 node-2,10.0.0.2 node-3\n  \
    highwater cert create --client billing    adds a certificate for a client\n\n\
    Run it again to renew or add certificates: the CAs stay the same.")]
pub(crate) struct CreateArgs {
    /// The nodes, each as its host names and IP addresses, separated by commas
    #[arg(value_name = "NODE")]
    nodes: Vec<String>,
    /// A client; may be repeated [default: 'client', on the first run]
    #[arg(long = "client", value_name = "NAME")]
    clients: Vec<String>,
    /// The directory for the certificates
    #[arg(long, value_name = "DIR", default_value = "certs")]
    dir: PathBuf,
    /// Validity of the node and client certificates in days; the CA certificates are valid for ten years
    #[arg(long, value_name = "DAYS", default_value_t = 365, value_parser = clap::value_parser!(u16).range(1..=i64::from(DAYS_MAX)))]
    days: u16,
    #[command(flatten)]
    output: OutputArgs,
}

/// The files of one certificate.
#[derive(Debug, Serialize)]
struct Issued {
    name: String,
    certificate: PathBuf,
    key: PathBuf,
}

/// Everything that was made.
#[derive(Debug, Serialize)]
struct Created {
    authority: PathBuf,
    client_authority: PathBuf,
    node_names: Vec<String>,
    nodes: Vec<Issued>,
    clients: Vec<Issued>,
}

impl Report for Created {
    fn table(&self, _page: Page) -> String {
        let mut text = String::new();
        let (authority, clients) = (self.authority.display(), self.client_authority.display());
        for Issued { name, certificate, key } in &self.nodes {
            let (certificate, key) = (certificate.display(), key.display());
            text.push_str(&format!(
                "# node {name}\n[tls]\ncertificate = \"{certificate}\"\nkey = \"{key}\"\nauthority = \"{authority}\"\n\
                 node_names = {:?}\nclient_authority = \"{clients}\"\n\n",
                self.node_names
            ));
        }
        for Issued { name, certificate, key } in &self.clients {
            let (certificate, key) = (certificate.display(), key.display());
            text.push_str(&format!(
                "# client {name}\nhighwater profile create {name} --server HOST:7400 --ca {authority} --cert {certificate} \
                 --cert-key {key}\n\n"
            ));
        }
        text.push_str("Keep the two CA keys off the nodes: anyone who has them can issue certificates.\n");
        text
    }
}

/// Runs a subcommand of `highwater cert`.
pub(crate) fn run(CertVerb::Create(args): CertVerb) -> Result<(), CliError> {
    let CreateArgs { mut nodes, mut clients, dir, days, output } = args;
    let is_first = !dir.join("authority.crt").exists();
    if nodes.is_empty() && clients.is_empty() {
        nodes.push("localhost".to_owned());
    }
    if clients.is_empty() && is_first {
        clients.push("client".to_owned());
    }
    std::fs::DirBuilder::new().recursive(true).mode(0o700).create(&dir).map_err(|error| failed(&dir, error))?;
    // Absolute, because the settings are used from other folders.
    let dir = dir.canonicalize().map_err(|error| failed(&dir, error))?;
    let authority = open_authority(&dir, "authority", "Highwater nodes")?;
    let client_authority = open_authority(&dir, "client-authority", "Highwater clients")?;
    let nodes = nodes.iter().map(|node| {
        let names: Vec<String> = node.split(',').map(|name| name.trim().to_owned()).collect();
        let name = names.first().cloned().unwrap_or_default();
        let all = names.into_iter().chain(LOCAL.into_iter().chain([NODE_NAME]).map(str::to_owned)).collect();
        issue(&dir, &authority, &name, Holder::Node(all), days)
    });
    let nodes = nodes.collect::<Result<_, _>>()?;
    let clients = clients.iter().map(|name| issue(&dir, &client_authority, name, Holder::Client, days));
    let clients = clients.collect::<Result<_, _>>()?;
    let path = |name: &str| dir.join(format!("{name}.crt"));
    let (authority, client_authority, node_names) = (path("authority"), path("client-authority"), node_names(&dir)?);
    output.print(&Created { authority, client_authority, node_names, nodes, clients })
}

/// Returns the names that identify all nodes with a certificate in a directory. Those of earlier releases lack the common
/// one.
fn node_names(dir: &Path) -> Result<Vec<String>, CliError> {
    let mut names = BTreeSet::from([NODE_NAME.to_owned()]);
    for entry in std::fs::read_dir(dir).map_err(|error| failed(dir, error))? {
        let path = entry.map_err(|error| failed(dir, error))?.path();
        if path.extension().is_some_and(|extension| extension == "crt") {
            let own =
                host_names(&std::fs::read(&path).map(text_file::decode_pem).map_err(|error| failed(&path, error))?);
            if !own.is_empty() && !own.iter().any(|name| name == NODE_NAME) {
                names.extend(path.file_stem().map(|name| name.to_string_lossy().into_owned()));
            }
        }
    }
    Ok(names.into_iter().collect())
}

/// Reads an authority, or makes it if there is none yet.
fn open_authority(dir: &Path, name: &str, title: &str) -> Result<Authority, CliError> {
    let (certificate, key) = (dir.join(format!("{name}.crt")), dir.join(format!("{name}.key")));
    if certificate.exists() {
        let read = |path: &Path| std::fs::read(path).and_then(text_file::decode).map_err(|error| failed(path, error));
        return Authority::open(&read(&certificate)?, &read(&key)?).map_err(|error| refused(name, &error));
    }
    let (authority, pair) = Authority::create(title).map_err(|error| refused(name, &error))?;
    save(dir, name, &pair)?;
    Ok(authority)
}

fn issue(dir: &Path, authority: &Authority, name: &str, holder: Holder, days: u16) -> Result<Issued, CliError> {
    let is_allowed = |c: char| c.is_alphanumeric() || ['.', '_', '-', ':'].contains(&c);
    if name.is_empty() || name.starts_with(['.', '-']) || !name.chars().all(is_allowed) {
        let text =
            format!("invalid certificate name {name:?}: it must contain only letters, digits, '.', ':', '_' and '-'");
        return Err(CliError::Usage(text));
    }
    let pair = authority.issue(name, holder, days).map_err(|error| refused(name, &error))?;
    let (certificate, key) = save(dir, name, &pair)?;
    Ok(Issued { name: name.to_owned(), certificate, key })
}

/// Writes a certificate and its key, which only its owner can read. Each file is replaced as a whole.
fn save(dir: &Path, name: &str, pair: &Pair) -> Result<(PathBuf, PathBuf), CliError> {
    let write = |extension: &str, text: &str, mode: u32| {
        let path = dir.join(format!("{name}.{extension}"));
        let written = tempfile::NamedTempFile::new_in(dir).and_then(|mut file| {
            file.write_all(text.as_bytes())?;
            file.as_file().set_permissions(std::fs::Permissions::from_mode(mode))?;
            file.as_file().sync_all()?;
            file.persist(&path)?;
            Ok(())
        });
        written.map(|()| path.clone()).map_err(|error| failed(&path, error))
    };
    Ok((write("crt", &pair.certificate, 0o644)?, write("key", &pair.key, 0o600)?))
}

fn failed(path: &Path, error: std::io::Error) -> CliError {
    CliError::Usage(format!("{}: {error}", path.display()))
}

fn refused(name: &str, error: &IssueError) -> CliError {
    CliError::Usage(format!("the certificate {name} cannot be created: {error}"))
}
