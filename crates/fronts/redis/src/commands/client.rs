//! The commands that change the state of a connection: its name, its database, and its transaction.

use super::Call;
use crate::args::Keyword;
use crate::error::{Error, Result, quoted};
use crate::limits::DATABASES;
use crate::peer::Transaction;

const FORMS: [&str; 5] =
    ["CLIENT ID", "CLIENT INFO", "CLIENT GETNAME", "CLIENT SETNAME name", "CLIENT SETINFO LIB-NAME|LIB-VER value"];
const NAME_BYTES_MAX: usize = 1_024;

/// `what` is the subject of the error.
pub(super) fn checked_name(name: &[u8], what: &str) -> Result<String> {
    if name.len() > NAME_BYTES_MAX {
        return Err(Error::new(format!("ERR {what} cannot have more than {NAME_BYTES_MAX} bytes.")));
    }
    match name.iter().all(u8::is_ascii_graphic) {
        true => Ok(String::from_utf8_lossy(name).into_owned()),
        false => Err(Error::new(format!("ERR {what} cannot contain spaces, newlines or special characters."))),
    }
}

pub(super) fn manage(mut call: Call<'_>) -> Result<()> {
    let word = call.args.word()?;
    let subcommand = Keyword::of(word);
    match subcommand.as_str() {
        name @ ("id" | "info" | "getname") => call.expect(name, ..=0)?,
        name @ "setname" => call.expect(name, 1..=1)?,
        name @ "setinfo" => call.expect(name, 2..=2)?,
        "help" => {
            call.help(&FORMS);
            return Ok(());
        }
        "list" | "kill" => {
            return Err("ERR 'highwater connection' lists and closes the connections of all nodes".into());
        }
        _ => return Err(Error::subcommand(call.name, word)),
    }
    let Call { mut args, peer, client, .. } = call;
    match subcommand.as_str() {
        "id" => peer.reply.integer(peer.id),
        "getname" => {
            peer.reply.optional(Some(&peer.name).filter(|name| !name.is_empty()), |reply, name| reply.bulk(name))
        }
        "setname" => {
            peer.name = checked_name(args.word()?, "Client names")?;
            peer.reply.ok()
        }
        "setinfo" => {
            let (option, [name, version]) = (args.word()?, &mut peer.library);
            match Keyword::of(option).as_str() {
                what @ "lib-name" => *name = checked_name(args.word()?, what)?,
                what @ "lib-ver" => *version = checked_name(args.word()?, what)?,
                _ => return Err(Error::new(format!("ERR Unrecognized option '{}'", quoted(option)))),
            }
            peer.reply.ok()
        }
        _ => {
            let (address, user) =
                (peer.address.map(|it| it.to_string()).unwrap_or_default(), client.user().unwrap_or("default"));
            let (id, name, database, [library, version]) = (peer.id, &peer.name, peer.database, &peer.library);
            let protocol = if peer.reply.is_resp3 { 3 } else { 2 };
            let text = format!(
                "id={id} addr={address} name={name} db={database} user={user} resp={protocol} lib-name={library} lib-ver={version}\n"
            );
            peer.reply.text(&text)
        }
    };
    Ok(())
}

pub(super) fn select(mut call: Call<'_>) -> Result<()> {
    call.peer.database =
        Some(call.args.integer()?).filter(|it| (0..DATABASES).contains(it)).ok_or("ERR DB index is out of range")?;
    call.reply().ok();
    Ok(())
}

pub(super) fn begin(mut call: Call<'_>) -> Result<()> {
    if call.peer.transaction.is_some() {
        return Err("ERR MULTI calls can not be nested".into());
    }
    call.peer.transaction = Some(Transaction::default());
    call.reply().ok();
    Ok(())
}

pub(super) fn discard(mut call: Call<'_>) -> Result<()> {
    call.peer.transaction.take().ok_or("ERR DISCARD without MULTI")?;
    call.reply().ok();
    Ok(())
}
