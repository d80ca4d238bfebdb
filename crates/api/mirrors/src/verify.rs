//! Compares the records of a copy with those of its source, a part at a time.

mod states;

use std::cmp::Ordering;
use std::time::Duration;

use bytes::Bytes;
use highwater_api_core::{ApiError, Result};
use highwater_broker::partition::{ReadFrom, View};
use highwater_proto::{methods, v1};
use highwater_runtime::blocking;
use highwater_types::batch::{Record, records};
use highwater_types::{Offset, OffsetRange, TopicName};

use crate::commands::refusal;
use crate::{Bound, FetchLimits, Fetched, MirrorService, SourceError, SourceResult, Trouble, translate};

const PART_BYTES: usize = 4 << 20;
/// The longest pause for the limit on the rate, which must end before the request times out.
const PAUSE_MAX: Duration = Duration::from_secs(5);

impl MirrorService {
    pub async fn read_mirror_comparison(
        &self,
        request: v1::ReadMirrorComparisonRequest,
    ) -> Result<v1::MirrorComparison> {
        let mirror = self.mirror(&request.name)?;
        if !request.positions_in.is_empty() {
            return Box::pin(self.compare_positions(&mirror, &request.positions_in)).await;
        }
        let id = self.partition_id(&request.topic, request.partition)?;
        let local = || Box::pin(self.compare_here(&request));
        self.at_leader(id, self.may_ask_others(), methods::READ_MIRROR_COMPARISON, &request, local).await
    }

    async fn compare_here(&self, request: &v1::ReadMirrorComparisonRequest) -> Result<v1::MirrorComparison> {
        let mirror = self.mirror(&request.name)?;
        let topic = self.router.topic(&TopicName::new(&request.topic)?)?;
        let copy = topic.mirrored.as_deref().filter(|copy| copy.mirror == mirror.name);
        let copy =
            copy.ok_or_else(|| ApiError::invalid(format!("mirror '{}' has no topic '{}'", mirror.name, topic.name)))?;
        let handle = self.led_partition(&request.topic, request.partition)?;
        if request.queues {
            return Box::pin(self.compare_queues(&mirror, &topic, request.partition)).await;
        }
        let marks = handle.watermarks();
        let offset = |value| Offset::new(value).unwrap_or(Offset::MAX);
        let end = copy.ends.get(request.partition as usize).map_or(marks.committed, |end| end.copied);
        let until = request.until.map_or(end, |until| offset(until).min(end));
        let mut wanted = OffsetRange::new(offset(request.from).max(marks.log_start).min(until), until);
        let fetched = self.fetch_part(&mirror, &topic.name, copy.source_id, request.partition, &mut wanted).await;
        let mut result = v1::MirrorComparison { next: until.get(), until: until.get(), ..Default::default() };
        let fetched = match fetched {
            Ok(Some(fetched)) => fetched,
            Ok(None) => return Ok(result),
            Err(error) if error.kind == Trouble::Throttled => {
                return Ok(v1::MirrorComparison { next: wanted.start.get(), ..result });
            }
            // This concerns one partition, so the others can still be compared.
            Err(error) if matches!(error.kind, Trouble::Moved | Trouble::Denied) => {
                return Ok(v1::MirrorComparison { difference: format!("it cannot be compared: {error}"), ..result });
            }
            Err(error) => return Err(refusal(error)),
        };
        let from = ReadFrom {
            from: wanted.start,
            bytes_max: PART_BYTES,
            bytes_min: 0,
            wait: Duration::ZERO,
            may_follow: false,
        };
        let ours = handle.read_now(View::Committed, from).await?;
        let may_lack =
            copy.source_settings().is_compacted() || topic.settings.is_compacted() || topic.settings.frees_records();
        let _place = self.intake().place(self.holder()).await?;
        let compare = move || {
            let theirs = translate::stored(&fetched, wanted.start)?;
            let ends_early = || format!("the source has nothing from offset {} on", wanted.start);
            let reached = theirs.last().ok_or_else(ends_early)?.header.next_offset().min(ours.next_offset).min(until);
            let range = OffsetRange::new(wanted.start, reached);
            result.next = reached.get();
            let theirs = theirs.into_iter().filter_map(|batch| batch.committed).collect();
            compare(decoded(ours.batches, range), decoded(theirs, range), may_lack, &mut result).map(|()| result)
        };
        let compared = blocking(compare).await.map_err(|_| ApiError::shutting_down())?;
        Ok(compared.unwrap_or_else(|difference| v1::MirrorComparison {
            next: until.get(),
            until: until.get(),
            difference,
            ..Default::default()
        }))
    }

