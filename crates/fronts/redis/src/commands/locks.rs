//! The lock of redis-py, which Taskiq needs beside its stream. There is no Lua, so its scripts are known by their hashes.

use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};

use super::Call;
use crate::args::Keyword;
use crate::error::{Error, Result};

/// What a script does to the lock, if that is held with the token in its first argument.
#[derive(Clone, Copy)]
enum Script {
    Release,
    /// Adds the milliseconds of the second argument to its time, or replaces that unless the third argument is 0.
    Extend,
    /// Replaces its time by the milliseconds of the second argument.
    Reacquire,
}

/// The SHA-1 of each script. Later versions of redis-py differ from the earlier ones only for times that are not positive.
const SCRIPTS: [(&str, Script); 5] = [
    ("c3f8721cbb97f72bc19e972846bd7aaf91901658", Script::Release),
    ("a4e8783852e6b949f9ef3a97212805108459a890", Script::Extend),
    ("f335028e570b0f7f958d558097d9857b8dd9b09b", Script::Extend),
    ("1cac51482acf5858da00f6d685d68f886cd6b6b2", Script::Reacquire),
    ("86adac77e1e4eac7090cbbe12386ad98a2b4124c", Script::Reacquire),
];

fn with_hash(hash: &[u8]) -> Option<(&'static str, Script)> {
    SCRIPTS.into_iter().find(|(known, _)| hash.eq_ignore_ascii_case(known.as_bytes()))
}

fn with_text(text: &[u8]) -> Result<(&'static str, Script)> {
    let hash: String =
        digest(&SHA1_FOR_LEGACY_USE_ONLY, text).as_ref().iter().map(|byte| format!("{byte:02x}")).collect();
    with_hash(hash.as_bytes()).ok_or_else(|| Error::unsupported("Lua scripts are not supported"))
}

/// Carries out `SET` with `NX`.
pub(super) async fn lock(mut call: Call<'_>) -> Result<()> {
    let key = call.args.word()?;
    let token = call.args.word()?;
    let mut is_lock = false;
    let mut ms = None;
    let unsupported = || Error::unsupported("SET is supported only with NX, EX and PX, for locks");
    let now = call.client.clock().now().as_ms();
    let is_valid = |ms: &i64| *ms > 0 && ms.checked_add(now).is_some();
    while let Some(word) = call.args.next() {
        match Keyword::of(word).as_str() {
            "nx" => is_lock = true,
            unit @ ("ex" | "px") if ms.is_none() => {
                let time = call.args.integer()?.checked_mul(if unit == "ex" { 1_000 } else { 1 });
                ms = Some(time.filter(is_valid).ok_or("ERR invalid expire time in 'set' command")?.unsigned_abs());
            }
            _ => return Err(unsupported()),
        }
    }
    if !is_lock {
        return Err(unsupported());
    }
    let is_taken = call.stream(key)?.lock(call.args.shared(token), ms).await.map_err(Error::or_no_memory)?;
    if is_taken {
        call.reply().ok();
    } else {
        call.reply().null();
    }
    Ok(())
}

/// Carries out `GET`.
pub(super) async fn token(mut call: Call<'_>) -> Result<()> {
    let key = call.args.word()?;
    let lock = call.stream(key)?.held_lock().await?;
    call.reply().optional(lock, |reply, lock| reply.bulk(lock.token));
    Ok(())
}

/// Carries out `EVAL` or `EVALSHA`.
pub(super) async fn run_script(mut call: Call<'_>) -> Result<()> {
    let word = call.args.word()?;
    let (_, script) = if call.name == "eval" {
        with_text(word)?
    } else {
        // Clients then send the script, and learn that there is no Lua.
        with_hash(word).ok_or("NOSCRIPT No matching script. Please use EVAL.")?
    };
    let (1, Some(key), Some(token)) = (call.args.integer()?, call.args.next(), call.args.next()) else {
        return Err("ERR this script takes one key, and the token as its first argument".into());
    };
    let stream = call.stream(key)?;
    let token = call.args.shared(token);
    let is_done = match script {
        Script::Release => stream.unlock(token).await?,
        Script::Extend | Script::Reacquire => {
            let ms = call.args.integer()?;
            let is_added = matches!(script, Script::Extend) && call.args.next() == Some(b"0");
            if ms < 0 || ms == 0 && !is_added {
                return Err("ERR the time of a lock must be positive; release the lock to end it".into());
            }
            stream.extend_lock(token, ms.unsigned_abs(), is_added).await.map_err(Error::or_no_memory)?
        }
    };
    call.reply().integer(is_done);
    Ok(())
}

pub(super) fn script(mut call: Call<'_>) -> Result<()> {
    match Keyword::of(call.args.word()?).as_str() {
        name @ "exists" => {
            let hashes: Vec<_> = call.expect(name, 1..).map(|()| call.args.clone().collect())?;
            call.reply().list(&hashes, |reply, hash| reply.integer(with_hash(hash).is_some()));
        }
        name @ "load" => {
            call.expect(name, 1..=1)?;
            let (hash, _) = with_text(call.args.word()?)?;
            call.reply().bulk(hash);
        }
        _ => return Err(Error::unsupported("Lua scripts are not supported")),
    }
    Ok(())
}
