//! Carries out the writes that follow each other in a pipeline or a transaction as one wave, so that they share a sync.
//!
//! Invariants:
//! - Writes of one kind to one stream keep their order. Others change places only where no answer depends on it.
//! - The additions of a wave are stored before its acks, deletions and publications begin. If one of them may succeed later, those
//!   are not carried out. So a worker that acks a job and adds its result loses neither.

use std::collections::VecDeque;

use futures_util::future::join_all;
use highwater_service::Client;
use highwater_service::broadcast::{Kind, Publication};
use highwater_service::streams::{IdChoice, OF_PARTITION, References, Removal, Trim};
use highwater_types::{ErrorCode, RecordId};

use super::additions::{self, Addition};
use super::entries::Options;
use super::{Run, spec_of, stream};
use crate::args::Args;
use crate::codec::Command;
use crate::error::{Error, Result};
use crate::names;
use crate::peer::Peer;

/// A wave ends at so many bytes of commands, or streams and groups.
const WAVE_BYTES: usize = 1 << 20;
const LANES_MAX: usize = 64;

/// Where a write goes. Those with the same target are made by one call.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Target<'a> {
    Add { key: &'a [u8], trim: Option<Trim>, creates: bool },
    Ack { key: &'a [u8], group: &'a [u8] },
    Delete { key: &'a [u8] },
    Publish,
}

enum Content<'a> {
    Entry(Addition<'a>),
    Ids(Vec<RecordId>),
    Publication(Publication),
}

pub(crate) struct Write<'a>(Target<'a>, Content<'a>);

#[derive(Clone)]
enum Answer {
    Id(RecordId),
    Null,
    Count(u64),
}

pub(super) fn add(mut args: Args<'_>) -> Result<Write<'_>> {
    let key = args.word()?;
    let Options { trim, creates, idempotence } = Options::read(&mut args, true)?;
    let addition = Addition::read(args, idempotence)?;
    Ok(Write(Target::Add { key, trim, creates }, Content::Entry(addition)))
}

pub(super) fn ack(mut args: Args<'_>) -> Result<Write<'_>> {
    Ok(Write(Target::Ack { key: args.word()?, group: args.word()? }, Content::Ids(args.ids()?)))
}

pub(super) fn delete(mut args: Args<'_>) -> Result<Write<'_>> {
    Ok(Write(Target::Delete { key: args.word()? }, Content::Ids(args.ids()?)))
}

pub(super) fn publish(args: Args<'_>) -> Result<Write<'_>> {
    publication(Kind::Channel, args)
}

pub(super) fn publish_separately(args: Args<'_>) -> Result<Write<'_>> {
    publication(Kind::Separate, args)
}

fn publication(kind: Kind, mut args: Args<'_>) -> Result<Write<'_>> {
    let (channel, body) = (args.word()?, args.word()?);
    Ok(Write(
        Target::Publish,
        Content::Publication(Publication { kind, channel: args.shared(channel), body: args.shared(body) }),
    ))
}

/// The writes of a wave that have one target.
struct Lane<'a> {
    target: Target<'a>,
    /// The place of each in the wave, and the number of its ids.
    places: Vec<(usize, usize)>,
    entries: Vec<Addition<'a>>,
    ids: Vec<RecordId>,
    publications: Vec<Publication>,
}

impl Lane<'_> {
    /// Returns whether a write would get another answer if it were carried out beside this lane, instead of after it.
    fn must_precede(&self, Write(target, content): &Write<'_>) -> bool {
        match (self.target, *target) {
            (Target::Add { key, .. }, Target::Add { key: other, .. }) if key == other => self.target != *target,
            (Target::Add { key, .. }, Target::Add { key: other, .. }) => {
                is_partition_of(key, other) || is_partition_of(other, key)
            }
            (Target::Delete { key }, Target::Add { key: other, trim, .. }) => {
                key == other
                    && (trim.is_some()
                        || matches!(content, Content::Entry(entry) if entry.id != (IdChoice::Nothing {})))
            }
            // The trim follows the last addition, and would count the entries that are deleted between them.
            (Target::Add { key, trim, .. }, Target::Delete { key: other }) => key == other && trim.is_some(),
            _ => false,
        }
    }

    async fn carry_out(self, client: &Client, database: i64) -> Answered {
        let Self { target, places, entries, ids, publications } = self;
        let all = |answer: Answer| vec![Ok(answer); places.len()];
        let counted = |results: Vec<bool>| {
            let mut results = results.into_iter();
            let count =
                |(_, ids): &(usize, usize)| results.by_ref().take(*ids).filter(|is_done| *is_done).count() as u64;
            places.iter().map(count).map(Answer::Count).map(Ok).collect()
        };
        let answers = async {
            Ok(match target {
                Target::Add { key, trim, creates } => {
                    match additions::store(&stream(client, database, key)?, entries, trim, creates).await? {
                        Some(ids) => ids.into_iter().map(|id| id.map(Answer::Id)).collect(),
                        None => all(Answer::Null),
                    }
                }
                Target::Ack { key, group } => {
                    let group = stream(client, database, key)?.group(&names::checked("group", group)?, None)?;
                    match group.ack(ids).await.map_err(Error::from) {
                        Err(error) if error.is_missing() => all(Answer::Count(0)),
                        results => counted(results?),
                    }
                }
                Target::Delete { key } => {
                    let removals = stream(client, database, key)?.delete_entries(ids, References::Keep).await?;
                    counted(removals.into_iter().map(|removal| removal == Removal::Deleted).collect())
                }
                Target::Publish => client
                    .broadcast()
                    .publish(publications)
                    .await
                    .into_iter()
                    .map(|it| Ok(Answer::Count(it?)))
                    .collect(),
            })
        };
        let answers = answers.await.unwrap_or_else(|error: Error| vec![Err(error); places.len()]);
        Answered { places, answers }
    }

    fn skip(self) -> Answered {
        let error = "TRYAGAIN the command was not carried out, because an XADD that was sent with it has failed";
        Answered { answers: vec![Err(error.into()); self.places.len()], places: self.places }
    }
}

/// The answers to the writes of a lane.
struct Answered {
    places: Vec<(usize, usize)>,
    answers: Vec<Result<Answer>>,
}

impl Answered {
    /// Moves them to their places among those of the wave. Returns whether a write has failed that may succeed later.
    fn move_to(self, of_wave: &mut [Result<Answer>]) -> bool {
        let mut has_failed = false;
        for ((place, _), answer) in self.places.into_iter().zip(self.answers) {
            has_failed |= answer.as_ref().is_err_and(|error| error.code.is_some_and(ErrorCode::is_retryable));
            if let Some(slot) = of_wave.get_mut(place) {
                *slot = answer;
            }
        }
        has_failed
    }
}

/// Carries out lanes at the same time, and returns the same as [`Answered::move_to`].
async fn carry_out_all(
    mut lanes: Vec<Lane<'_>>,
    client: &Client,
    database: i64,
    of_wave: &mut [Result<Answer>],
) -> bool {
    // Most waves have a single write, for which `join_all` would allocate three times.
    if lanes.len() == 1
        && let Some(only) = lanes.pop()
    {
        return only.carry_out(client, database).await.move_to(of_wave);
    }
    let running: Vec<_> = lanes.into_iter().map(|lane| lane.carry_out(client, database)).collect();
    let mut has_failed = false;
    for answered in join_all(running).await {
        has_failed |= answered.move_to(of_wave);
    }
    has_failed
}

/// Returns whether a key stands for a partition of the topic that another key names.
fn is_partition_of(key: &[u8], topic: &[u8]) -> bool {
    let number = key.strip_prefix(OF_PARTITION.as_bytes()).and_then(|rest| rest.strip_prefix(topic));
    number.is_some_and(|number| number.starts_with(b":"))
}

/// Sorts the writes with which the commands begin into lanes. Also returns an answer for each, which is final if it is an error.
fn plan(commands: &VecDeque<Command>) -> (Vec<Lane<'_>>, Vec<Result<Answer>>) {
    let (mut lanes, mut answers, mut bytes) = (Vec::<Lane<'_>>::new(), Vec::with_capacity(commands.len()), 0);
    for command in commands {
        let Ok(Run::Write(parse)) = spec_of(command).map(|spec| spec.run) else { break };
        if bytes >= WAVE_BYTES || lanes.len() == LANES_MAX {
            break;
        }
        bytes += command.frame.len();
        let write = parse(Args::of(command));
        if write.as_ref().is_ok_and(|write| lanes.iter().any(|lane| lane.must_precede(write))) {
            break;
        }
        let place = answers.len();
        answers.push(write.map(|Write(target, content)| {
            if !lanes.iter().any(|lane| lane.target == target) {
                lanes.push(Lane {
                    target,
                    places: Vec::new(),
                    entries: Vec::new(),
                    ids: Vec::new(),
                    publications: Vec::new(),
                });
            }
            if let Some(lane) = lanes.iter_mut().find(|lane| lane.target == target) {
                lane.places.push((place, if let Content::Ids(ids) = &content { ids.len() } else { 0 }));
                match content {
                    Content::Entry(entry) => lane.entries.push(entry),
                    Content::Ids(ids) => lane.ids.extend(ids),
                    Content::Publication(publication) => lane.publications.push(publication),
                }
            }
            Answer::Null
        }));
    }
    (lanes, answers)
}

/// Carries out the writes with which the commands begin, and removes them.
pub(crate) async fn carry_out(peer: &mut Peer, client: &Client, commands: &mut VecDeque<Command>) {
    let (mut lanes, mut answers) = plan(commands);
    client.charge_requests(answers.len().saturating_sub(1)).await;
    let is_addition = |lane: &mut Lane<'_>| matches!(lane.target, Target::Add { .. });
    // This allocates only for a wave with both kinds.
    let later: Vec<_> = match lanes.iter_mut().any(is_addition) {
        true => lanes.extract_if(.., |lane| !is_addition(lane)).collect(),
        false => Vec::new(),
    };
    let has_failed = carry_out_all(lanes, client, peer.database, &mut answers).await;
    if has_failed {
        for lane in later {
            lane.skip().move_to(&mut answers);
        }
    } else {
        carry_out_all(later, client, peer.database, &mut answers).await;
    }
    commands.drain(..answers.len());
    for answer in answers {
        match answer {
            Ok(Answer::Id(id)) => peer.reply.id(id),
            Ok(Answer::Null) => peer.reply.null(),
            Ok(Answer::Count(count)) => peer.reply.integer(count),
            Err(error) => peer.reply.error(&error),
        };
    }
}
