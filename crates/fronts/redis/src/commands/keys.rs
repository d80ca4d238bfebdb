//! The commands about keys: deleting, finding, measuring and listing them, and their expiry.

use highwater_service::streams::{Condition, Stream, ValueKind};
use highwater_types::Timestamp;
use tokio::task::coop::consume_budget;

use super::Call;
use crate::args::{self, Keyword};
use crate::error::{Error, Result, quoted};
use crate::reply::Reply;
use crate::{glob, names};

#[derive(Clone, Copy)]
enum KeyType {
    Stream,
    Value(ValueKind),
}

/// A client's own lock or sorted set comes before a topic that merely has the same name.
async fn type_of(stream: &Stream) -> Result<Option<KeyType>> {
    if stream.is_other_topic()
        && let Some(kind) = stream.value_kind().await?
    {
        return Ok(Some(KeyType::Value(kind)));
    }
    if stream.exists().await? {
        return Ok(Some(KeyType::Stream));
    }
    Ok(stream.value_kind().await?.map(KeyType::Value))
}

pub(super) async fn delete(mut call: Call<'_>) -> Result<()> {
    // A refusal has to come before the first deletion.
    if call.args.len() > 1 {
        for key in call.args.clone() {
            call.stream(key)?.check_deletable()?;
            consume_budget().await;
        }
    }
    let mut count = 0_u64;
    while let Some(key) = call.args.next() {
        count += u64::from(call.stream(key)?.delete().await?);
        consume_budget().await;
    }
    call.reply().integer(count);
    Ok(())
}

/// Carries out `FLUSHDB` or `FLUSHALL`. Other topics are no keys of a database, although they can be read under their names.
pub(super) async fn flush(mut call: Call<'_>) -> Result<()> {
    // In both modes the keys are gone at the reply, and their space is freed in the background.
    let _has_mode = call.args.takes("sync") || call.args.takes("async");
    call.args.end()?;
    let only = (call.name == "flushdb").then_some(call.peer.database);
    let is_selected = |name: &str| names::database_of(name).is_some_and(|its| only.is_none_or(|only| only == its));
    call.client.delete_streams(is_selected).await?;
    call.reply().ok();
    Ok(())
}

/// Carries out `MEMORY USAGE`. The size is exact, so the number of samples does not matter.
pub(super) async fn memory(mut call: Call<'_>) -> Result<()> {
    let word = call.args.word()?;
    match Keyword::of(word).as_str() {
        name @ "usage" => call.expect(name, 1..)?,
        "help" => {
            call.help(&["MEMORY USAGE key [SAMPLES count]"]);
            return Ok(());
        }
        _ => return Err(Error::subcommand(call.name, word)),
    }
    let key = call.args.word()?;
    while call.args.takes("samples") {
        call.args.natural_or("ERR syntax error")?;
    }
    call.args.end()?;
    let size = call.stream(key)?.size().await?;
    call.reply().optional(size, Reply::integer);
    Ok(())
}

pub(super) async fn exists(mut call: Call<'_>) -> Result<()> {
    let mut count = 0_u64;
    while let Some(key) = call.args.next() {
        count += u64::from(type_of(&call.stream(key)?).await?.is_some());
        consume_budget().await;
    }
    call.reply().integer(count);
    Ok(())
}

pub(super) async fn kind(mut call: Call<'_>) -> Result<()> {
    let key = call.args.word()?;
    let name = match type_of(&call.stream(key)?).await? {
        Some(KeyType::Stream) => "stream",
        Some(KeyType::Value(ValueKind::Lock)) => "string",
        Some(KeyType::Value(ValueKind::SortedSet)) => "zset",
        None => "none",
    };
    call.reply().status(name);
    Ok(())
}

/// Refuses to change the expiry of a key that is no stream, which would otherwise seem not to exist.
async fn check_no_value(stream: &Stream) -> Result<()> {
    match stream.value_kind().await? {
        Some(_) => Err("ERR only the expiry of a stream can be changed; give a lock its time with SET".into()),
        None => Ok(()),
    }
}

/// Returns the milliseconds of the unit in which a command counts.
fn unit_of(call: &Call<'_>) -> i64 {
    if call.name.starts_with('p') { 1 } else { 1_000 }
}

