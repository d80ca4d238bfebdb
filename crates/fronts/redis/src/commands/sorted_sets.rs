//! Small sorted sets, in which Symfony Messenger and other programs keep their delayed jobs.

use bytes::Bytes;
use highwater_service::streams::MemberRange;

use super::Call;
use crate::args::{Args, Keyword, amount};
use crate::codec::integer;
use crate::error::{Error, Result};
use crate::reply::Reply;

const ALL: MemberRange =
    MemberRange { score_min: 0, score_max: u64::MAX, first_rank: 0, last_rank: -1, is_reversed: false };

/// Parses a score as a number that sorts in the same way.
fn score(word: &[u8]) -> Option<u64> {
    let number = std::str::from_utf8(word).ok()?.parse::<f64>().ok().filter(|score| !score.is_nan())?;
    // Adding zero turns a negative zero into the usual one.
    let bits = (number + 0.0).to_bits();
    Some(if bits >> 63 == 0 { bits | 1 << 63 } else { !bits })
}

const fn number_of(score: u64) -> f64 {
    f64::from_bits(if score >> 63 == 1 { score & !(1 << 63) } else { !score })
}

pub(super) async fn insert(mut call: Call<'_>) -> Result<()> {
    let key = call.args.word()?;
    let keeps_scores = call.args.takes("nx");
    if ["xx", "gt", "lt", "ch", "incr"].iter().any(|option| call.args.takes(option)) {
        return Err(Error::unsupported("ZADD is supported only with NX or without options"));
    }
    if call.args.len() == 0 || call.args.len() % 2 == 1 {
        return Err(Error::syntax());
    }
    let mut members = Vec::new();
    while let Some((number, member)) = call.args.next().zip(call.args.next()) {
        // Rust reads a number that is too large as infinity.
        let has_overflowed = |score: u64| number_of(score).is_infinite() && number.iter().any(u8::is_ascii_digit);
        let score = score(number).filter(|score| !has_overflowed(*score)).ok_or("ERR value is not a valid float")?;
        members.push((score, call.args.shared(member)));
    }
    let count = call.stream(key)?.insert_members(members, keeps_scores).await.map_err(Error::or_no_memory)?;
    call.reply().integer(count);
    Ok(())
}

/// Parses the lowest and the highest score of a range. A parenthesis excludes a bound.
fn score_bounds(min: &[u8], max: &[u8]) -> Result<(u64, u64)> {
    let bound = |word: &[u8], step: i64| match word.strip_prefix(b"(") {
        Some(excluded) => score(excluded)?.checked_add_signed(step),
        None => score(word),
    };
    Ok(bound(min, 1).zip(bound(max, -1)).ok_or("ERR min or max is not a float")?)
}

/// Carries out `ZCOUNT` or `ZCARD`.
pub(super) async fn count(mut call: Call<'_>) -> Result<()> {
    let key = call.args.word()?;
    let (min, max) = match call.name {
        "zcard" => (ALL.score_min, ALL.score_max),
        _ => score_bounds(call.args.word()?, call.args.word()?)?,
    };
    let count = call.stream(key)?.count_members(min, max).await?;
    call.reply().integer(count);
    Ok(())
}

pub(super) async fn score_of(mut call: Call<'_>) -> Result<()> {
    let key = call.args.word()?;
    let member = call.args.word()?;
    let score = call.stream(key)?.score_of(call.args.shared(member)).await?;
    call.reply().optional(score, |reply, score| reply.double(number_of(score)));
    Ok(())
}

pub(super) async fn remove(mut call: Call<'_>) -> Result<()> {
    let key = call.args.word()?;
    let members = call.args.clone().map(|member| call.args.shared(member)).collect();
    let count = call.stream(key)?.remove_members(members).await?;
    call.reply().integer(count);
    Ok(())
}

/// The options of `ZRANGE`. Its older forms have the first two in their names.
struct RangeOptions {
    is_by_score: bool,
    is_reversed: bool,
    has_scores: bool,
    /// The number of members to skip, and the number to return. A negative count stands for all.
    limit: Option<(i64, i64)>,
}

