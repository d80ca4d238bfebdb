//! Follows a topic by server-sent events. The id of each event holds the next offset of every partition, so a client
//! resumes at any node without a gap and without a repeat.
//!
//! Bounded: each partition reads once ahead of what the connection takes.

use std::collections::{BTreeMap, VecDeque};
use std::convert::Infallible;
use std::fmt::Write as _;
use std::time::Duration;

use axum::body::Body;
use axum::http::{HeaderMap, StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use highwater_proto::v1;
use highwater_runtime::admission::BytePermit;
use highwater_service::{Answer, ApiError, ReadableTopic};
use highwater_types::{ErrorCode, TopicId};
use highwater_web::client::Client;
use highwater_web::message::Message;
use highwater_web::problem::{Problem, Result};
use highwater_web::reading::{self, at_offset, format_offsets, parse_offsets};
use http_body_util::BodyExt as _;
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::sleep;
use utoipa::IntoParams;

use super::extract::{Path, Query, header_text, topic_id};
use super::read::Unreadable;

/// The most partitions of one stream; every event names them all.
const PARTITIONS_MAX: usize = 256;
/// The size of a read, and of a piece of the stream.
const PIECE_BYTES: u32 = 64 << 10;
const READ_WAIT_MS: u32 = 20_000;
/// The silence after which a comment keeps proxies from closing the stream.
const KEEP_ALIVE: Duration = Duration::from_secs(5);
const MEDIA_TYPE: &str = "text/event-stream";
const HEADERS: [(&str, &str); 2] = [("content-type", MEDIA_TYPE), ("x-accel-buffering", "no")];
/// Tells browsers after how many milliseconds they connect again.
const RETRY: &str = "retry: 1000";
const RETRY_PAUSE: Duration = Duration::from_millis(200);

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
pub(super) struct FollowOptions {
    /// `end` (the default), `start`, an offset, or a time. `Last-Event-ID` takes precedence.
    from: Option<String>,
    /// A partition to follow; may be repeated. By default all, including those that are added.
    #[serde(default)]
    partition: Vec<u32>,
    /// Ends the stream after this many messages.
    max: Option<u64>,
    /// The `id` of the topic. The answer is then 404 if that topic has been deleted, even if a new one has its name.
    topic_id: Option<String>,
}

type Read = (u32, Result<Answer<v1::ReadResponse>, ApiError>);

struct Follower {
    client: Client,
    topic: String,
    topic_id: TopicId,
    follows_all: bool,
    /// The next offset of each partition, as far as events were written.
    offsets: BTreeMap<u32, i64>,
    /// The number of messages that may still be sent.
    left: u64,
    /// What is read and not written yet, and the permit for its memory.
    unsent: VecDeque<(u32, v1::Record)>,
    permit: Option<BytePermit>,
    readers: JoinSet<()>,
    sender: mpsc::Sender<Read>,
    reads: mpsc::Receiver<Read>,
}

/// Follows a topic with server-sent events.
#[utoipa::path(
    get, path = "/v1/topics/{topic}/events", tag = "messages",
    params(("topic" = String, Path), FollowOptions, ("Last-Event-ID" = Option<String>, Header)),
    responses((
        status = 200, body = String, content_type = "text/event-stream",
        description = "One event for each message. An event of the type `problem` ends the stream.",
    )),
)]
pub(super) async fn follow(
    client: Client,
    Path(topic): Path<String>,
    Query(options): Query<FollowOptions>,
    headers: HeaderMap,
) -> Result<Response> {
    let found = client.identify_readable_topic(&topic, &topic_id(options.topic_id)?).await?;
    let follows_all = options.partition.is_empty();
    let partitions = if follows_all { (0..found.partitions).collect() } else { options.partition };
    let resumed = header_text(&headers, "last-event-id")?.filter(|id| !id.is_empty()).map(parse_id).transpose()?;
    // A partition that the id does not name was added since.
    let from = client.position(if resumed.is_some() { "start" } else { options.from.as_deref().unwrap_or("end") })?;
    let resumed = resumed.unwrap_or_default();
    let positions =
        partitions.iter().map(|partition| (*partition, resumed.get(partition).copied().map_or(from, at_offset)));
    let (sender, reads) = mpsc::channel(1);
    let mut follower = Follower {
        client,
        topic,
        topic_id: found.id,
        follows_all,
        offsets: BTreeMap::new(),
        left: options.max.unwrap_or(u64::MAX),
        unsent: VecDeque::new(),
        permit: None,
        readers: JoinSet::new(),
        sender,
        reads,
    };
    follower.add(positions.collect()).await?;
    // An id without a message, so that a client that loses the stream before the first one misses nothing.
    let first = format!("{RETRY}\nid: {}\n\n", follower.id());
    let pieces = futures_util::stream::unfold((follower, Some(first)), |(mut follower, first)| async move {
        let piece = match first {
            Some(first) => first,
            None if follower.left == 0 => return None,
            None => follower.next_piece().await.unwrap_or_else(|problem| {
                follower.left = 0;
                event("problem", &problem)
            }),
        };
        Some((Ok::<_, Infallible>(piece), (follower, None)))
    });
    Ok((HEADERS, Body::from_stream(pieces)).into_response())
}

