//! What a standby asks of its source beyond records and positions: the definitions, and the state of queues. Both sides are
//! here. The protocol of the source carries these messages as opaque bytes.

mod offers;

use bytes::Bytes;
use highwater_api_core::{ApiError, Result};
use highwater_api_queues::LocalQueue;
use highwater_metadata::MetadataImage;
use highwater_runtime::blocking;
use highwater_types::{FeatureLevel, LogIndex, Offset, PartitionId, TopicId, TopicPartition, message, wire};

pub(crate) use self::offers::Offers;
use self::offers::{PIECE_BYTES, StateId};
use crate::link::Link;
use crate::{MirrorService, SourceResult, Trouble};

const FORMAT: u8 = 1;
/// The largest state of one partition's queues that a standby reads.
const IMAGE_BYTES_MAX: usize = 2 << 30;
/// No further partition is added to an answer of this size.
const ANSWER_BYTES: usize = 4 * PIECE_BYTES;

#[derive(Default)]
struct Request {
    /// The highest level that the standby may store.
    level: FeatureLevel,
    /// Asks for the definitions unless they have this revision.
    definitions: Option<u64>,
    queues: Vec<KnownQueues>,
    /// False for a standby of an earlier release, which needs each image whole.
    takes_pieces: bool,
    /// Asks for the piece of an image that begins at this byte.
    piece: Option<(StateId, usize)>,
}

message! { Request { level = 1, definitions = 2, queues = 3, takes_pieces = 4, piece = 5 } }

pub(crate) struct KnownQueues {
    pub(crate) topic: TopicId,
    pub(crate) partition: u32,
    pub(crate) revision: Option<u64>,
}

message! { KnownQueues { topic = 1, partition = 2, revision = 3 } }

#[derive(Default)]
struct Answer {
    definitions: Option<Bytes>,
    /// For the first partitions of the request.
    queues: Vec<QueueState>,
    /// Empty if the source no longer has that image.
    piece: Bytes,
}

message! { Answer { definitions = 1, queues = 2, piece = 3 } }

#[derive(Default)]
pub(crate) struct QueueState {
    /// False if the node does not lead the partition, and tells nothing else.
    pub(crate) is_led: bool,
    pub(crate) revision: u64,
    /// `None` if the standby has this revision.
    pub(crate) image: Option<Bytes>,
    /// The image has the unfinished messages below this offset, and knows none from `end` on.
    pub(crate) log_start: Offset,
    pub(crate) end: Offset,
    /// True if a worker has a message. The image does not tell, because leases are not stored.
    pub(crate) has_leases: bool,
    /// The size of the whole image, of which an answer may have only the first piece.
    image_bytes: usize,
}

message! { QueueState { is_led = 1, revision = 2, image = 3, log_start = 4, end = 5, has_leases = 6, image_bytes = 7 } }

fn number(revision: Option<LogIndex>) -> u64 {
    revision.map_or(0, |index| index.get() + 1)
}