impl RangeOptions {
    fn read(command: &str, args: &mut Args<'_>) -> Result<Self> {
        let is_by_score = command.ends_with("byscore");
        let is_reversed = command.starts_with("zrev");
        let mut options = Self { is_by_score, is_reversed, has_scores: false, limit: None };
        while let Some(word) = args.next() {
            match Keyword::of(word).as_str() {
                "withscores" => options.has_scores = true,
                "limit" if args.len() >= 2 => options.limit = Some((args.integer()?, args.integer()?)),
                "byscore" if command == "zrange" && !options.is_by_score => options.is_by_score = true,
                "rev" if command == "zrange" && !options.is_reversed => options.is_reversed = true,
                "bylex" if command == "zrange" => return Err(Error::unsupported("BYLEX is not supported")),
                _ => return Err(Error::syntax()),
            }
        }
        Ok(options)
    }

    fn by_rank(&self, start: &[u8], stop: &[u8]) -> Result<MemberRange> {
        if self.limit.is_some_and(|(_, count)| count != -1) {
            return Err("ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX".into());
        }
        let ranks = integer(start).zip(integer(stop));
        let (first_rank, last_rank) = ranks.ok_or("ERR value is not an integer or out of range")?;
        Ok(MemberRange { first_rank, last_rank, is_reversed: self.is_reversed, ..ALL })
    }

    fn by_score(&self, start: &[u8], stop: &[u8]) -> Result<MemberRange> {
        let (score_min, score_max) =
            if self.is_reversed { score_bounds(stop, start)? } else { score_bounds(start, stop)? };
        let (first_rank, last_rank) = match self.limit {
            None => (0, -1),
            // This selects nothing, but the permission is still checked.
            Some((..0, _) | (_, 0)) => (1, 0),
            Some((skipped, ..0)) => (skipped, -1),
            Some((skipped, count)) => (skipped, skipped.saturating_add(count - 1)),
        };
        Ok(MemberRange { score_min, score_max, first_rank, last_rank, is_reversed: self.is_reversed })
    }
}

/// Carries out `ZRANGE`, `ZREVRANGE`, `ZRANGEBYSCORE` or `ZREVRANGEBYSCORE`.
pub(super) async fn range(mut call: Call<'_>) -> Result<()> {
    let key = call.args.word()?;
    let start = call.args.word()?;
    let stop = call.args.word()?;
    let options = RangeOptions::read(call.name, &mut call.args)?;
    let range = if options.is_by_score { options.by_score(start, stop)? } else { options.by_rank(start, stop)? };
    let members = call.stream(key)?.select_members(range).await?;
    let reply = call.reply();
    if options.has_scores {
        let is_nested = reply.is_resp3;
        write_with_scores(reply, &members, is_nested);
    } else {
        reply.list(&members, |reply, (_, member)| reply.bulk(member));
    }
    Ok(())
}

pub(super) async fn pop(mut call: Call<'_>) -> Result<()> {
    const OUT_OF_RANGE: &str = "ERR value is out of range, must be positive";
    let key = call.args.word()?;
    let has_count = call.args.len() > 0;
    let count = if has_count { call.args.integer().ok().filter(|count| *count >= 0).ok_or(OUT_OF_RANGE)? } else { 1 };
    call.args.end()?;
    let members = call.stream(key)?.pop_lowest(amount(count)).await?;
    let is_nested = has_count && call.reply().is_resp3;
    write_with_scores(call.reply(), &members, is_nested);
    Ok(())
}

fn write_with_scores(reply: &mut Reply, members: &[(u64, Bytes)], is_nested: bool) {
    reply.array(if is_nested { members.len() } else { 2 * members.len() });
    for (score, member) in members {
        if is_nested {
            reply.array(2);
        }
        reply.bulk(member).double(number_of(*score));
    }
}
