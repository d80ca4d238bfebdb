//! The commands by which clients find out what they are connected to.

use super::{Call, Spec, specs};
use crate::args::Keyword;
use crate::error::{Error, Result};
use crate::reply::Reply;

/// The version of Redis whose commands for streams this server has. Clients decide by it what they send.
pub(super) const VERSION: &str = "8.8.0";

/// Carries out `PING` or `ECHO`.
pub(super) fn ping(mut call: Call<'_>) -> Result<()> {
    match (call.args.next(), call.args.len(), call.peer.only_listens()) {
        (_, 1.., _) => return Err(Error::arity(call.name)),
        (text, _, true) => call.reply().array(2).bulk("pong").bulk(text.unwrap_or_default()),
        (Some(text), ..) => call.reply().bulk(text),
        (None, ..) => call.reply().status("PONG"),
    };
    Ok(())
}

pub(super) fn time(mut call: Call<'_>) -> Result<()> {
    let ms = call.client.clock().now().as_ms();
    call.reply().array(2).bulk((ms / 1_000).to_string()).bulk((ms % 1_000 * 1_000).to_string());
    Ok(())
}

pub(super) fn info(mut call: Call<'_>) -> Result<()> {
    let (own, seconds) = (env!("CARGO_PKG_VERSION"), call.client.uptime().as_secs());
    let server =
        format!("redis_version:{VERSION} highwater_version:{own} redis_mode:standalone uptime_in_seconds:{seconds}");
    let sections = [
        ("Server", server.as_str()),
        ("Memory", "maxmemory_policy:noeviction"),
        ("Persistence", "loading:0"),
        ("Replication", "role:master connected_slaves:0"),
        ("Cluster", "cluster_enabled:0"),
    ];
    let is_asked = |name: &str| call.args.clone().any(|word| word.eq_ignore_ascii_case(name.as_bytes()));
    let wants_all = call.args.len() == 0 || ["all", "default", "everything"].into_iter().any(is_asked);
    let wanted = sections.into_iter().filter(|(name, _)| wants_all || is_asked(name));
    let texts: Vec<_> =
        wanted.map(|(name, fields)| format!("# {name}\r\n{}\r\n", fields.replace(' ', "\r\n"))).collect();
    call.reply().text(&texts.join("\r\n"));
    Ok(())
}

/// Without `COMMAND DOCS`, redis-cli takes its hints from a table of its own.
pub(super) fn commands(mut call: Call<'_>) -> Result<()> {
    fn describe<'a>(reply: &'a mut Reply, spec: &Spec) -> &'a mut Reply {
        reply.array(6).bulk(spec.name).integer(spec.arity).array(0).integer(0).integer(0).integer(0)
    }
    let Some(word) = call.args.next() else {
        call.reply().list(specs(), describe);
        return Ok(());
    };
    match Keyword::of(word).as_str() {
        "count" => call.reply().integer(specs().len()),
        "list" if call.args.len() == 0 => call.reply().list(specs(), |reply, spec| reply.bulk(spec.name)),
        "info" => {
            let find = |name: &[u8]| specs().iter().find(|spec| name.eq_ignore_ascii_case(spec.name.as_bytes()));
            let found: Vec<_> = call.args.clone().map(find).collect();
            call.reply().list(&found, |reply, spec| reply.optional(*spec, describe))
        }
        "help" => {
            call.reply().list(&["COMMAND", "COMMAND COUNT", "COMMAND LIST", "COMMAND INFO [name ...]"], |reply, it| {
                reply.status(it)
            })
        }
        _ => return Err(Error::subcommand(call.name, word)),
    };
    Ok(())
}
