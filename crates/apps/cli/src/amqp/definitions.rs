//! `highwater amqp import`: sends a file of definitions, and reports what was created and what was left out.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use clap::Args;
use highwater_client::Admin;
use serde_json::json;

use crate::error::CliError;
use crate::input::stdin_chunks;
use crate::output::OutputArgs;
use crate::text::count;

/// The arguments of `highwater amqp import`.
#[derive(Debug, Args)]
pub(crate) struct ImportArgs {
    /// The file, as 'rabbitmqctl export_definitions' writes it; - for standard input
    file: PathBuf,
    /// Import everything into this existing virtual host [default: those that the file names]
    #[arg(long, value_name = "NAME")]
    vhost: Option<String>,
    /// Check the file and show the result, without changing anything
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    output: OutputArgs,
}

pub(super) async fn import(admin: &Admin, args: ImportArgs) -> Result<(), CliError> {
    let done = admin.import_definitions(read(&args.file).await?.into(), args.vhost.as_deref(), args.dry_run).await?;
    let mut text = format!(
        "{} {}, {}, {} and {}; {} existed already",
        if args.dry_run { "would create" } else { "created" },
        count(done.virtual_hosts, "virtual host"),
        count(done.exchanges, "exchange"),
        count(done.queues, "queue"),
        count(done.bindings, "binding"),
        done.existing,
    );
    if done.policies > 0 {
        let (verb, noun) =
            (if args.dry_run { "would set" } else { "set" }, if done.policies == 1 { "policy" } else { "policies" });
        text.push_str(&format!("\n{verb} {} {noun}", done.policies));
    }
    if done.users + done.permissions + done.limits > 0 {
        text.push_str(&format!(
            "\n{} {}, {} and {}",
            if args.dry_run { "would import" } else { "imported" },
            count(done.users, "user"),
            count(done.permissions, "permission"),
            count(done.limits, "limit"),
        ));
    }
    for alike in done.skipped.chunk_by(|one, next| one.advice == next.advice) {
        text.extend(alike.iter().map(|skipped| format!("\nnot imported: {}", skipped.what)));
        text.extend(alike.first().map(|skipped| format!("\n  {}", skipped.advice)));
    }
    let skipped: Vec<_> = done.skipped.iter().map(|it| json!({"what": it.what, "advice": it.advice})).collect();
    let object = json!({
        "dry_run": args.dry_run, "vhosts": done.virtual_hosts, "exchanges": done.exchanges, "queues": done.queues,
        "bindings": done.bindings, "policies": done.policies, "existing": done.existing, "skipped": skipped,
        "users": done.users, "permissions": done.permissions, "limits": done.limits,
    });
    args.output.done(text, &object)
}

#[allow(clippy::disallowed_methods, reason = "a file that the user names")]
async fn read(path: &Path) -> Result<Vec<u8>, CliError> {
    if path != Path::new("-") {
        return std::fs::read(path).map_err(|error| {
            let kind = if error.kind() == ErrorKind::NotFound { CliError::NotThere } else { CliError::Usage };
            kind(format!("cannot read {}: {error}", path.display()))
        });
    }
    let (mut chunks, mut bytes) = (stdin_chunks(), Vec::new());
    while let Some(chunk) = chunks.recv().await {
        bytes.extend(chunk.map_err(|error| CliError::Io("standard input could not be read", error))?);
    }
    Ok(bytes)
}
