//! `XREAD` and `XREADGROUP`: reads several streams, and waits for the first entry in any of them.

use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::{BoxFuture, join_all, select_all};
use highwater_service::streams::{Count, Entries, Group, Limits, Selection, Span, Stream, Survey, Transfer, Wanted};
use highwater_types::RecordId;
use tokio::time::{sleep, timeout};

use super::Call;
use super::claims::with_entries;
use crate::args::{self, Args, Keyword, amount};
use crate::error::{Error, Result};
use crate::limits::{READ_BYTES, READ_STREAMS_MAX};
use crate::reply::Reply;
use crate::roster::Unblock;

/// The pause after a wait has failed. The next read finds the next leader, or reports the reason.
const FAILURE_PAUSE: Duration = Duration::from_millis(50);
/// The interval at which a blocked read looks for entries that have become idle, at least and at most.
const CLAIM_INTERVAL_MS: (u64, u64) = (10, 250);
/// The number of streams from which a survey costs less than reading each of them.
const SURVEYED_MIN: usize = 3;

#[derive(Default)]
struct Request<'a> {
    /// The group and the consumer.
    names: Option<(&'a [u8], &'a [u8])>,
    count: Option<usize>,
    total_count: Option<usize>,
    total_bytes: Option<usize>,
    block: Option<Duration>,
    needs_no_ack: bool,
    claim_idle_ms: Option<u64>,
    has_waited: bool,
}

enum Source {
    /// The entries from an id on; there is none behind the highest.
    Stream(Stream, Option<RecordId>),
    /// The last entry, or else the first that arrives from an id on.
    Last(Stream, Option<RecordId>),
    New(Group),
    /// The consumer's pending entries from an id on.
    Pending(Group, Option<RecordId>),
}

impl Source {
    const fn stream(&self) -> &Stream {
        match self {
            Self::Stream(stream, _) | Self::Last(stream, _) => stream,
            Self::New(group) | Self::Pending(group, _) => &group.stream,
        }
    }
}