impl MirrorService {
    pub async fn answer_standby(&self, request: &[u8]) -> Result<Bytes> {
        let request: Request = wire::decode(FORMAT, request).map_err(|error| ApiError::invalid(error.to_string()))?;
        // An older node would not tell the state of the queues that it leads.
        self.require(FeatureLevel::NINETEEN, "the source of a standby")?;
        let image = self.router.image();
        let router = self.router.clone();
        if image.feature_level() > request.level {
            let ours = image.feature_level();
            let theirs = request.level;
            return Err(ApiError::invalid(format!(
                "the source has feature level {ours}, and the standby {theirs}; upgrade the standby"
            )));
        }
        if let Some((id, from)) = request.piece {
            let piece = self.state().mirrors.offers.piece(id, from).unwrap_or_default();
            return Ok(wire::encode(FORMAT, &Answer { piece, ..Answer::default() }));
        }
        let places = places_of(&request.queues);
        let takes_pieces = request.takes_pieces;
        let answer = move || {
            let is_new = request.definitions.is_some_and(|known| known != number(image.revision()));
            let definitions = is_new.then(|| image.for_standby().to_bytes());
            let mut answer = Answer { definitions, ..Answer::default() };
            let mut bytes = 0;
            for KnownQueues { topic, partition, revision: known } in request.queues {
                let handle = router.open_partition(TopicPartition { topic, partition: PartitionId::new(partition) });
                let state = handle.filter(|it| it.leadership().serves_writes && it.leads()).map(|handle| {
                    let log_start = handle.watermarks().log_start;
                    let queues = handle.state_for_standby();
                    let revision = number(queues.revision());
                    let image = (known != Some(revision)).then(|| queues.to_bytes());
                    let has_leases = LocalQueue::any_has_leases(&handle);
                    let end = handle.watermarks().committed;
                    let image_bytes = image.as_ref().map_or(0, Bytes::len);
                    QueueState { is_led: true, revision, image, log_start, end, has_leases, image_bytes }
                });
                bytes += state.as_ref().map_or(0, |state| state.image_bytes);
                answer.queues.push(state.unwrap_or_default());
                if bytes >= ANSWER_BYTES {
                    break;
                }
            }
            answer
        };
        let mut answer = blocking(answer).await.map_err(|_| ApiError::shutting_down())?;
        if takes_pieces {
            for ((topic, partition), state) in places.into_iter().zip(&mut answer.queues) {
                let id = StateId { topic, partition, revision: state.revision };
                state.image = state.image.take().map(|image| self.state().mirrors.offers.begin(id, image));
            }
        }
        blocking(move || wire::encode(FORMAT, &answer)).await.map_err(|_| ApiError::shutting_down())
    }
}

fn places_of(queues: &[KnownQueues]) -> Vec<(TopicId, u32)> {
    queues.iter().map(|known| (known.topic, known.partition)).collect()
}

async fn ask(link: &Link, address: &str, request: Request) -> SourceResult<Answer> {
    let request = wire::encode(FORMAT, &Request { level: FeatureLevel::NEWEST, ..request });
    let answer = link.call(address, &request, |broker, request| broker.ask_as_standby(request.clone())).await?;
    wire::decode(FORMAT, &answer).map_err(|error| Trouble::Invalid.with(format!("{address}: {error}")))
}

pub(crate) async fn queues(link: &Link, address: &str, queues: Vec<KnownQueues>) -> SourceResult<Vec<QueueState>> {
    let places = places_of(&queues);
    let mut states = ask(link, address, Request { queues, takes_pieces: true, ..Request::default() }).await?.queues;
    for ((topic, partition), state) in places.into_iter().zip(&mut states) {
        let bytes = state.image_bytes;
        if let Some(first) = state.image.take_if(|first| first.len() < bytes) {
            let id = StateId { topic, partition, revision: state.revision };
            state.image = Some(join_pieces(link, address, id, first.to_vec(), bytes).await?);
        }
    }
    Ok(states)
}

async fn join_pieces(link: &Link, address: &str, id: StateId, mut image: Vec<u8>, bytes: usize) -> SourceResult<Bytes> {
    if bytes > IMAGE_BYTES_MAX {
        let advice = "drop or redrive dead letters there";
        return Err(Trouble::Invalid.with(format!("{address} has a partition whose queues exceed 2 GiB; {advice}")));
    }
    while image.len() < bytes {
        let piece = ask(link, address, Request { piece: Some((id, image.len())), ..Request::default() }).await?.piece;
        if piece.is_empty() {
            return Err(Trouble::Moved.with(format!("{address} no longer has the state that it began to send")));
        }
        image.extend_from_slice(&piece);
    }
    Ok(image.into())
}

/// Returns the metadata of the source, if it is newer than what is known.
pub(crate) async fn definitions(
    link: &Link,
    address: &str,
    known: Option<&MetadataImage>,
) -> SourceResult<Option<MetadataImage>> {
    let revision = number(known.and_then(MetadataImage::revision));
    let answer = ask(link, address, Request { definitions: Some(revision), ..Request::default() }).await?;
    let Some(bytes) = answer.definitions else { return Ok(None) };
    let image = blocking(move || MetadataImage::from_bytes(&bytes)).await.map_err(|_| ApiError::shutting_down())?;
    let image = image
        .map_err(|error| Trouble::Invalid.with(format!("the definitions of the source cannot be read: {error}")))?;
    if number(image.revision()) < revision {
        return Err(Trouble::Reverted.with(format!("{address} has older definitions than the standby")));
    }
    Ok(Some(image))
}
