//! The commands that pass pending entries to another consumer, or to none.

use highwater_service::streams::{Assigned, Count, Entries, Entry, Group, Selection, Transfer};
use highwater_types::RecordId;

use super::Call;
use crate::args::{self, Keyword, amount};
use crate::error::{Error, Result, quoted};

/// The number of entries that `XAUTOCLAIM` claims unless it is told.
const COUNT_DEFAULT: usize = 100;

/// Pairs messages with the entries that were fetched for them.
pub(super) fn with_entries<'a>(
    messages: &'a [Assigned],
    found: &'a Entries,
) -> impl Iterator<Item = (&'a Assigned, Option<&'a Entry>)> {
    let mut entries = found.entries.iter().peekable();
    messages.iter().map(move |message| (message, entries.next_if(|entry| entry.id == message.id)))
}

fn transfer_of(selection: Selection, max: usize, idle_ms_min: i64) -> Transfer {
    let idle_ms_min = idle_ms_min.max(0).unsigned_abs();
    Transfer { to: None, selection, max, idle_ms_min, idle_ms: 0, count: Count::Raise, deliveries: None }
}

/// Writes the entries that a consumer has got, or their ids if the claim has not counted as a delivery.
async fn write_claimed(call: &mut Call<'_>, group: &Group, messages: &[Assigned], count: Count) -> Result<()> {
    match count {
        Count::Keep => {
            call.reply().list(&Vec::from_iter(messages.iter().filter(|it| !it.is_gone)), |reply, it| reply.id(it.id))
        }
        _ => call.reply().entries(group.fetch(messages).await?),
    };
    Ok(())
}

pub(super) async fn claim(mut call: Call<'_>) -> Result<()> {
    let (key, name, consumer) = (call.args.word()?, call.args.word()?, call.args.word()?);
    let (idle_ms_min, mut ids) = (call.args.integer_or("ERR Invalid min-idle-time argument for XCLAIM")?, Vec::new());
    while let Some(id) = call.args.peek().and_then(|word| args::id(word).ok()) {
        ids.extend(call.args.next().map(|_| id));
    }
    let (mut transfer, mut is_forced) = (transfer_of(Selection::Ids { ids }, usize::MAX, idle_ms_min), false);
    let now = call.client.clock().now().as_ms();
    // As in Redis, a time before 1970 or in the future stands for now.
    let since = |at: i64| if (0..=now).contains(&at) { now.abs_diff(at) } else { 0 };
    while let Some(word) = call.args.next() {
        match (Keyword::of(word).as_str(), call.args.len()) {
            ("force", _) => is_forced = true,
            ("justid", _) => transfer.count = Count::Keep,
            ("idle", 1..) => {
                transfer.idle_ms =
                    since(now.saturating_sub(call.args.integer_or("ERR Invalid IDLE option argument for XCLAIM")?))
            }
            ("time", 1..) => {
                transfer.idle_ms = since(call.args.integer_or("ERR Invalid TIME option argument for XCLAIM")?)
            }
            ("retrycount", 1..) => {
                transfer.deliveries =
                    call.args.integer_or("ERR Invalid RETRYCOUNT option argument for XCLAIM")?.try_into().ok();
            }
            ("lastid", 1..) => {
                return Err("ERR the option LASTID is not supported; move the group with XGROUP SETID".into());
            }
            _ => return Err(Error::new(format!("ERR Unrecognized XCLAIM option '{}'", quoted(word)))),
        }
    }
    let (group, count) = (call.group(key, name, Some(consumer))?, transfer.count);
    let (messages, _) =
        group.claim(transfer, false, is_forced).await.map_err(|it| Error::from(it).or_no_group(key, name, ""))?;
    write_claimed(&mut call, &group, &messages, count).await
}

pub(super) async fn claim_idle(mut call: Call<'_>) -> Result<()> {
    let (key, name, consumer) = (call.args.word()?, call.args.word()?, call.args.word()?);
    let idle_ms_min = call.args.integer_or("ERR Invalid min-idle-time argument for XAUTOCLAIM")?;
    let mut transfer =
        transfer_of(Selection::From { first: args::first_id(call.args.word()?)? }, COUNT_DEFAULT, idle_ms_min);
    while let Some(word) = call.args.next() {
        match (Keyword::of(word).as_str(), call.args.len()) {
            ("count", 1..) => {
                transfer.max =
                    call.args.integer().ok().map(amount).filter(|it| *it > 0).ok_or("ERR COUNT must be > 0")?
            }
            ("justid", _) => transfer.count = Count::Keep,
            _ => return Err(Error::syntax()),
        }
    }
    let (group, count) = (call.group(key, name, Some(consumer))?, transfer.count);
    let (messages, next) =
        group.claim(transfer, false, false).await.map_err(|it| Error::from(it).or_no_group(key, name, ""))?;
    call.reply().array(3).id(next.unwrap_or(RecordId::MIN));
    write_claimed(&mut call, &group, &messages, count).await?;
    call.reply().list(&Vec::from_iter(messages.iter().filter(|it| it.is_gone)), |reply, it| reply.id(it.id));
    Ok(())
}

/// Carries out `XNACK`.
pub(super) async fn release(mut call: Call<'_>) -> Result<()> {
    let (key, name) = (call.args.word()?, call.args.word()?);
    let (count, mut deliveries) = match Keyword::of(call.args.word()?).as_str() {
        "silent" => (Count::Lower, None),
        "fail" => (Count::Keep, None),
        "fatal" => (Count::Keep, Some(i64::MAX.unsigned_abs())),
        _ => return Err("ERR mode must be SILENT, FAIL, or FATAL".into()),
    };
    let (mut ids, mut is_forced) = (None, false);
    while let Some(word) = call.args.next() {
        match (Keyword::of(word).as_str(), call.args.len()) {
            ("ids", 1..) if ids.is_none() => {
                let count = call
                    .args
                    .integer()
                    .ok()
                    .map(amount)
                    .filter(|it| *it > 0)
                    .ok_or("ERR numids must be a positive integer")?;
                if count > call.args.len() {
                    return Err("ERR number of IDs doesn't match numids".into());
                }
                ids = Some(call.args.by_ref().take(count).map(args::id).collect::<Result<Vec<_>>>()?);
            }
            ("force", _) => is_forced = true,
            ("retrycount", 1..) => {
                deliveries = Some(call.args.natural_or("ERR Invalid RETRYCOUNT value, must be >= 0")?)
            }
            _ => return Err(Error::new(format!("ERR Unrecognized XNACK option '{}'", quoted(word)))),
        }
    }
    let selection = Selection::Ids { ids: ids.ok_or("ERR syntax error, expected IDS keyword")? };
    let (transfer, group) =
        (Transfer { count, deliveries, ..transfer_of(selection, usize::MAX, 0) }, call.group(key, name, None)?);
    let (messages, _) =
        group.claim(transfer, true, is_forced).await.map_err(|it| Error::from(it).or_no_group(key, name, ""))?;
    call.reply().integer(messages.len());
    Ok(())
}
