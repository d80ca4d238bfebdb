//! The commands that count, list, delete and trim the entries of a stream.

use highwater_service::streams::{Keep, LastId, References, Refused, Removal, Span, Trim};
use highwater_types::RecordId;

use super::Call;
use crate::args::{self, Args, Keyword, amount};
use crate::error::{Error, Result};

/// The most entries that an approximate trim removes unless the command says otherwise, as in Redis.
const LIMIT_DEFAULT: u64 = 10_000;

/// The options of `XADD` and `XTRIM`.
pub(super) struct Options<'a> {
    pub(super) trim: Option<Trim>,
    pub(super) creates: bool,
    /// The producer, and the id that it has given to the entry unless its content stands for one.
    pub(super) idempotence: Option<(&'a [u8], Option<&'a [u8]>)>,
}

impl<'a> Options<'a> {
    /// Stops at the first word that is no option.
    pub(super) fn read(args: &mut Args<'a>, is_add: bool) -> Result<Self> {
        let mut options = Self { trim: None, creates: true, idempotence: None };
        let (mut keep, mut limit, mut references) = (None, None, None);
        while let Some(word) = args.peek().filter(|word| *word != b"*") {
            let (keyword, mut rest) = (Keyword::of(word), args.clone());
            rest.next();
            match (keyword.as_str(), rest.len()) {
                ("maxlen" | "minid", 1..) if keep.is_some() => {
                    return Err("ERR syntax error, MAXLEN and MINID options at the same time are not compatible".into());
                }
                (kind @ ("maxlen" | "minid"), 1..) => keep = Some(threshold(&mut rest, kind == "maxlen")?),
                ("limit", 1..) => limit = Some(rest.natural_or("ERR The LIMIT argument must be >= 0.")?),
                ("nomkstream", _) if is_add => options.creates = false,
                (kind @ ("idmp" | "idmpauto"), 2..) if is_add => options.read_idempotence(&mut rest, kind == "idmp")?,
                (other, _) if references.is_none() && references_of(other).is_some() => {
                    references = references_of(other)
                }
                _ => break,
            }
            *args = rest;
        }
        options.trim = match (keep, limit) {
            _ if !is_add && args.len() > 0 => return Err(Error::syntax()),
            (None, Some(_)) => {
                return Err("ERR syntax error, LIMIT cannot be used without specifying a trimming strategy".into());
            }
            (Some((_, false)), Some(_)) => {
                return Err("ERR syntax error, LIMIT cannot be used without the special ~ option".into());
            }
            (None, None) => None,
            (Some((keep, is_lazy)), limit) => {
                let lazy_max =
                    is_lazy.then(|| limit.map_or(LIMIT_DEFAULT, |limit| if limit == 0 { u64::MAX } else { limit }));
                Some(Trim { keep, lazy_max, references: references.unwrap_or(References::Keep) })
            }
        };
        Ok(options)
    }

    fn read_idempotence(&mut self, args: &mut Args<'a>, has_id: bool) -> Result<()> {
        let (producer, id) = (args.word()?, has_id.then(|| args.word()).transpose()?);
        let fault = match (self.idempotence.replace((producer, id)), producer, id) {
            (Some(_), ..) => "IDMP/IDMPAUTO specified multiple times",
            (_, b"", Some(_)) => "IDMP requires a non-empty producer ID",
            (_, b"", None) => "IDMPAUTO requires a non-empty producer ID",
            (_, _, Some(b"")) => "IDMP requires a non-empty idempotent ID",
            _ => return Ok(()),
        };
        Err(Error::new(format!("ERR syntax error, {fault}")))
    }
}

/// Reads what a trim keeps, and whether it is approximate.
fn threshold(args: &mut Args<'_>, is_length: bool) -> Result<(Keep, bool)> {
    let is_lazy = args.len() > 1 && !args.takes("=") && args.takes("~");
    match is_length {
        true => Ok((Keep::Last { count: args.natural_or("ERR The MAXLEN argument must be >= 0.")? }, is_lazy)),
        false => Ok((Keep::From { id: args::id(args.word()?)? }, is_lazy)),
    }
}

fn references_of(keyword: &str) -> Option<References> {
    match keyword {
        "keepref" => Some(References::Keep),
        "delref" => Some(References::End),
        "acked" => Some(References::Respect),
        _ => None,
    }
}

