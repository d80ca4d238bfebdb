//! Reads one partition: its stream, its credit and its reconnects.
//!
//! It has no task and no queue: data that the server sends ahead stays in the connection, bounded by the credit, until
//! the reader is polled. Polling grants new credit.
//!
//! Invariant: `position` is the offset after everything that was returned, so a new stream continues exactly there.

use std::sync::Arc;

use highwater_proto::v1;
use highwater_proto::v1::read_service_client::ReadServiceClient;
use highwater_proto::v1::read_stream_request::Kind;
use highwater_types::{ErrorCode, Offset, limits};

use super::batch::{CheckedBatches, ReadBatch, batch_bytes};
use super::config::ReaderBuilder;
use super::error::ReadError;
use super::start::resolve;
use crate::clock;
use crate::connection::StreamSlot;
use crate::credit::Credit;
use crate::error::{Failure, ServerError};
use crate::leader_locator::LeaderLocator;
use crate::position::Position;
use crate::stream::OpenStream;
use crate::topic_partition::TopicPartitionName;
use crate::unknown_topic::explain_failure;
use crate::wire::millis_u32;

/// Tells what a reader does if the offset to read from does not exist.
///
/// If the topic is deleted and created again while it is read, [`Error`](Self::Error) ends the reader with the code
/// `UNKNOWN_TOPIC`, and the others continue in the new topic.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum OutOfRange {
    /// Return [`ReadError::OutOfRange`] with the valid range. The default, because only the program can decide to skip
    /// records.
    #[default]
    Error,
    /// Continue at the first record that is still stored.
    Earliest,
    /// Continue with new records only.
    Latest,
}

/// The result of [`PartitionReader::next`].
#[derive(Debug)]
pub(super) enum Fetched {
    Batches {
        batches: Vec<ReadBatch>,
        high_watermark: Option<Offset>,
    },
    /// Everything up to the limit was returned.
    End,
}

/// A stream on which the server sends while it has credit.
type ReadStream = OpenStream<v1::ReadStreamRequest, v1::ReadResponse>;

/// See the module's documentation.
#[derive(Debug)]
pub(super) struct PartitionReader {
    pub(super) settings: Arc<ReaderBuilder>,
    pub(super) name: TopicPartitionName,
    /// The topic to which the position belongs; empty until a server has told it.
    pub(super) topic_id: String,
    pub(super) position: Offset,
    pub(super) until: Option<Offset>,
    pub(super) credit: Credit,
    pub(super) slot: StreamSlot,
    pub(super) locator: LeaderLocator,
    pub(super) stream: Option<ReadStream>,
}

impl PartitionReader {
    /// Returns the next batches, and waits for them as long as necessary.
    pub(super) async fn next(&mut self) -> Result<Fetched, ReadError> {
        while self.until.is_none_or(|until| self.position < until) {
            match self.receive().await {
                Ok(None) => {
                    self.locator.return_to_leader();
                }
                Ok(Some(response)) => {
                    self.locator.on_success();
                    if self.topic_id.is_empty() {
                        self.topic_id.clone_from(&response.topic_id);
                    }
                    let high_watermark = Offset::from_wire(response.high_watermark);
                    let verify = self.settings.verify_checksums;
                    let checked = CheckedBatches::new(&self.name, self.position, self.until, response, verify);
                    if let Some(error) = checked.error {
                        // The batches before it in this response are fetched again if the program continues.
                        self.stream = None;
                        return Err(error);
                    }
                    self.position = checked.next;
                    if !checked.batches.is_empty() {
                        return Ok(Fetched::Batches { batches: checked.batches, high_watermark });
                    }
                }
                Err((server, failure)) => self.recover(&server, failure).await?,
            }
        }
        self.stream = None;
        Ok(Fetched::End)
    }

    /// Waits for a response, on the open stream or a new one.
    ///
    /// A failure is returned with the server that caused it, and closes the stream. `None` also closes the stream: the
    /// leader can be reached directly now.
    async fn receive(&mut self) -> Result<Option<v1::ReadResponse>, (Arc<str>, Failure)> {
        let mut stream = match self.stream.take() {
            Some(stream) => stream,
            None => self.open().await?,
        };
        let message = tokio::select! {
            biased;
            message = stream.responses.message() => message,
            // Data that was sent ahead on this stream is sent again on the next one.
            () = self.locator.leader_reachable() => return Ok(None),
        };
        match stream.received(message) {
            Ok(response) => {
                self.credit.take(batch_bytes(&response));
                // If the channel is full, the server has not read the previous credit yet, and this credit goes with
                // the next response.
                if stream.requests.capacity() > 0
                    && let Some(bytes) = self.credit.take_due()
                {
                    let _sent = stream.requests.try_send(request(Kind::Credit(v1::Credit { bytes })));
                }
                self.stream = Some(stream);
                Ok(Some(response))
            }
            Err(failure) => Err((stream.route.server, failure)),
        }
    }