/// Turns a refusal that may pass into a stream that ends at once. A browser's `EventSource` connects again after the end
/// of a stream, but never after a status other than 200.
pub(crate) async fn keep_event_source(uri: &Uri, request: &HeaderMap, response: Response) -> Response {
    let text = |name| header_text(request, name).ok().flatten().unwrap_or_default();
    let may_pass = matches!(response.status(), StatusCode::SERVICE_UNAVAILABLE | StatusCode::INTERNAL_SERVER_ERROR);
    if !may_pass || !uri.path().ends_with("/events") || !text("accept").contains(MEDIA_TYPE) {
        return response;
    }
    let problem = response.into_body().collect().await.unwrap_or_default().to_bytes();
    // The id is repeated, because an event without one may make the client forget it.
    let (id, problem) = (text("last-event-id"), String::from_utf8_lossy(&problem));
    (HEADERS, format!("{RETRY}\nid: {id}\nevent: problem\ndata: {}\n\n", problem.trim_end())).into_response()
}

impl Follower {
    async fn add(&mut self, positions: Vec<(u32, v1::Position)>) -> Result<()> {
        if self.offsets.len() + positions.len() > PARTITIONS_MAX {
            return Err(Problem::invalid(format!(
                "a stream can follow at most {PARTITIONS_MAX} partitions; select them with 'partition'"
            )));
        }
        for v1::PartitionOffset { partition, offset, .. } in self.client.offsets(&self.topic, positions).await? {
            let request = reading::request(&self.topic, partition, at_offset(offset), PIECE_BYTES);
            if self.offsets.insert(partition, offset).is_none() {
                self.readers.spawn(read_on(self.client.clone(), request, self.sender.clone()));
            }
        }
        Ok(())
    }

    /// Follows partitions that were added. Fails if the topic is gone, even if another one has its name now.
    async fn update(&mut self) -> Result<()> {
        let ReadableTopic { id, partitions: count } = self.client.readable_topic(&self.topic)?;
        if id != self.topic_id {
            return Err(ApiError::new(ErrorCode::UnknownTopic, format!("topic '{}' was deleted", self.topic)).into());
        }
        if self.follows_all && self.offsets.len() < count as usize {
            let start = self.client.position("start")?;
            self.add((0..count).skip(self.offsets.len()).map(|partition| (partition, start)).collect()).await?;
        }
        Ok(())
    }

    async fn next_piece(&mut self) -> Result<String> {
        let mut piece = String::new();
        if self.unsent.is_empty() {
            self.permit = None;
            let read = tokio::select! {
                biased;
                () = self.client.context.resources.shutdown.requested() => return Err(ApiError::shutting_down().into()),
                read = self.reads.recv() => read,
                () = sleep(KEEP_ALIVE) => None,
            };
            self.update().await?;
            let Some((partition, answer)) = read else { return Ok(":\n\n".to_owned()) };
            let Answer { message, permit, .. } = answer?;
            piece
                .extend(message.unreadable.iter().map(|range| event("unreadable", &Unreadable::new(partition, range))));
            (self.unsent, self.permit) =
                (message.records.into_iter().map(|record| (partition, record)).collect(), permit);
        }
        while self.left > 0
            && piece.len() < PIECE_BYTES as usize
            && let Some((partition, record)) = self.unsent.pop_front()
        {
            self.offsets.insert(partition, record.offset + 1);
            self.left -= 1;
            let _infallible =
                write!(piece, "id: {}\ndata: {}\n\n", self.id(), Message::new(partition, &record).to_line());
        }
        Ok(piece)
    }

    fn id(&self) -> String {
        format_offsets(self.offsets.iter().map(|(partition, offset)| (*partition, *offset)))
    }
}

/// Reads a partition, through changes of its leader, until the follower is gone.
async fn read_on(client: Client, mut request: v1::ReadRequest, reads: mpsc::Sender<Read>) {
    request.wait_ms_max = READ_WAIT_MS;
    loop {
        let answer = client.read(request.clone()).await;
        // An isolated node refuses even this. The stream has to end then, so that its client goes to another node.
        let is_served = || client.readable_topic(&request.topic).is_ok();
        match &answer {
            Ok(answer) => request.from = Some(at_offset(answer.message.next_offset)),
            Err(error) if error.code.is_retryable() && error.code != ErrorCode::StorageFailed && is_served() => {
                sleep(RETRY_PAUSE).await;
                continue;
            }
            Err(_) => {}
        }
        let is_empty =
            answer.as_ref().is_ok_and(|it| it.message.records.is_empty() && it.message.unreadable.is_empty());
        if !is_empty && reads.send((request.partition, answer)).await.is_err() {
            return;
        }
    }
}

fn event(kind: &str, data: &impl Serialize) -> String {
    format!("event: {kind}\ndata: {}\n\n", serde_json::to_string(data).unwrap_or_default())
}

fn parse_id(id: &str) -> Result<BTreeMap<u32, i64>> {
    parse_offsets(id).ok_or_else(|| Problem::invalid("Last-Event-ID must be the id of an event, such as 0:17,1:4"))
}
