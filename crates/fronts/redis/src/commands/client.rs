//! The commands that change the state of a connection: its name, its database, and its transaction.

use super::{Call, other_clients};
use crate::args::Keyword;
use crate::error::{Error, Result, quoted};
use crate::limits::DATABASES;
use crate::peer::{Peer, Transaction};

const FORMS: [&str; 7] = [
    "CLIENT ID",
    "CLIENT INFO",
    "CLIENT GETNAME",
    "CLIENT SETNAME name",
    "CLIENT SETINFO LIB-NAME|LIB-VER value",
    "CLIENT LIST [TYPE type | ID id ...]",
    "CLIENT UNBLOCK id [TIMEOUT|ERROR]",
];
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

pub(super) async fn manage(mut call: Call<'_>) -> Result<()> {
    let word = call.args.word()?;
    match Keyword::of(word).as_str() {
        name @ "id" => {
            call.expect(name, ..=0)?;
            let id = call.peer.id();
            call.reply().integer(id);
        }
        name @ "getname" => {
            call.expect(name, ..=0)?;
            let Peer { name, reply, .. } = call.peer;
            reply.optional(Some(name).filter(|name| !name.is_empty()), |reply, name| reply.bulk(name));
        }
        name @ "setname" => {
            call.expect(name, 1..=1)?;
            call.peer.name = checked_name(call.args.word()?, "Client names")?;
            call.reply().ok();
        }
        name @ "setinfo" => {
            call.expect(name, 2..=2)?;
            set_library(call)?;
        }
        name @ "info" => {
            call.expect(name, ..=0)?;
            other_clients::describe_own(call);
        }
        "list" => other_clients::list(call).await?,
        name @ "unblock" => {
            call.expect(name, 1..=2)?;
            other_clients::unblock(call)?;
        }
        "help" => call.help(&FORMS),
        "kill" => return Err("ERR 'highwater connection' lists and closes the connections of all nodes".into()),
        _ => return Err(Error::subcommand(call.name, word)),
    }
    Ok(())
}

fn set_library(mut call: Call<'_>) -> Result<()> {
    let option = call.args.word()?;
    let [name, version] = &mut call.peer.library;
    match Keyword::of(option).as_str() {
        what @ "lib-name" => *name = checked_name(call.args.word()?, what)?,
        what @ "lib-ver" => *version = checked_name(call.args.word()?, what)?,
        _ => return Err(Error::new(format!("ERR Unrecognized option '{}'", quoted(option)))),
    }
    call.reply().ok();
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