    async fn open(&mut self) -> Result<ReadStream, (Arc<str>, Failure)> {
        let open = v1::ReadOpen {
            topic: self.name.topic.as_str().to_owned(),
            partition: self.name.partition.get(),
            from: Some(Position::Offset(self.position).to_wire()),
            form: v1::Form::Batches.into(),
            credit_bytes: self.credit.begin(0),
            bytes_max: u32::try_from(self.settings.response_bytes_max.min(self.credit.window())).unwrap_or(u32::MAX),
            bytes_min: u32::try_from(self.settings.bytes_min).unwrap_or(u32::MAX),
            wait_ms_max: millis_u32(self.settings.wait),
            until_offset: self.until.map(Offset::to_wire),
            may_follow: self.settings.may_follow,
            topic_id: self.topic_id.clone(),
        };
        let deadline = clock::now() + self.settings.client.shared.request_timeout;
        let call = async move |channel, requests| {
            let mut service = ReadServiceClient::new(channel).max_decoding_message_size(limits::MESSAGE_BYTES_MAX);
            service.read_stream(requests).await
        };
        self.locator.open_stream(&self.slot, deadline, Some(request(Kind::Open(open))), call).await
    }

    /// Waits before the next attempt, or returns why there is none.
    async fn recover(&mut self, server: &Arc<str>, failure: Failure) -> Result<(), ReadError> {
        if let Failure::Server(error) = &failure
            && error.code == ErrorCode::OffsetOutOfRange
        {
            return self.reposition(error).await;
        }
        if !self.topic_id.is_empty() && matches!(&failure, Failure::Server(it) if it.code == ErrorCode::UnknownTopic) {
            return self.leave_deleted_topic(failure).await;
        }
        let failure = explain_failure(&self.settings.client, self.name.topic.as_str(), failure).await;
        if !failure.is_retryable() {
            return Err(ReadError::from_failure(&self.name, failure));
        }
        let TopicPartitionName { topic, partition } = self.name.clone();
        if let Some(after) = self.locator.elapsed_timeout(self.settings.retry_timeout) {
            return Err(ReadError::Unavailable { topic, partition, after, last: failure.to_string() });
        }
        tracing::warn!(%topic, %partition, position = %self.position, %failure, "reading was interrupted");
        tokio::time::sleep(self.locator.on_failure(server, &failure)).await;
        Ok(())
    }

    /// Applies the [`OutOfRange`] setting to a new topic of the same name, in which the position would skip records.
    async fn leave_deleted_topic(&mut self, failure: Failure) -> Result<(), ReadError> {
        let start = match self.settings.out_of_range {
            OutOfRange::Error => return Err(ReadError::from_failure(&self.name, failure)),
            OutOfRange::Earliest => Position::Start,
            OutOfRange::Latest => Position::End,
        };
        let TopicPartitionName { topic, partition } = &self.name;
        let failure = explain_failure(&self.settings.client, topic.as_str(), failure).await;
        if !failure.is_retryable() {
            return Err(ReadError::from_failure(&self.name, failure));
        }
        for offset in resolve(&self.settings.client, topic, &[(*partition, start)]).await? {
            tracing::warn!(%topic, %partition, to = %offset, "the topic was deleted; reading continues in the new one");
            self.position = offset;
        }
        self.topic_id.clear();
        Ok(())
    }

    /// Applies the [`OutOfRange`] setting after the server refused the position.
    async fn reposition(&mut self, error: &ServerError) -> Result<(), ReadError> {
        let target = match (self.settings.out_of_range, error.valid_range) {
            (OutOfRange::Earliest, Some(valid)) => Some(valid.start),
            // The end of the valid range may lie inside a transaction.
            (OutOfRange::Latest, Some(_)) => {
                resolve(&self.settings.client, &self.name.topic, &[(self.name.partition, Position::End)]).await?.pop()
            }
            (OutOfRange::Error, _) | (_, None) => None,
        };
        let TopicPartitionName { topic, partition } = self.name.clone();
        // The same position would be refused again.
        if let Some(offset) = target.filter(|offset| *offset != self.position) {
            tracing::warn!(%topic, %partition, from = %self.position, to = %offset,
                "the position is out of range; records are skipped");
            self.position = offset;
            return Ok(());
        }
        Err(ReadError::OutOfRange { topic, partition, offset: self.position, valid: error.valid_range })
    }
}

fn request(kind: Kind) -> v1::ReadStreamRequest {
    v1::ReadStreamRequest { kind: Some(kind) }
}
