//! The commands by which clients find out what they are connected to.

use super::{Call, Spec, specs};
use crate::args::{Keyword, amount};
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

/// Carries out `ROLE`. Every node takes writes, and no replica that a client could read follows it.
pub(super) fn role(mut call: Call<'_>) -> Result<()> {
    call.reply().array(3).bulk("master").integer(0).array(0);
    Ok(())
}

/// Carries out `WAIT`. A write is answered when a majority has it, so there is nothing to wait for.
pub(super) fn wait(mut call: Call<'_>) -> Result<()> {
    let wanted = amount(call.args.integer()?);
    let timeout_ms = call.args.integer_or("ERR timeout is not an integer or out of range")?;
    if timeout_ms < 0 {
        return Err("ERR timeout is negative".into());
    }
    let confirmed = call.client.confirming_followers();
    // Without a timeout, a client may rely on any answer being a success. In a transaction, Redis does not wait either.
    if timeout_ms == 0 && wanted > confirmed && !call.peer.is_in_exec() {
        return Err(Error::new(format!(
            "ERR a write is confirmed by a majority of its replicas, so WAIT cannot wait for more than {confirmed} of them"
        )));
    }
    call.reply().integer(confirmed);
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
