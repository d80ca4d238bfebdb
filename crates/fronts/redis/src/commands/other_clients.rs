//! The subcommands of `CLIENT` that describe the connections of this node, and unblock one.

use std::collections::BTreeSet;

use highwater_service::management::ListRoom;
use tokio::time::Instant;

use super::Call;
use crate::args::{Args, Keyword};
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

/// The connections that the options of `CLIENT LIST` select.
enum Selection {
    All,
    Ids(BTreeSet<i64>),
    Subscribers,
    Others,
    Nothing,
}

impl Selection {
    fn read(args: &mut Args<'_>) -> Result<Self> {
        if args.len() == 0 {
            return Ok(Self::All);
        }
        if args.len() >= 2 && args.takes("id") {
            let ids: Option<BTreeSet<i64>> = args.by_ref().map(integer).collect();
            return Ok(Self::Ids(ids.ok_or("ERR Invalid client ID")?));
        }
        if args.len() != 2 || !args.takes("type") {
            return Err(Error::syntax());
        }
        let kind = args.word()?;
        match Keyword::of(kind).as_str() {
            "normal" => Ok(Self::Others),
            "pubsub" => Ok(Self::Subscribers),
            // Nodes do not replicate over this port.
            "master" | "replica" | "slave" => Ok(Self::Nothing),
            _ => Err(Error::new(format!("ERR Unknown client type '{}'", quoted(kind)))),
        }
    }

    fn includes(&self, presence: &Presence, details: &Details) -> bool {
        match self {
            Self::All => true,
            Self::Ids(ids) => i64::try_from(presence.id).is_ok_and(|id| ids.contains(&id)),
            Self::Subscribers => details.is_subscriber(),
            Self::Others => !details.is_subscriber(),
            Self::Nothing => false,
        }
    }
}

/// Carries out `CLIENT LIST`. Each of thousands of connections may ask for megabytes, so long lists wait for their memory.
pub(super) async fn list(mut call: Call<'_>) -> Result<()> {
    let selection = Selection::read(&mut call.args)?;
    let client = call.client;
    let roster = &call.peer.enrolment.roster;
    let build = |room: &mut ListRoom| {
        let now = client.clock().instant();
        let mut text = String::new();
        for presence in roster.all() {
            let details = presence.details();
            if selection.includes(&presence, &details) && client.sees_connection(details.user.as_deref()) {
                room.push(&mut text, &line_of(&presence, &details, now))?;
            }
        }
        Ok(text)
    };
    let text = client.build_list(&build).await?;
    let permit = client.admit_answer(text.len()).await?;
    let reply = call.reply();
    reply.text(&text);
    reply.permits.extend(permit);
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
