//! `XINFO`. Some clients refuse an answer with a field that they do not know, or without one that they do.

use highwater_service::streams::{
    Assigned, Assignee, GroupState, PENDING_MAX, Pending, Span, Stream, Summary, unescape,
};
use highwater_types::RecordId;

use super::Call;
use super::groups::consumer_of;
use crate::args::{Keyword, amount};
use crate::error::{Error, Result};
use crate::reply::Reply;

const FORMS: [&str; 3] = ["XINFO STREAM key [FULL [COUNT count]]", "XINFO GROUPS key", "XINFO CONSUMERS key group"];
/// The number of entries in each list of the full form, unless the command says otherwise.
const COUNT_DEFAULT: usize = 10;
/// For how many seconds an idempotent entry is recognized, and how many of them.
const IDEMPOTENCE: (u64, u64) = (300, 1_000_000);

pub(super) async fn describe(mut call: Call<'_>) -> Result<()> {
    let word = call.args.word()?;
    match Keyword::of(word).as_str() {
        name @ "stream" => {
            call.expect(name, 1..)?;
            return stream(call, word).await;
        }
        name @ "groups" => {
            let key = call.expect(name, 1..=1).and_then(|()| call.args.word())?;
            let groups = call.stream(key)?.groups().await?.ok_or_else(Error::no_key)?;
            call.reply().list(&groups, |reply, group| {
                reply.map(6).bulk("name").bulk(unescape(group.name.as_str()));
                write_position(
                    reply.bulk("consumers").integer(group.assignees).bulk("pending").integer(group.assigned),
                    group,
                )
            });
        }
        name @ "consumers" => {
            let (key, group) = call.expect(name, 2..=2).and_then(|()| Ok((call.args.word()?, call.args.word()?)))?;
            let found = call.group(key, group, None)?.describe(0).await;
            let found = found.map_err(|error| Error::from(error).or_missing(key, group, Error::no_key))?;
            call.reply().list(&found.assignees, |reply, it| {
                reply.map(4).bulk("name").bulk(unescape(it.name.as_str())).bulk("pending").integer(it.messages);
                reply.bulk("idle").integer(it.idle_ms).bulk("inactive").integer(it.inactive_ms.map_or(-1, i128::from))
            });
        }
        "help" => call.help(&FORMS),
        _ => return Err(Error::subcommand(call.name, word)),
    }
    Ok(())
}

async fn stream(mut call: Call<'_>, subcommand: &[u8]) -> Result<()> {
    let (key, is_full) = (call.args.word()?, call.args.takes("full"));
    let count = match is_full && call.args.len() == 2 && call.args.takes("count") {
        true => Some(call.args.integer()?).filter(|count| *count >= 0).map(amount),
        false => None,
    };
    call.args.end().map_err(|_| Error::subcommand_syntax(call.name, subcommand))?;
    let stream = call.stream(key)?;
    let (summary, ends) = stream.describe(true).await?.ok_or_else(Error::no_key)?;
    let first_id = ends.entries.first().map_or(RecordId::MIN, |entry| entry.id);
    if is_full {
        drop(ends);
        write_head(call.reply().map(15), &summary, first_id);
        return write_lists(
            &stream,
            count.map_or(COUNT_DEFAULT, |count| if count == 0 { usize::MAX } else { count }),
            call.reply(),
        )
        .await;
    }
    let reply = write_head(call.reply().map(16), &summary, first_id).bulk("groups").integer(summary.groups);
    reply
        .bulk("first-entry")
        .optional(ends.entries.first(), Reply::entry)
        .bulk("last-entry")
        .optional(ends.entries.last(), Reply::entry);
    reply.permits.extend(ends.permit);
    Ok(())
}

/// Writes thirteen fields. Those about Redis's data structures are 0.
fn write_head<'a>(reply: &'a mut Reply, summary: &Summary, first_id: RecordId) -> &'a mut Reply {
    reply.bulk("length").integer(summary.length).bulk("radix-tree-keys").integer(0).bulk("radix-tree-nodes").integer(0);
    reply.bulk("last-generated-id").id(summary.last_id).bulk("max-deleted-entry-id").id(summary.deleted_id);
    reply.bulk("entries-added").integer(summary.entries_added).bulk("recorded-first-entry-id").id(first_id);
    reply.bulk("idmp-duration").integer(IDEMPOTENCE.0).bulk("idmp-maxsize").integer(IDEMPOTENCE.1);
    ["pids-tracked", "iids-tracked", "iids-added", "iids-duplicates"]
        .iter()
        .fold(reply, |reply, name| reply.bulk(name).integer(0))
}

/// Writes three fields.
fn write_position<'a>(reply: &'a mut Reply, group: &GroupState) -> &'a mut Reply {
    reply.bulk("last-delivered-id").id(group.last_id).bulk("entries-read").optional(group.entries_read, Reply::integer);
    reply.bulk("lag").integer(group.lag)
}

/// Writes the entries and the groups of the full form, with up to `max` elements in each list.
async fn write_lists(stream: &Stream, max: usize, reply: &mut Reply) -> Result<()> {
    reply.bulk("entries").entries(stream.range(Span::from(RecordId::MIN, max)).await?.unwrap_or_default());
    let groups = stream.groups().await?.unwrap_or_default();
    let now = stream.now().as_ms();
    reply.bulk("groups").array(groups.len());
    for GroupState { name, .. } in groups {
        // The lists of the consumers are made from that of the group.
        let group = stream.clone().group(name.as_str(), None)?;
        let _written = stream.reader_memory().overdraw(reply.bytes.len());
        group.describe(max.max(PENDING_MAX)).await?.encode(|pending| write_group(reply, pending, max, now));
    }
    Ok(())
}

fn write_group(reply: &mut Reply, Pending { state, assignees, messages, .. }: &Pending, max: usize, now: i64) {
    let time = |ms_ago: u64| now.saturating_sub_unsigned(ms_ago).max(0);
    write_position(reply.map(8).bulk("name").bulk(unescape(state.name.as_str())), state)
        .bulk("pel-count")
        .integer(state.assigned);
    reply.bulk("nacked-count").integer(state.assigned.saturating_sub(assignees.iter().map(|it| it.messages).sum()));
    reply.bulk("pending").list(messages.get(..max).unwrap_or(messages), |reply, it| {
        reply.array(4).id(it.id).bulk(consumer_of(it)).integer(time(it.idle_ms)).integer(it.deliveries)
    });
    let mut by_consumer = std::collections::BTreeMap::<_, Vec<&Assigned>>::new();
    messages.iter().for_each(|message| by_consumer.entry(message.assignee.as_ref()).or_default().push(message));
    reply.bulk("consumers").list(assignees, |reply, Assignee { name, messages, idle_ms, inactive_ms }| {
        reply.map(5).bulk("name").bulk(unescape(name.as_str())).bulk("seen-time").integer(time(*idle_ms));
        reply.bulk("active-time").integer(inactive_ms.map_or(-1, time)).bulk("pel-count").integer(*messages);
        let own = by_consumer.get(&Some(name)).map_or(&[][..], |own| own.get(..max).unwrap_or(own));
        reply
            .bulk("pending")
            .list(own, |reply, it| reply.array(3).id(it.id).integer(time(it.idle_ms)).integer(it.deliveries))
    });
}