pub(super) async fn expire(mut call: Call<'_>) -> Result<()> {
    let (key, time) = (call.args.word()?, call.args.integer()?);
    let condition = |word| match Keyword::of(word).as_str() {
        "nx" => Ok(Condition::IsUnset),
        "xx" => Ok(Condition::IsSet),
        "gt" => Ok(Condition::IsLater),
        "lt" => Ok(Condition::IsEarlier),
        _ => Err(Error::new(format!("ERR Unsupported option {}", quoted(word)))),
    };
    let conditions = call.args.clone().map(condition).collect::<Result<Vec<_>>>()?;
    if conditions.contains(&Condition::IsUnset) && conditions.iter().any(|it| *it != Condition::IsUnset) {
        return Err("ERR NX and XX, GT or LT options at the same time are not compatible".into());
    }
    if conditions.contains(&Condition::IsLater) && conditions.contains(&Condition::IsEarlier) {
        return Err("ERR GT and LT options at the same time are not compatible".into());
    }
    let base = if call.name.ends_with("at") { 0 } else { call.client.clock().now().as_ms() };
    let at = time.checked_mul(unit_of(&call)).and_then(|ms| ms.checked_add(base));
    let at = at.ok_or_else(|| Error::new(format!("ERR invalid expire time in '{}' command", call.name)))?;
    change_expiry(call, key, Some(Timestamp::from_ms(at)), conditions).await
}

pub(super) async fn persist(mut call: Call<'_>) -> Result<()> {
    let key = call.args.word()?;
    change_expiry(call, key, None, vec![Condition::IsSet]).await
}

async fn change_expiry(
    mut call: Call<'_>,
    key: &[u8],
    at: Option<Timestamp>,
    conditions: Vec<Condition>,
) -> Result<()> {
    let stream = call.stream(key)?;
    let is_changed = stream.expire(at, conditions).await?;
    if !is_changed {
        check_no_value(&stream).await?;
    }
    call.reply().integer(is_changed);
    Ok(())
}

enum Expiry {
    NoKey,
    Never,
    At(Timestamp),
}

async fn expiry_of(stream: &Stream) -> Result<Expiry> {
    let found = match type_of(stream).await? {
        Some(KeyType::Stream) => stream.describe(false).await?.map(|(summary, _)| summary.expires_at),
        Some(KeyType::Value(ValueKind::Lock)) => stream.held_lock().await?.map(|lock| lock.expires_at),
        Some(KeyType::Value(ValueKind::SortedSet)) => Some(None),
        None => None,
    };
    Ok(match found {
        Some(Some(at)) => Expiry::At(at),
        Some(None) => Expiry::Never,
        None => Expiry::NoKey,
    })
}

pub(super) async fn time_to_live(mut call: Call<'_>) -> Result<()> {
    let key = call.args.word()?;
    let (stream, unit) = (call.stream(key)?, unit_of(&call));
    let base = if call.name.ends_with("ttl") { call.client.clock().now().as_ms() } else { 0 };
    let time = match expiry_of(&stream).await? {
        Expiry::NoKey => -2,
        Expiry::Never => -1,
        Expiry::At(at) => at.as_ms().saturating_sub(base).max(0).saturating_add(unit / 2) / unit,
    };
    call.reply().integer(time);
    Ok(())
}

async fn matching(call: &mut Call<'_>, pattern: &[u8]) -> Result<Vec<Vec<u8>>> {
    if pattern.len() > 2 * crate::limits::KEY_BYTES_MAX {
        return Err("ERR the pattern is more than twice as long as the longest key".into());
    }
    let names = call.client.stream_names().await?;
    let keys = names.iter().filter_map(|name| names::key_of(call.peer.database, name)).collect();
    Ok(call.client.select(keys, pattern, glob::matches).await)
}

/// The first answer has all keys. `COUNT` is a hint in Redis too, and the number of streams is limited.
pub(super) async fn scan(mut call: Call<'_>) -> Result<()> {
    args::id_part(call.args.word()?).map_err(|_| "ERR invalid cursor")?;
    let (mut pattern, mut wants_streams) = (&b"*"[..], true);
    while let Some(word) = call.args.next() {
        match Keyword::of(word).as_str() {
            "match" => pattern = call.args.word()?,
            "type" => wants_streams = call.args.word()?.eq_ignore_ascii_case(b"stream"),
            "count" if call.args.integer()? > 0 => {}
            _ => return Err(Error::syntax()),
        }
    }
    let keys = if wants_streams { matching(&mut call, pattern).await? } else { Vec::new() };
    call.reply().array(2).bulk("0").list(&keys, |reply, key| reply.bulk(key));
    Ok(())
}

pub(super) async fn list(mut call: Call<'_>) -> Result<()> {
    let pattern = call.args.word()?;
    let keys = matching(&mut call, pattern).await?;
    call.reply().list(&keys, |reply, key| reply.bulk(key));
    Ok(())
}

pub(super) async fn count(mut call: Call<'_>) -> Result<()> {
    let count = matching(&mut call, b"*").await?.len();
    call.reply().integer(count);
    Ok(())
}