impl<'a> Request<'a> {
    /// Reads the options up to `STREAMS`.
    fn read(args: &mut Args<'a>, is_of_group: bool) -> Result<Self> {
        let mut request = Self::default();
        let positive = |args: &mut Args<'_>, name: &str| {
            Some(amount(args.integer()?))
                .filter(|it| *it > 0)
                .ok_or_else(|| Error::new(format!("ERR {name} must be a positive integer")))
        };
        loop {
            match Keyword::of(args.word()?).as_str() {
                "streams" if args.len() > 0 => break,
                "count" => request.count = Some(amount(args.integer()?)).filter(|count| *count > 0),
                "maxcount" => request.total_count = Some(positive(args, "MAXCOUNT")?),
                "maxsize" => request.total_bytes = Some(positive(args, "MAXSIZE")?),
                "block" => {
                    let ms = u64::try_from(args.integer_or("ERR timeout is not an integer or out of range")?);
                    let ms = ms.map_err(|_| "ERR timeout is negative")?;
                    request.block = Some(if ms == 0 { Duration::MAX } else { Duration::from_millis(ms) });
                }
                option @ ("group" | "noack" | "claim") if !is_of_group => {
                    let option = option.to_uppercase();
                    return Err(Error::new(format!(
                        "ERR The {option} option is only supported by XREADGROUP. You called XREAD instead."
                    )));
                }
                "group" => request.names = Some((args.word()?, args.word()?)),
                "noack" => request.needs_no_ack = true,
                "claim" => {
                    let ms = u64::try_from(args.integer_or("ERR min-idle-time is not an integer or out of range")?);
                    request.claim_idle_ms = Some(ms.map_err(|_| "ERR min-idle-time must be a positive integer")?);
                }
                _ => return Err(Error::syntax()),
            }
        }
        request.check(args.len(), is_of_group).map(|()| request)
    }

    fn check(&self, words: usize, is_of_group: bool) -> Result<()> {
        Err(Error::new(match (words % 2, is_of_group) {
            (1, true) => {
                "ERR Unbalanced 'xreadgroup' list of streams: for each stream key an ID or '>' must be specified."
            }
            (1, false) => {
                "ERR Unbalanced 'xread' list of streams: for each stream key an ID, '+', or '$' must be specified."
            }
            (_, true) if self.names.is_none() => "ERR Missing GROUP option for XREADGROUP",
            _ if self.total_count.is_some() && self.total_count < self.count => {
                "ERR MAXCOUNT must be greater than or equal to COUNT"
            }
            _ if words / 2 > READ_STREAMS_MAX => {
                return Err(Error::new(format!("ERR a read names at most {READ_STREAMS_MAX} streams")));
            }
            _ => return Ok(()),
        }))
    }

    async fn source(&self, call: &Call<'_>, key: &[u8], id: &[u8]) -> Result<Source> {
        let Some((group, consumer)) = self.names else {
            let stream = call.stream(key)?;
            let after = match id {
                b">" => Err(
                    "ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option.",
                )?,
                b"$" | b"+" => stream.end().await?,
                _ => args::id(id)?,
            };
            return Ok(if id == b"+" {
                Source::Last(stream, after.next())
            } else {
                Source::Stream(stream, after.next())
            });
        };
        let group = call.group(key, group, Some(consumer))?;
        match id {
            b">" => Ok(Source::New(group)),
            [sign @ (b'$' | b'+')] => Err(Error::new(format!(
                "ERR The {0} ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer by \
                 specifying a proper ID, or use the > ID to get new messages. The {0} ID would just return an empty result set.",
                char::from(*sign)
            ))),
            _ => Ok(Source::Pending(group, args::id(id)?.next())),
        }
    }

    fn worded(&self, error: Error, key: &[u8]) -> Error {
        error.or_no_group(key, self.names.unwrap_or_default().0, " in XREADGROUP with GROUP option")
    }

    /// Writes the entries of a source without the head of their array, and returns their number.
    async fn take(&self, source: &Source, limits: Limits, reply: &mut Reply) -> Result<usize> {
        let found = match source {
            Source::Stream(_, None) | Source::Pending(_, None) => Entries::default(),
            Source::Stream(stream, Some(first)) => stream.read(*first, limits).await?,
            Source::Last(stream, Some(first)) if self.has_waited => {
                stream.read(*first, Limits { count: 1, ..limits }).await?
            }
            Source::Last(stream, _) => {
                stream.range(Span { is_reversed: true, ..Span::from(RecordId::MIN, 1) }).await?.unwrap_or_default()
            }
            Source::Pending(group, Some(first)) => {
                return self.take_again(group, Selection::Own { first: *first }, limits, reply).await;
            }
            Source::New(group) if self.claim_idle_ms.is_some() => {
                return self.take_with_claims(group, limits, reply).await;
            }
            Source::New(group) => group.take(limits, !self.needs_no_ack).await?,
        };
        found.entries.iter().fold(&mut *reply, Reply::entry).permits.extend(found.permit);
        Ok(found.entries.len())
    }

    async fn take_with_claims(&self, group: &Group, limits: Limits, reply: &mut Reply) -> Result<usize> {
        let claimed = self.take_again(group, Selection::Idlest {}, limits, reply).await?;
        let limits = Limits { count: limits.count - claimed, bytes: limits.bytes.saturating_sub(reply.bytes.len()) };
        if limits.count == 0 || limits.bytes == 0 {
            return Ok(claimed);
        }
        reply.permits.clear();
        let found = match group.take(limits, !self.needs_no_ack).await {
            Err(_) if claimed > 0 => Entries::default(),
            found => found?,
        };
        found
            .entries
            .iter()
            .for_each(|entry| _ = reply.array(4).id(entry.id).fields(&entry.record).integer(0).integer(0));
        reply.permits.extend(found.permit);
        Ok(claimed + found.entries.len())
    }

    async fn take_again(
        &self,
        group: &Group,
        selection: Selection,
        limits: Limits,
        reply: &mut Reply,
    ) -> Result<usize> {
        let is_claim = selection == Selection::Idlest {};
        let idle_ms_min = self.claim_idle_ms.filter(|_| is_claim).unwrap_or(0);
        let transfer = Transfer {
            to: None,
            selection,
            max: limits.count,
            idle_ms_min,
            idle_ms: 0,
            count: Count::Raise,
            deliveries: None,
        };
        let (messages, _) = group.claim(transfer, false, false).await?;
        let (found, mut count) = (group.fetch(&messages).await?, 0);
        for (message, entry) in with_entries(&messages, &found) {
            match (entry, is_claim) {
                // Claimed entries belong to the client already, so it has to get them all.
                (_, false) if count > 0 && self.total_bytes.is_some() && reply.bytes.len() >= limits.bytes => break,
                (Some(entry), false) => reply.entry(entry),
                (None, false) => reply.array(2).id(message.id).null_array(),
                (Some(entry), true) => {
                    // Redis dates the last delivery of a released entry to 1970.
                    let idle_ms = message.idle_ms.min(group.stream.now().as_ms().unsigned_abs());
                    reply.array(4).id(entry.id).fields(&entry.record).integer(idle_ms).integer(message.deliveries)
                }
                (None, true) => continue,
            };
            count += 1;
        }
        reply.permits.extend(found.permit);
        Ok(count)
    }

    /// Finds the sources that need not be read.
    async fn survey<'s>(&self, sources: &'s [(&[u8], Source)]) -> Survey<'s> {
        if sources.len() < SURVEYED_MIN || self.claim_idle_ms.is_some() {
            return Survey::default();
        }
        let wanted = sources.iter().map(|(_, source)| match source {
            Source::Stream(stream, Some(first)) => Some(Wanted::Entries(stream, *first)),
            Source::New(group) => Some(Wanted::Messages(group)),
            _ => None,
        });
        Box::pin(Survey::of(wanted.collect())).await
    }

    /// Fails for a refusal or a missing group before any entry is taken. Otherwise a busy stream would hide it.
    async fn check_sources(&self, sources: &[(&[u8], Source)], survey: &Survey<'_>) -> Result<()> {
        let mut keys = Vec::new();
        let mut checks = Vec::new();
        for (key, source) in not_idle(sources, survey) {
            match source {
                Source::Stream(stream, _) | Source::Last(stream, _) => stream.check_readable()?,
                Source::New(group) | Source::Pending(group, _) => {
                    keys.push(key);
                    checks.push(group.create_consumer());
                }
            }
        }
        for (found, key) in join_all(checks).await.into_iter().zip(keys) {
            found.map_err(|error| self.worded(error.into(), key))?;
        }
        Ok(())
    }

    /// Writes the answer, unless no stream has anything. Returns whether it did.
    async fn answer(&self, sources: &[(&[u8], Source)], survey: &Survey<'_>, reply: &mut Reply) -> Result<bool> {
        let (mut parts, share) = (Vec::new(), READ_BYTES / sources.len());
        let (mut count_left, mut bytes_left) =
            (self.total_count.unwrap_or(usize::MAX), self.total_bytes.unwrap_or(usize::MAX).min(4 * READ_BYTES));
        let mut overdrafts = Vec::new();
        for (key, source) in not_idle(sources, survey) {
            let limits =
                Limits { count: self.count.unwrap_or(usize::MAX).min(count_left), bytes: share.min(bytes_left) };
            let mut part = reply.new_part();
            let count = match self.take(source, limits, &mut part).await {
                // The client has to learn of the entries that it has taken, and meets the error again.
                Err(_) if !parts.is_empty() => break,
                count => count.map_err(|error| self.worded(error, key))?,
            };
            (count_left, bytes_left) = (count_left.saturating_sub(count), bytes_left.saturating_sub(part.bytes.len()));
            // Whoever holds memory must not wait for more. The connection takes it again for the whole answer.
            if sources.len() > 1 && count > 0 {
                let memory = source.stream().reader_memory();
                if memory.is_overdrawn() {
                    // The next read gets the other streams.
                    bytes_left = 0;
                } else {
                    part.permits.clear();
                    overdrafts.extend(memory.overdraw(part.bytes.len()));
                }
            }
            parts.extend((count > 0 || matches!(source, Source::Pending(..))).then_some((key, count, part)));
            if count_left == 0 || bytes_left == 0 {
                break;
            }
        }
        if parts.is_empty() {
            return Ok(false);
        }
        let _ = if reply.is_resp3 { reply.map(parts.len()) } else { reply.array(parts.len()) };
        for (key, count, mut part) in parts {
            (if reply.is_resp3 { &mut *reply } else { reply.array(2) })
                .bulk(key)
                .array(count)
                .bytes
                .append(&mut part.bytes);
            reply.permits.append(&mut part.permits);
        }
        Ok(true)
    }

    /// Resolves when a source may have an entry.
    async fn wait(&self, sources: &[(&[u8], Source)], survey: &Survey<'_>) {
        fn wait_at(source: &Source) -> BoxFuture<'_, highwater_service::Result<()>> {
            match source {
                Source::Stream(stream, Some(first)) | Source::Last(stream, Some(first)) => stream.wait(*first),
                Source::New(group) => group.wait(),
                _ => Box::pin(std::future::pending()),
            }
        }
        let (min, max) = CLAIM_INTERVAL_MS;
        let interval = self.claim_idle_ms.map_or(Duration::MAX, |ms| Duration::from_millis((ms / 4).clamp(min, max)));
        let mut waits: Vec<_> = survey.waits().collect();
        for (_, source) in not_idle(sources, survey) {
            waits.push(wait_at(source));
        }
        if timeout(interval, select_all(waits)).await.is_ok_and(|(ended, ..)| ended.is_err()) {
            sleep(FAILURE_PAUSE).await;
        }
    }
}

