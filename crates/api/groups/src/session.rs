//! The stream of a consumer group's member: joins, assigns partitions, delivers records and takes commits, as long as it
//! lasts.
//!
//! Owns: finding the coordinator, relaying the stream if another node coordinates, and what happens to a member whose
//! stream broke. The member itself is in `member`.
//!
//! ```text
//!   requests ─► member ─► coordinator (join, sync, heartbeat, commit, leave)
//!                 │  ▲
//!    answers ◄────┘  └── one feed per partition: reads here or at the leader, while there is credit
//! ```
//!
//! Invariant: one stream serves a member. A newer stream of the same member ends the older one.

mod assigned;
mod claims;
mod commits;
mod feed;
mod join;
mod member;
mod memory;
mod open;
mod relay;
mod starts;
mod subscription;

use highwater_api_core::answers::{Answers, Requests};
use highwater_api_core::error::{ApiError, Result};
use highwater_api_core::forward::{RemoteStream, Target};
use highwater_broker::coordinator::CoordinatorHandle;
use highwater_groups::consumer::GroupId;
use highwater_proto::v1::session_request::Kind;
use highwater_proto::{methods, v1};
use highwater_types::TopicPartition;

pub(crate) use self::claims::MemberClaims;
use self::member::Member;
use self::open::Opening;
use crate::GroupService;

/// The maximum number of requests that wait for a coordinator on another node.
const REQUESTS_WAITING_MAX: usize = 64;

/// The coordinator that serves a session.
enum Coordinator {
    Local(CoordinatorHandle),
    Remote(Box<RemoteStream<v1::SessionRequest, v1::SessionResponse>>),
}

impl GroupService {
    /// Serves a member of a consumer group until it leaves or disconnects.
    pub async fn group_session(
        self,
        mut requests: Requests<Kind>,
        answers: Answers<v1::SessionResponse>,
    ) -> Result<()> {
        let Some(first) = self.first_request(&mut requests, &answers).await? else { return Ok(()) };
        let _memory = self.admit_to_session(&first)?;
        let Kind::Open(open) = first else {
            return Err(ApiError::invalid("the first message of a session must be `open`"));
        };
        let group = GroupId::new(&open.group)?;
        let opening = Opening::of(&open, self.address())?;
        let id = self.coordinator_of(&group).await?;
        match self.open_session(id, open).await? {
            // The member's partitions are read here, even if another node relays its stream.
            Coordinator::Local(handle) => {
                Member::new(self.into_entry_node(), handle, group, opening, answers).run(requests).await
            }
            Coordinator::Remote(stream) => self.relay_session(*stream, requests, answers).await,
        }
    }

    /// Returns the coordinator, with an open session if it is another node.
    async fn open_session(&self, id: TopicPartition, open: v1::SessionOpen) -> Result<Coordinator> {
        let first = v1::SessionRequest { kind: Some(Kind::Open(open)) };
        let mut search = self.search(id, self.may_forward());
        loop {
            let found = match search.next().await? {
                Target::Local => self.led_coordinator(id.partition).map(Coordinator::Local),
                Target::Leader(leader) => {
                    let opened = self.nodes().open(leader, methods::SESSION, first.clone(), REQUESTS_WAITING_MAX).await;
                    opened.map(|stream| Coordinator::Remote(Box::new(stream)))
                }
            };
            if let Some(coordinator) = search.result(found)? {
                return Ok(coordinator);
            }
        }
    }
}