pub(super) async fn length(mut call: Call<'_>) -> Result<()> {
    let key = call.args.word()?;
    let length = call.stream(key)?.length().await?;
    call.reply().integer(length);
    Ok(())
}

pub(super) async fn range(mut call: Call<'_>) -> Result<()> {
    let (key, one, other, is_reversed) =
        (call.args.word()?, call.args.word()?, call.args.word()?, call.name == "xrevrange");
    let (first, last) = if is_reversed { (other, one) } else { (one, other) };
    let mut span = Span { first: args::first_id(first)?, last: args::last_id(last)?, max: usize::MAX, is_reversed };
    while call.args.takes("count") {
        span.max = amount(call.args.integer()?);
    }
    call.args.end()?;
    match call.stream(key)?.range(span).await? {
        Some(_) if span.max == 0 => call.reply().null_array(),
        found => call.reply().entries(found.unwrap_or_default()),
    };
    Ok(())
}

pub(super) async fn trim(mut call: Call<'_>) -> Result<()> {
    let (key, options) = (call.args.word()?, Options::read(&mut call.args, false)?);
    let trim = options.trim.ok_or("ERR syntax error, XTRIM must be called with a trimming strategy")?;
    let count = call.stream(key)?.trim(trim).await?;
    call.reply().integer(count);
    Ok(())
}

/// Carries out `XDELEX` or `XACKDEL`.
pub(super) async fn delete(mut call: Call<'_>) -> Result<()> {
    let (key, group) = (call.args.word()?, (call.name == "xackdel").then(|| call.args.word()).transpose()?);
    let (mut references, mut ids) = (None, None);
    while let Some(word) = call.args.next() {
        match Keyword::of(word).as_str() {
            "ids" if ids.is_none() => {
                let count = call
                    .args
                    .integer()
                    .ok()
                    .filter(|count| *count > 0)
                    .ok_or("ERR Number of IDs must be a positive integer")?;
                if amount(count) > call.args.len() {
                    return Err("ERR The `numids` parameter must match the number of arguments".into());
                }
                ids = Some(call.args.by_ref().take(amount(count)).map(args::id).collect::<Result<Vec<_>>>()?);
            }
            other => {
                references = Some(references_of(other).filter(|_| references.is_none()).ok_or_else(Error::syntax)?)
            }
        }
    }
    let (ids, references) = (ids.ok_or("ERR IDS option is required")?, references.unwrap_or(References::Keep));
    let missing = vec![Removal::Missing; ids.len()];
    let removals = match group {
        Some(group) => call.group(key, group, None)?.ack_and_delete(ids, references).await,
        None => call.stream(key)?.delete_entries(ids, references).await,
    };
    let removals =
        removals.map_err(Error::from).or_else(|error| if error.is_missing() { Ok(missing) } else { Err(error) })?;
    call.reply().list(&removals, |reply, removal| match removal {
        Removal::Missing => reply.integer(-1),
        Removal::Deleted => reply.integer(1),
        Removal::Referenced => reply.integer(2),
    });
    Ok(())
}

pub(super) async fn set_id(mut call: Call<'_>) -> Result<()> {
    let (key, id) = (call.args.word()?, args::id(call.args.word()?)?);
    let mut last = LastId { id, entries_added: None, deleted_id: RecordId::MIN };
    while let Some(word) = call.args.next() {
        match Keyword::of(word).as_str() {
            "entriesadded" => last.entries_added = Some(call.args.natural_or("ERR entries_added must be positive")?),
            "maxdeletedid" => last.deleted_id = args::id(call.args.word()?)?,
            _ => return Err(Error::syntax()),
        }
    }
    if id < last.deleted_id {
        return Err("ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id".into());
    }
    call.stream(key)?.set_last(last).await?.ok_or_else(Error::no_key)?.map_err(|refusal| match refusal {
        Refused::BelowDeleted => "ERR The ID specified in XSETID is smaller than current max_deleted_entry_id",
        Refused::BelowLength => "ERR The entries_added specified in XSETID is smaller than the target stream length",
        _ => "ERR The ID specified in XSETID is smaller than the target stream top item",
    })?;
    call.reply().ok();
    Ok(())
}
