//! What frameworks need beside streams: the lock of redis-py for Taskiq, and a small sorted set for the delays of Symfony Messenger.

use highwater_service::ApiError;
use highwater_types::ErrorCode;
use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};

use super::Call;
use crate::args::{Keyword, amount};
use crate::error::{Error, Result};

/// The SHA-1 of the script with which redis-py releases a lock: it deletes its key if that has the value of its argument.
const UNLOCK_SCRIPT: &str = "c3f8721cbb97f72bc19e972846bd7aaf91901658";

fn check_script(text: &[u8]) -> Result<()> {
    let hash: String =
        digest(&SHA1_FOR_LEGACY_USE_ONLY, text).as_ref().iter().map(|byte| format!("{byte:02x}")).collect();
    if hash == UNLOCK_SCRIPT { Ok(()) } else { Err(Error::unsupported("Lua scripts are not supported")) }
}

fn is_known(hash: &[u8]) -> bool {
    hash.eq_ignore_ascii_case(UNLOCK_SCRIPT.as_bytes())
}

/// Words a share of memory that is used up as Redis does its `maxmemory`.
fn or_no_memory(error: ApiError) -> Error {
    if error.code == ErrorCode::GroupLimit { Error::new(format!("OOM {error}")) } else { error.into() }
}

/// Carries out `SET` with `NX`.
pub(super) async fn lock(mut call: Call<'_>) -> Result<()> {
    let (key, token, mut is_lock, mut ms) = (call.args.word()?, call.args.word()?, false, None);
    let unsupported = || Error::unsupported("SET is supported only with NX, EX and PX, for locks");
    while let Some(word) = call.args.next() {
        match Keyword::of(word).as_str() {
            "nx" => is_lock = true,
            unit @ ("ex" | "px") if ms.is_none() => {
                let time = call.args.integer()?.checked_mul(if unit == "ex" { 1_000 } else { 1 });
                ms = Some(time.filter(|ms| *ms > 0).ok_or("ERR invalid expire time in 'set' command")?.unsigned_abs());
            }
            _ => return Err(unsupported()),
        }
    }
    let stream = is_lock.then(|| call.stream(key)).ok_or_else(unsupported)??;
    match stream.lock(call.args.shared(token), ms).await.map_err(or_no_memory)? {
        true => call.reply().ok(),
        false => call.reply().null(),
    };
    Ok(())
}

/// Carries out `EVAL` or `EVALSHA`.
pub(super) async fn unlock(mut call: Call<'_>) -> Result<()> {
    match (call.name, call.args.word()?) {
        ("eval", text) => check_script(text)?,
        (_, hash) if is_known(hash) => {}
        // Clients then send the script, and learn that there is no Lua.
        _ => return Err("NOSCRIPT No matching script. Please use EVAL.".into()),
    }
    let (1, Some(key), Some(token)) = (call.args.integer()?, call.args.next(), call.args.next()) else {
        return Err("ERR this script takes one key and one argument".into());
    };
    let is_released = call.stream(key)?.unlock(call.args.shared(token)).await?;
    call.reply().integer(is_released);
    Ok(())
}

pub(super) fn script(mut call: Call<'_>) -> Result<()> {
    match Keyword::of(call.args.word()?).as_str() {
        name @ "exists" => {
            let hashes: Vec<_> = call.expect(name, 1..).map(|()| call.args.clone().collect())?;
            call.reply().list(&hashes, |reply, hash| reply.integer(is_known(hash)));
        }
        name @ "load" => {
            call.expect(name, 1..=1).and_then(|()| check_script(call.args.word()?))?;
            call.reply().bulk(UNLOCK_SCRIPT);
        }
        _ => return Err(Error::unsupported("Lua scripts are not supported")),
    }
    Ok(())
}

/// Parses a score as a number that sorts in the same way.
fn score(word: &[u8]) -> Option<u64> {
    // Adding zero turns a negative zero into the usual one.
    let bits = (std::str::from_utf8(word).ok()?.parse::<f64>().ok().filter(|score| !score.is_nan())? + 0.0).to_bits();
    Some(if bits >> 63 == 0 { bits | 1 << 63 } else { !bits })
}

const fn number_of(score: u64) -> f64 {
    f64::from_bits(if score >> 63 == 1 { score & !(1 << 63) } else { !score })
}

pub(super) async fn insert(mut call: Call<'_>) -> Result<()> {
    let (key, keeps_scores, mut members) = (call.args.word()?, call.args.takes("nx"), Vec::new());
    if ["xx", "gt", "lt", "ch", "incr"].iter().any(|option| call.args.takes(option)) {
        return Err(Error::unsupported("ZADD is supported only with NX or without options"));
    }
    if call.args.len() == 0 || call.args.len() % 2 == 1 {
        return Err(Error::syntax());
    }
    while let Some((number, member)) = call.args.next().zip(call.args.next()) {
        members.push((score(number).ok_or("ERR value is not a valid float")?, call.args.shared(member)));
    }
    let count = call.stream(key)?.insert_members(members, keeps_scores).await.map_err(or_no_memory)?;
    call.reply().integer(count);
    Ok(())
}

pub(super) async fn count(mut call: Call<'_>) -> Result<()> {
    let bound = |word: &[u8], step: i64| match word.strip_prefix(b"(") {
        Some(excluded) => score(excluded)?.checked_add_signed(step),
        None => score(word),
    };
    let (key, min, max) = (call.args.word()?, bound(call.args.word()?, 1), bound(call.args.word()?, -1));
    let (min, max) = min.zip(max).ok_or("ERR min or max is not a float")?;
    let count = call.stream(key)?.count_members(min, max).await?;
    call.reply().integer(count);
    Ok(())
}

pub(super) async fn pop(mut call: Call<'_>) -> Result<()> {
    const OUT_OF_RANGE: &str = "ERR value is out of range, must be positive";
    let (key, has_count) = (call.args.word()?, call.args.len() > 0);
    let count = if has_count { call.args.integer().ok().filter(|count| *count >= 0).ok_or(OUT_OF_RANGE)? } else { 1 };
    call.args.end()?;
    let (members, reply) = (call.stream(key)?.pop_lowest(amount(count)).await?, call.reply());
    let is_nested = has_count && reply.is_resp3;
    reply.array(if is_nested { members.len() } else { 2 * members.len() });
    for (score, member) in members {
        (if is_nested { reply.array(2) } else { &mut *reply }).bulk(member).double(number_of(score));
    }
    Ok(())
}
