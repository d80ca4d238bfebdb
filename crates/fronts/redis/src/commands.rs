//! The table of commands, and what a handler gets.

mod additions;
mod channels;
mod claims;
mod client;
mod entries;
mod groups;
mod info;
mod keys;
mod locks;
mod login;
mod other_clients;
mod read;
mod server;
mod sorted_sets;
mod statistics;
pub(crate) mod writes;

use futures_util::future::BoxFuture;
use highwater_service::Client;
use highwater_service::streams::{Group, Stream};

use self::writes::Write;
use crate::args::{Args, Keyword};
use crate::codec::Command;
use crate::error::{Error, Result, quoted};
use crate::names;
use crate::peer::Peer;
use crate::reply::Reply;

/// A command that is carried out.
pub(crate) struct Call<'a> {
    pub(crate) name: &'static str,
    pub(crate) args: Args<'a>,
    pub(crate) client: &'a Client,
    pub(crate) peer: &'a mut Peer,
}

impl Call<'_> {
    fn reply(&mut self) -> &mut Reply {
        &mut self.peer.reply
    }

    fn stream(&self, key: &[u8]) -> Result<Stream> {
        stream(self.client, self.peer.database, key)
    }

    fn group(&self, key: &[u8], group: &[u8], consumer: Option<&[u8]>) -> Result<Group> {
        let consumer = consumer.map(|name| names::checked("consumer", name)).transpose()?;
        Ok(self.stream(key)?.group(&names::checked("group", group)?, consumer.as_deref())?)
    }

    /// Checks the number of words behind a subcommand.
    fn expect(&self, subcommand: &str, counts: impl std::ops::RangeBounds<usize>) -> Result<()> {
        if counts.contains(&self.args.len()) {
            Ok(())
        } else {
            Err(Error::arity(&format!("{}|{subcommand}", self.name)))
        }
    }

    /// Answers `HELP` with the forms of the subcommands.
    fn help(&mut self, forms: &[&str]) {
        self.reply().list(forms, |reply, form| reply.status(form));
    }
}

fn stream(client: &Client, database: i64, key: &[u8]) -> Result<Stream> {
    Ok(client.stream_named(names::of_key(database, key)?)?)
}

#[derive(Clone, Copy)]
pub(crate) enum Run {
    Plain(for<'a> fn(Call<'a>) -> BoxFuture<'a, Result<()>>),
    /// It needs no login.
    Open(for<'a> fn(&'a mut Peer, Args<'a>) -> BoxFuture<'a, Result<()>>),
    /// It is carried out together with the writes around it.
    Write(for<'a> fn(Args<'a>) -> Result<Write<'a>>),
    Exec,
}

pub(crate) struct Spec {
    pub(crate) name: &'static str,
    /// The number of words with the name; a negative one is the least.
    arity: i32,
    pub(crate) run: Run,
}

impl Spec {
    /// Returns whether the command is carried out at once within a transaction.
    pub(crate) fn ends_queueing(&self) -> bool {
        ["exec", "discard", "multi", "quit", "reset"].contains(&self.name)
    }

    /// Returns whether the command can change what `CLIENT LIST` shows of its connection.
    pub(crate) fn changes_connection(&self) -> bool {
        matches!(self.run, Run::Open(_)) || matches!(self.name, "client" | "select") || self.name.ends_with("subscribe")
    }
}

macro_rules! commands {
    ($($($name:literal)|+, $arity:literal, $kind:ident $($run:path)?;)+) => {
        const GROUPS: &[(&[&str], i32, Run)] = &[$((&[$($name),+], $arity, commands!(@ $kind $($run)?)),)+];
    };
    (@ Plain $run:path) => { Run::Plain(|call| Box::pin($run(call))) };
    (@ Ready $run:path) => { Run::Plain(|call| Box::pin(std::future::ready($run(call)))) };
    (@ Open $run:path) => { Run::Open(|peer, args| Box::pin($run(peer, args))) };
    (@ Write $run:path) => { Run::Write($run) };
    (@ Exec) => { Run::Exec };
}

