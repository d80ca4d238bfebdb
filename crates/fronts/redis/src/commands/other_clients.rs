//! The subcommands of `CLIENT` that describe the connections of this node, and unblock one.

use std::collections::BTreeSet;
use std::sync::Arc;

use tokio::time::Instant;

use super::Call;
use crate::args::Keyword;
use crate::codec::integer;
use crate::error::{Error, Result, quoted};
use crate::roster::{Details, Presence, Unblock};

fn line_of(presence: &Presence, details: &Details, now: Instant) -> String {
    let Details { name, database, library: [library, version], subscriptions: [channels, patterns, sharded], .. } =
        details;
    let id = presence.id;
    let address = presence.address.map(|address| address.to_string()).unwrap_or_default();
    let age = (now - presence.since).as_secs();
    let flags = match (presence.is_blocked(), details.is_subscriber()) {
        (true, true) => "Pb",
        (true, false) => "b",
        (false, true) => "P",
        (false, false) => "N",
    };
    // Spaces separate the fields, and the name of a user may have some.
    let user = highwater_service::streams::escape(details.user.as_deref().unwrap_or("default").as_bytes());
    let protocol = if details.is_resp3 { 3 } else { 2 };
    format!(
        "id={id} addr={address} name={name} age={age} flags={flags} db={database} sub={channels} psub={patterns} \
         ssub={sharded} user={user} resp={protocol} lib-name={library} lib-ver={version}\n"
    )
}

/// Carries out `CLIENT INFO`.
pub(super) fn describe_own(mut call: Call<'_>) {
    let presence = &call.peer.enrolment.presence;
    let line = line_of(presence, &presence.details(), call.client.clock().instant());
    call.reply().text(&line);
}

/// Returns the connections that the options of `CLIENT LIST` select.
fn selected(call: &mut Call<'_>) -> Result<Vec<Arc<Presence>>> {
    let roster = &call.peer.enrolment.roster;
    if call.args.len() == 0 {
        return Ok(roster.all());
    }
    if call.args.len() >= 2 && call.args.takes("id") {
        let ids: Option<BTreeSet<i64>> = call.args.by_ref().map(integer).collect();
        let ids = ids.ok_or("ERR Invalid client ID")?;
        return Ok(ids.into_iter().filter_map(|id| roster.find(id.try_into().ok()?)).collect());
    }
    if call.args.len() != 2 || !call.args.takes("type") {
        return Err(Error::syntax());
    }
    let kind = call.args.word()?;
    let wants_subscribers = match Keyword::of(kind).as_str() {
        "normal" => false,
        "pubsub" => true,
        // Nodes do not replicate over this port.
        "master" | "replica" | "slave" => return Ok(Vec::new()),
        _ => return Err(Error::new(format!("ERR Unknown client type '{}'", quoted(kind)))),
    };
    let mut connections = roster.all();
    connections.retain(|presence| presence.details().is_subscriber() == wants_subscribers);
    Ok(connections)
}

/// Carries out `CLIENT LIST`.
pub(super) fn list(mut call: Call<'_>) -> Result<()> {
    let now = call.client.clock().instant();
    let mut text = String::new();
    for presence in selected(&mut call)? {
        let details = presence.details();
        if call.client.sees_connection(details.user.as_deref()) {
            text.push_str(&line_of(&presence, &details, now));
        }
    }
    call.reply().text(&text);
    Ok(())
}

/// Carries out `CLIENT UNBLOCK`. Ending the read of another user takes the permission to close its connection.
pub(super) fn unblock(mut call: Call<'_>) -> Result<()> {
    let id = call.args.integer()?;
    let how = match call.args.next().map(Keyword::of).as_ref().map(Keyword::as_str) {
        None | Some("timeout") => Unblock::AsTimeout,
        Some("error") => Unblock::WithError,
        Some(_) => return Err("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR".into()),
    };
    let Some(presence) = u64::try_from(id).ok().and_then(|id| call.peer.enrolment.roster.find(id)) else {
        call.reply().integer(0);
        return Ok(());
    };
    if presence.details().user.as_deref() != call.client.user() {
        call.client.check_close_clients()?;
    }
    let was_blocked = presence.unblock(how);
    call.reply().integer(was_blocked);
    Ok(())
}