    /// Fetches from the first offset of a range that the source still has, and moves the range there; `None` if it has none.
    async fn fetch_part(
        &self,
        mirror: &highwater_metadata::mirror::Mirror,
        topic: &TopicName,
        id: Option<highwater_types::TopicId>,
        partition: u32,
        wanted: &mut OffsetRange,
    ) -> SourceResult<Option<Fetched>> {
        let link = self.state().mirrors.link(mirror);
        let (address, place) =
            link.layout(Some(vec![topic.to_string()])).await?.0.locate(topic.as_str(), id, partition)?;
        let missing = SourceError::lacking;
        let start =
            link.offsets(Bound::Start, &[Ok((address.clone(), place.clone()))]).await.pop().ok_or_else(missing)??;
        wanted.start = wanted.start.max(start).min(wanted.end);
        if wanted.is_empty() {
            return Ok(None);
        }
        let rate = usize::try_from(mirror.config.rate).ok().filter(|rate| *rate > 0).unwrap_or(usize::MAX);
        let from = [(place, wanted.start)];
        let limits = FetchLimits { bytes: PART_BYTES.min(rate), wait: Duration::ZERO };
        let mut answer = link.call(&address, &from[..], move |broker, from| broker.fetch(from, limits)).await?;
        let bytes: usize = answer.iter().flatten().map(|fetched| fetched.batches.len()).sum();
        tokio::time::sleep(Duration::from_millis((bytes.saturating_mul(1_000) / rate) as u64).min(PAUSE_MAX)).await;
        match answer.pop().ok_or_else(missing)? {
            Err(error) if error.kind == Trouble::OutOfRange => Ok(Some(Fetched::default())),
            fetched => fetched.map(Some),
        }
    }
}

/// Decodes one batch at a time, and returns the records in a range.
fn decoded(batches: Vec<Bytes>, range: OffsetRange) -> impl Iterator<Item = Result<Record, String>> {
    let of_batch = |batch| -> Box<dyn Iterator<Item = _>> {
        match records(batch) {
            Ok(records) => Box::new(records),
            Err(error) => Box::new(std::iter::once(Err(error))),
        }
    };
    let all =
        batches.into_iter().flat_map(of_batch).map(|it| it.map_err(|error| format!("a batch cannot be read: {error}")));
    let started = all.skip_while(move |it| it.as_ref().is_ok_and(|it| it.offset < range.start));
    started.take_while(move |it| !it.as_ref().is_ok_and(|it| it.offset >= range.end))
}

/// Counts the records, and returns the first difference.
fn compare(
    mut ours: impl Iterator<Item = Result<Record, String>>,
    mut theirs: impl Iterator<Item = Result<Record, String>>,
    may_lack: bool,
    counts: &mut v1::MirrorComparison,
) -> Result<(), String> {
    let mut here = ours.next().transpose()?;
    let mut there = theirs.next().transpose()?;
    while here.is_some() || there.is_some() {
        let [own, other] = [&here, &there].map(|record| record.as_ref().map_or(Offset::MAX, |record| record.offset));
        match own.cmp(&other) {
            Ordering::Equal if here == there => counts.equal_records += 1,
            Ordering::Equal => return Err(format!("the records at offset {own} differ")),
            _ if may_lack => counts.removed_records += 1,
            Ordering::Less => return Err(format!("the source lacks the record at offset {own}")),
            Ordering::Greater => return Err(format!("the copy lacks the record at offset {other}")),
        }
        if own <= other {
            here = ours.next().transpose()?;
        }
        if other <= own {
            there = theirs.next().transpose()?;
        }
    }
    Ok(())
}
