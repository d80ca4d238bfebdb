//! The single binary of Highwater: the server and all subcommands.
//!
//! Owns: the runtime, and the conversion of a subcommand's result to an exit code. Everything else is in the
//! subcommands' own files.
//!
//! Never: contains logic that other programs would need too; that belongs to the client library.

mod access_key;
mod acl;
mod amqp;
mod args;
mod bench;
mod cert;
mod clock;
mod cluster;
mod command;
mod completions;
mod config;
mod connection;
mod console;
mod consume;
mod dev;
mod dlq;
mod dump;
mod error;
mod escapes;
mod group;
mod health;
mod input;
mod key_value;
mod lines;
mod logging;
mod man;
mod message;
mod mirror;
mod names;
mod names_in_cluster;
mod nearest;
mod node_args;
mod output;
mod position;
mod produce;
mod profile;
mod queue;
mod quota;
mod record_format;
mod record_json;
mod recover;
mod restore;
mod schedule;
mod schemas;
mod server;
mod serving;
mod signals;
mod sink;
mod test_clock;
mod token;
mod topic;
mod topic_arg;
mod transaction;
mod user;
mod webhook;

use std::error::Error as _;
use std::ffi::OsString;
use std::process::ExitCode;

use highwater_notation::shown::printable_lines;
use highwater_notation::text;

use futures_util::future::BoxFuture;

use crate::args::{ConnectArgs, Verb};
use crate::command::Defaults;
use crate::console::{remark, styled_remark};
use crate::error::{CliError, with_hint};
use crate::output::{Page, Tone};

/// A subcommand that talks to a server. Boxed, so that what runs it is compiled once.
type Running = BoxFuture<'static, Result<(), CliError>>;

fn main() -> ExitCode {
    match answer(std::env::args_os().collect()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => report(&error),
    }
}

/// Completes the command line for a shell, or runs it.
fn answer(words: Vec<OsString>) -> Result<(), CliError> {
    if completions::answer(&words)? {
        return Ok(());
    }
    let words = command::with_options_last(words);
    let (defaults, problem) = match Defaults::load(&words) {
        Ok(defaults) => (defaults, None),
        Err(error) => (Defaults::default(), Some(error)),
    };
    let verb = command::parse(&words, &defaults).verb;
    match problem.filter(|_| verb.needs_profile()) {
        Some(problem) => Err(problem),
        None => run(verb),
    }
}

fn run(verb: Verb) -> Result<(), CliError> {
    match verb {
        Verb::Config(args) => config::run(args),
        Verb::Dump(args) => dump::run(args),
        Verb::Restore(args) => restore::run(args),
        Verb::Recover(verb) => recover::run(verb),
        Verb::Dev(args) => dev::run(args),
        Verb::Server(args) => server::run(args),
        Verb::Cert(verb) => cert::run(verb),
        Verb::Health(args) => on_runtime(Box::pin(health::run(args))),
        Verb::Cluster(args) => cluster::run(args),
        Verb::Topic(args) => on_cluster(args.connect.clone(), Box::pin(topic::run(args))),
        Verb::Group(args) => on_cluster(args.connect.clone(), Box::pin(group::run(args))),
        Verb::Acl(args) => on_cluster(args.connect.clone(), Box::pin(acl::run(args))),
        Verb::Quota(args) => on_cluster(args.connect.clone(), Box::pin(quota::run(args))),
        Verb::Transaction(args) => on_cluster(args.connect.clone(), Box::pin(transaction::run(args))),
        Verb::Token(args) => on_cluster(args.connect.clone(), Box::pin(token::run(args))),
        Verb::AccessKey(args) => on_cluster(args.connect.clone(), Box::pin(access_key::run(args))),
        Verb::User(args) => on_cluster(args.connect.clone(), Box::pin(user::run(args))),
        Verb::Mirror(args) => on_cluster(args.connect.clone(), Box::pin(mirror::run(args))),
        Verb::Schedule(args) => on_cluster(args.connect.clone(), Box::pin(schedule::run(args))),
        Verb::Webhook(args) => on_cluster(args.connect.clone(), Box::pin(webhook::run(args))),
        Verb::Policy(args) => on_cluster(args.connect.clone(), Box::pin(amqp::policy::run(args))),
        Verb::Vhost(args) => on_cluster(args.connect.clone(), Box::pin(amqp::vhost::run(args))),
        Verb::Exchange(args) => on_cluster(args.connect.clone(), Box::pin(amqp::exchange::run(args))),
        Verb::Amqp(args) => on_cluster(args.connect.clone(), Box::pin(amqp::run(args))),
        Verb::Queue(args) => on_cluster(args.connect.clone(), Box::pin(queue::run(args))),
        Verb::Connection(args) => on_cluster(args.connect.clone(), Box::pin(connection::run(args))),
        Verb::Dlq(args) => on_cluster(args.connect.clone(), Box::pin(dlq::run(args))),
        Verb::Message(args) => on_cluster(args.connect.clone(), Box::pin(message::run(args))),
        Verb::Produce(args) => on_cluster(args.connect.clone(), Box::pin(produce::run(args))),
        Verb::Consume(args) => on_cluster(args.connect.clone(), Box::pin(consume::run(args))),
        Verb::Bench(verb) => on_runtime(Box::pin(bench::run(verb))),
        Verb::Profile(verb) => profile::run(verb),
        Verb::Completions(args) => completions::run(args),
        Verb::Man(args) => man::run(args),
    }
}

