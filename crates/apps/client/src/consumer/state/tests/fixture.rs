//! A consumer state whose server is played by the test.

use std::task::Poll;

use bytes::Bytes;
use highwater_proto::v1::session_request::Kind;
use highwater_types::batch::{BatchBuilder, Compression, NO_HEADERS, stamp};
use highwater_types::{LeaderEpoch, Timestamp};

use super::super::*;
use crate::clock;
use crate::consumer::rebalance::AssignedPartition;
use crate::reader::{CheckedBatches, batch_bytes};
use crate::testing::{name, offset};

pub(super) const SECOND: Duration = Duration::from_secs(1);

/// A state and the server that the test plays.
pub(super) struct Test {
    pub(super) state: State,
    pub(super) now: Instant,
}

impl Test {
    pub(super) fn new(commits_automatically: bool) -> Self {
        let options = StateOptions {
            group: "g".to_owned(),
            commits_automatically,
            is_static: false,
            rebalance_timeout: 60 * SECOND,
            prefetch_bytes: 100_000,
        };
        let mut test = Self { state: State::new(options, v1::Subscription::default()), now: clock::now() };
        let open = test.state.begin(v1::SessionOpen::default());
        assert_eq!((open.member_id.as_str(), open.credit_bytes, open.held.len()), ("", 100_000, 0));
        test.join();
        test
    }

    /// Creates a consumer that commits automatically, with these partitions and offsets.
    pub(super) fn assigned(partitions: &[(u32, u64)]) -> Self {
        let mut test = Self::new(true);
        assert_eq!(test.assign(partitions).0.len(), partitions.len());
        test
    }

    /// Creates a consumer that has received this many records of each partition and returned the first one.
    pub(super) fn reading(partitions: &[u32], records: u64) -> Self {
        let mut test = Self::assigned(&partitions.iter().map(|partition| (*partition, 0)).collect::<Vec<_>>());
        partitions.iter().for_each(|partition| test.receive(*partition, 0..records));
        assert_eq!(test.record(), Some((0, 0)));
        test
    }

    pub(super) fn join(&mut self) {
        let assignor = "range".to_owned();
        self.state.on_joined(v1::SessionJoined { member_id: "m-1".to_owned(), generation: 1, assignor });
    }

    /// Breaks the stream, and begins the next one.
    pub(super) fn reopen(&mut self) -> Vec<(u32, i64)> {
        self.state.on_break();
        let open = self.state.begin(v1::SessionOpen::default());
        assert_eq!(open.member_id, "m-1");
        self.join();
        open.held.iter().map(|held| (held.partition, held.position)).collect()
    }

    pub(super) fn assign(&mut self, partitions: &[(u32, u64)]) -> (Vec<u32>, Vec<u32>) {
        let assigned =
            |(partition, at): &(u32, u64)| AssignedPartition { partition: name(*partition), offset: Some(offset(*at)) };
        let change = self.state.on_assigned(partitions.iter().map(assigned).collect());
        let number = |name: &TopicPartitionName| name.partition.get();
        let assigned = change.assigned.iter().map(|assigned| number(&assigned.partition)).collect();
        (assigned, change.lost.iter().map(number).collect())
    }

    /// Delivers a batch of records with these offsets.
    pub(super) fn receive(&mut self, partition: u32, offsets: std::ops::Range<u64>) {
        self.receive_bytes(partition, offsets.end, batch(offsets));
    }

    pub(super) fn receive_bytes(&mut self, partition: u32, next: u64, batch: Bytes) {
        let name = name(partition);
        let response =
            v1::ReadResponse { batches: vec![batch], next_offset: next.cast_signed(), ..v1::ReadResponse::default() };
        match self.state.expected(&name) {
            Some(expected) => {
                let received = CheckedBatches::new(&name, expected.position, None, response, true);
                self.state.store(&name, expected, received);
            }
            None => self.state.drop_received(&name, batch_bytes(&response)),
        }
    }

    /// Returns the next record, as partition and offset.
    pub(super) fn record(&mut self) -> Option<(u32, u64)> {
        loop {
            let Poll::Ready(next) = self.state.next_record() else { return None };
            match next.unwrap().unwrap() {
                NextRecord::Record(record) => return Some((record.partition.get(), record.offset.get())),
                NextRecord::Encoded(encoded) => {
                    let records = encoded.batch.records();
                    assert!(self.state.start_batch(encoded, records).is_none());
                }
            }
        }
    }

    /// Returns the error that comes instead of a record.
    pub(super) fn error(&mut self) -> ConsumeError {
        let Poll::Ready(Some(Err(error))) = self.state.next_record() else { panic!("an error comes next") };
        error
    }

    pub(super) fn records(&mut self) -> Vec<(u32, u64)> {
        std::iter::from_fn(|| self.record()).collect()
    }

    /// Returns everything that is to be sent now, in short form.
    pub(super) fn sent(&mut self) -> Vec<String> {
        std::iter::from_fn(|| self.state.next_request(self.now)).map(|kind| short(&kind)).collect()
    }

    /// Commits all done records, and returns everything that is to be sent now.
    pub(super) fn commit_done(&mut self) -> Vec<String> {
        self.state.commit_done(|_| true);
        self.sent()
    }

    pub(super) fn revoke(&mut self, partitions: &[u32]) {
        self.state.on_revoke(partitions.iter().map(|partition| name(*partition)).collect(), self.now);
    }

    /// Returns the partitions whose revocation the listener is notified of now, if any.
    pub(super) fn revoked(&mut self) -> Option<Vec<u32>> {
        let revoked = self.state.ready_revocation(self.now)?;
        self.state.on_revocation_reported(self.now);
        Some(revoked.iter().map(|name| name.partition.get()).collect())
    }

    pub(super) fn committed(&mut self, request: u64) {
        self.state.on_committed(request, Vec::new(), None);
    }
}

pub(super) fn batch(offsets: std::ops::Range<u64>) -> Bytes {
    let mut builder = BatchBuilder::new(Compression::None);
    for number in offsets.clone() {
        let value = number.to_string();
        builder.append(Timestamp::from_ms(1), None, Some(value.as_bytes()), NO_HEADERS).unwrap();
    }
    let mut bytes = builder.finish().unwrap().to_vec();
    let first = stamp(offset(offsets.start), LeaderEpoch::new(3), bytes[..16].try_into().unwrap());
    bytes[..16].copy_from_slice(&first);
    bytes.into()
}

pub(super) fn short(kind: &Kind) -> String {
    let names =
        |names: &[v1::PartitionName]| format!("{:?}", names.iter().map(|name| name.partition).collect::<Vec<_>>());
    match kind {
        Kind::Commit(commit) => {
            let offsets: Vec<_> = commit.offsets.iter().map(|offset| (offset.partition, offset.offset)).collect();
            format!("commit {} {offsets:?}", commit.request)
        }
        Kind::Released(released) => format!("released {}", names(&released.partitions)),
        Kind::Pause(paused) => format!("pause {}", names(&paused.partitions)),
        Kind::Resume(resumed) => format!("resume {}", names(&resumed.partitions)),
        Kind::Seek(seek) => format!("seek {} {} {:?}", seek.request, seek.partition, seek.to.unwrap().at.unwrap()),
        Kind::Credit(credit) => format!("credit {}", credit.bytes),
        Kind::Leave(_) => "leave".to_owned(),
        Kind::Subscribe(_) => "subscribe".to_owned(),
        Kind::Open(_) | Kind::Heartbeat(_) => panic!("the state does not send this"),
    }
}
