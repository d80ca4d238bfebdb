//! `XGROUP` and `XPENDING`.

use highwater_service::streams::{Assigned, Pending, Placement, Span, unescape};
use highwater_types::ErrorCode;

use super::Call;
use crate::args::{self, Keyword, amount};
use crate::error::{Error, Result};
use crate::reply::Reply;

const FORMS: [&str; 5] = [
    "XGROUP CREATE key group id|$ [MKSTREAM] [ENTRIESREAD count]",
    "XGROUP SETID key group id|$ [ENTRIESREAD count]",
    "XGROUP DESTROY key group",
    "XGROUP CREATECONSUMER key group consumer",
    "XGROUP DELCONSUMER key group consumer",
];

fn no_key() -> Error {
    Error::new(
        "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the MKSTREAM option to \
         create an empty stream automatically.",
    )
}

pub(super) async fn manage(mut call: Call<'_>) -> Result<()> {
    let word = call.args.word()?;
    let subcommand = Keyword::of(word);
    match subcommand.as_str() {
        name @ ("create" | "setid") => call.expect(name, 3..)?,
        name @ "destroy" => call.expect(name, 2..=2)?,
        name @ ("createconsumer" | "delconsumer") => call.expect(name, 3..=3)?,
        "help" => {
            call.help(&FORMS);
            return Ok(());
        }
        _ => return Err(Error::subcommand(call.name, word)),
    }
    let (key, name) = (call.args.word()?, call.args.word()?);
    let done = change(&mut call, word, key, name).await;
    done.map_err(|error| error.or_missing(key, name, no_key))
}

async fn change(call: &mut Call<'_>, subcommand: &[u8], key: &[u8], name: &[u8]) -> Result<()> {
    let count = match Keyword::of(subcommand).as_str() {
        "destroy" => match call.group(key, name, None)?.delete().await {
            Err(error) if error.code == ErrorCode::UnknownGroup => 0,
            deleted => deleted.map(|()| 1)?,
        },
        "createconsumer" => call.group(key, name, call.args.peek())?.create_consumer().await?.into(),
        "delconsumer" => call.group(key, name, call.args.peek())?.delete_consumer().await?,
        other => return place(call, subcommand, other == "create", (key, name)).await,
    };
    call.reply().integer(count);
    Ok(())
}

async fn place(call: &mut Call<'_>, subcommand: &[u8], creates: bool, (key, name): (&[u8], &[u8])) -> Result<()> {
    let (id, mut creates_stream, mut entries_read) = (call.args.word()?, false, None);
    while let Some(word) = call.args.next() {
        match (Keyword::of(word).as_str(), call.args.len()) {
            ("mkstream", _) if creates => creates_stream = true,
            ("entriesread", 1..) => match call.args.integer()? {
                ..-1 => return Err("ERR value for ENTRIESREAD must be positive or -1".into()),
                count => entries_read = count.try_into().ok(),
            },
            _ => return Err(Error::subcommand_syntax(call.name, subcommand)),
        }
    }
    let after = match id {
        b"$" => None,
        _ if creates => Some(args::id(id)?),
        _ => Some(args::id_or_end(id, 0)?),
    };
    let (group, at) = (call.group(key, name, None)?, Placement { after, entries_read });
    if !creates {
        group.seek(at).await?;
    } else if !group.create(at, creates_stream).await? {
        return Err("BUSYGROUP Consumer Group name already exists".into());
    }
    call.reply().ok();
    Ok(())
}

pub(super) async fn pending(mut call: Call<'_>) -> Result<()> {
    let (key, name) = (call.args.word()?, call.args.word()?);
    let worded = |error| Error::from(error).or_no_group(key, name, "");
    if call.args.len() == 0 {
        let summary = call.group(key, name, None)?.describe(0).await.map_err(worded)?;
        write_summary(call.reply(), &summary);
        return Ok(());
    }
    let idle_ms_min = if call.args.takes("idle") { call.args.integer()?.max(0).unsigned_abs() } else { 0 };
    if !(3..=4).contains(&call.args.len()) {
        return Err(Error::syntax());
    }
    let (first, last) = (args::first_id(call.args.word()?)?, args::last_id(call.args.word()?)?);
    let (span, consumer) =
        (Span { first, last, max: amount(call.args.integer()?), is_reversed: false }, call.args.next());
    let pending =
        call.group(key, name, consumer)?.pending(span, consumer.is_some(), idle_ms_min).await.map_err(worded)?;
    pending.encode(|pending| write_messages(call.reply(), &pending.messages));
    Ok(())
}

fn write_messages(reply: &mut Reply, messages: &[Assigned]) {
    reply.list(messages, |reply, message| {
        let idle_ms = if message.assignee.is_some() { i128::from(message.idle_ms) } else { -1 };
        reply.array(4).id(message.id).bulk(consumer_of(message)).integer(idle_ms).integer(message.deliveries)
    });
}

pub(super) fn consumer_of(message: &Assigned) -> Vec<u8> {
    message.assignee.as_ref().map(|name| unescape(name.as_str())).unwrap_or_default()
}

fn write_summary(reply: &mut Reply, Pending { state, assignees, .. }: &Pending) {
    reply.array(4).integer(state.assigned);
    let holders: Vec<_> = assignees.iter().filter(|it| it.messages > 0).collect();
    match state.span {
        None => reply.null().null().null_array(),
        Some((first, last)) => reply
            .id(first)
            .id(last)
            .list(&holders, |reply, it| reply.array(2).bulk(unescape(it.name.as_str())).bulk(it.messages.to_string())),
    };
}