fn not_idle<'s, T>(sources: &'s [T], survey: &Survey<'_>) -> Vec<&'s T> {
    let numbered = sources.iter().enumerate();
    numbered.filter(|(index, _)| !survey.is_idle(*index)).map(|(_, source)| source).collect()
}

pub(super) async fn read(mut call: Call<'_>) -> Result<()> {
    let request = Request::read(&mut call.args, call.name == "xreadgroup")?;
    let (words, mut sources): (Vec<&[u8]>, _) = (call.args.clone().collect(), Vec::new());
    let (keys, ids) = words.split_at(words.len() / 2);
    for (key, id) in keys.iter().zip(ids) {
        sources.push((*key, request.source(&call, key, id).await?));
    }
    answer_in_time(call, request, &sources).await
}

/// Answers as soon as a source has entries, the time of `BLOCK` is up, or another client ends the wait.
async fn answer_in_time(mut call: Call<'_>, mut request: Request<'_>, sources: &[(&[u8], Source)]) -> Result<()> {
    let block = if call.peer.is_in_exec() { Duration::ZERO } else { request.block.unwrap_or_default() };
    let start = call.client.clock().instant();
    let mut survey = request.survey(sources).await;
    if sources.len() > 1 {
        request.check_sources(sources, &survey).await?;
    }
    // It outlives each wait, because the client is also blocked while a read finds that another one was faster.
    let mut unblocked = None;
    while !request.answer(sources, &survey, call.reply()).await? {
        let left = block.saturating_sub(call.client.clock().instant() - start);
        if left.is_zero() {
            return answer_at_timeout(call, &request, sources, &survey).await;
        }
        let unblocked = unblocked.get_or_insert_with(|| call.peer.enrolment.presence.block());
        call.peer.is_blocked.store(true, Ordering::Relaxed);
        let mut is_late = false;
        let how = tokio::select! {
            biased;
            how = unblocked => Some(how.unwrap_or(Unblock::AsTimeout)),
            waited = timeout(left, request.wait(sources, &survey)) => {
                is_late = waited.is_err();
                None
            }
        };
        call.peer.is_blocked.store(false, Ordering::Relaxed);
        match how {
            None if is_late => return answer_at_timeout(call, &request, sources, &survey).await,
            None => request.has_waited = true,
            Some(Unblock::AsTimeout) => {
                call.reply().null_array();
                break;
            }
            Some(Unblock::WithError) => return Err("UNBLOCKED client unblocked via CLIENT UNBLOCK".into()),
        }
        survey = request.survey(sources).await;
    }
    Ok(())
}

/// Says that the streams have nothing. A survey does not prove that, so the streams are read if it has spared any.
async fn answer_at_timeout(
    mut call: Call<'_>,
    request: &Request<'_>,
    sources: &[(&[u8], Source)],
    survey: &Survey<'_>,
) -> Result<()> {
    let has_entries = survey.has_idle() && request.answer(sources, &Survey::default(), call.reply()).await?;
    if !has_entries {
        call.reply().null_array();
    }
    Ok(())
}