/// Runs a subcommand about the things of a cluster. An error about one that does not exist names the nearest that does.
fn on_cluster(connect: ConnectArgs, verb: Running) -> Result<(), CliError> {
    on_runtime(Box::pin(async move {
        match verb.await {
            Err(error) => Err(with_hint(error, &connect).await),
            Ok(()) => Ok(()),
        }
    }))
}

/// Runs a subcommand that talks to a server, on one thread fewer than the machine has cores: see docs/adr/032.
fn on_runtime(verb: Running) -> Result<(), CliError> {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let threads = cores.saturating_sub(1).max(1);
    on_runtime_of(tokio::runtime::Builder::new_multi_thread().worker_threads(threads), verb)
}

/// Runs a subcommand to its end on its own runtime.
fn on_runtime_of<T: Send + 'static>(
    runtime: &mut tokio::runtime::Builder,
    verb: impl Future<Output = Result<T, CliError>> + Send + 'static,
) -> Result<T, CliError> {
    keep_buffers_on_the_heap();
    let runtime = runtime.enable_all().build().map_err(|error| CliError::Io("the runtime could not start", error))?;
    // Spawned as a task, so that it runs on the worker threads of the runtime, where wake-ups are cheaper.
    let result = runtime.block_on(async { tokio::spawn(verb).await });
    // A thread that is blocked on standard input must not delay the exit.
    runtime.shutdown_background();
    result.unwrap_or_else(|error| Err(CliError::Crashed(error)))
}

/// glibc keeps twice the size of the largest block that was freed, and returns the rest of a heap's free end to the system
/// (mallopt(3)). That is less than a few requests in flight need, so the pages of each request would be faulted in again.
fn keep_buffers_on_the_heap() {
    const BLOCK_BYTES: usize = 8 << 20;
    drop(std::hint::black_box(Vec::<u8>::with_capacity(BLOCK_BYTES)));
}

/// Prints the error, its causes and the advice, and returns the exit code.
fn report(error: &CliError) -> ExitCode {
    let mut message = format!("{error}");
    for cause in std::iter::successors(error.source(), |cause| (*cause).source()).map(ToString::to_string) {
        // Many error messages already include their cause.
        if !message.contains(&cause) {
            message.push_str(&format!("\n  because {cause}"));
        }
    }
    styled_remark(&format!("{} {}", Page::stderr().paint(Tone::Bad, "error:"), printable_lines(&message)));
    if let Some(advice) = error.advice() {
        remark(format_args!("  {advice}"));
    }
    ExitCode::from(error.exit_code())
}