// The busiest come first.
commands! {
    "xadd", -5, Write writes::add;
    "xack", -4, Write writes::ack;
    "xreadgroup", -7, Plain read::read;
    "xread", -4, Plain read::read;
    "xdel", -3, Write writes::delete;
    "publish", 3, Write writes::publish;
    "spublish", 3, Write writes::publish_separately;
    "xlen", 2, Plain entries::length;
    "xrange" | "xrevrange", -4, Plain entries::range;
    "xtrim", -4, Plain entries::trim;
    "xdelex", -5, Plain entries::delete;
    "xackdel", -6, Plain entries::delete;
    "xsetid", -3, Plain entries::set_id;
    "xgroup", -2, Plain groups::manage;
    "xpending", -3, Plain groups::pending;
    "xclaim", -6, Plain claims::claim;
    "xautoclaim", -6, Plain claims::claim_idle;
    "xnack", -7, Plain claims::release;
    "xinfo", -2, Plain info::describe;
    "subscribe" | "psubscribe" | "ssubscribe", -2, Plain channels::subscribe;
    "unsubscribe" | "punsubscribe" | "sunsubscribe", -1, Plain channels::unsubscribe;
    "pubsub", -2, Plain channels::count;
    "del" | "unlink", -2, Plain keys::delete;
    "exists", -2, Plain keys::exists;
    "type", 2, Plain keys::kind;
    "expire" | "pexpire" | "expireat" | "pexpireat", -3, Plain keys::expire;
    "persist", 2, Plain keys::persist;
    "ttl" | "pttl" | "expiretime" | "pexpiretime", 2, Plain keys::time_to_live;
    "scan", -2, Plain keys::scan;
    "keys", 2, Plain keys::list;
    "dbsize", 1, Plain keys::count;
    "memory", -2, Plain keys::memory;
    "flushdb" | "flushall", -1, Plain keys::flush;
    "set", -3, Plain locks::lock;
    "get", 2, Plain locks::token;
    "eval" | "evalsha", -3, Plain locks::run_script;
    "script", -2, Ready locks::script;
    "zadd", -4, Plain sorted_sets::insert;
    "zcount", 4, Plain sorted_sets::count;
    "zcard", 2, Plain sorted_sets::count;
    "zrange" | "zrevrange" | "zrangebyscore" | "zrevrangebyscore", -4, Plain sorted_sets::range;
    "zscore", 3, Plain sorted_sets::score_of;
    "zrem", -3, Plain sorted_sets::remove;
    "zpopmin", -2, Plain sorted_sets::pop;
    "multi", 1, Ready client::begin;
    "exec", 1, Exec;
    "discard", 1, Ready client::discard;
    "select", 2, Ready client::select;
    "client", -2, Plain client::manage;
    "ping", -1, Ready server::ping;
    "echo", 2, Ready server::ping;
    "time", 1, Ready server::time;
    "info", -1, Plain statistics::info;
    "role", 1, Ready server::role;
    "wait", 3, Ready server::wait;
    "command", -1, Ready server::commands;
    "hello", -1, Open login::hello;
    "auth", -2, Open login::authenticate;
    "reset", 1, Open login::reset;
    "quit", -1, Open login::quit;
}

fn specs() -> &'static [Spec] {
    static SPECS: std::sync::LazyLock<Vec<Spec>> = std::sync::LazyLock::new(|| {
        GROUPS.iter().flat_map(|&(names, arity, run)| names.iter().map(move |name| Spec { name, arity, run })).collect()
    });
    &SPECS
}

/// Finds a command, and checks the number of its words.
pub(crate) fn spec_of(command: &Command) -> Result<&'static Spec> {
    let word = command.word(0).unwrap_or_default();
    let name = Keyword::of(word);
    let name = name.as_str();
    let unknown = || Error::unsupported(&format!("unknown command '{}'", quoted(word)));
    let spec = specs().iter().find(|spec| spec.name == name).ok_or_else(unknown)?;
    let (count, arity) = (command.word_count(), spec.arity.unsigned_abs() as usize);
    if count == arity || spec.arity < 0 && count > arity { Ok(spec) } else { Err(Error::arity(spec.name)) }
}
