//! Coalesced heartbeats: one message to each other node lists the idle Raft groups that this node leads, and replaces
//! the heartbeats of all of them.
//!
//! Owns: the task that checks the timers of all replicas of a node, and the messages between two nodes.
//! Never: decides when to heartbeat or campaign; [`election_timer`](super::election_timer) and
//! [`campaigns`](super::campaigns) do.
//!
//! ```text
//!   leader's node:    check all ──► (group, term, last entry)... ──► members' nodes: agree, except for these groups
//!   follower's node:  check all ──► no contact to a leader for too long ──► the core campaigns
//! ```
//!
//! A coalesced heartbeat promises nothing by itself: a leader that is gone, or a replica that was closed, is missing
//! from the next one, and the members notice that as they would notice missing heartbeats.

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use highwater_storage::LogKey;
use highwater_types::NodeId;
use tokio::time::Instant;

use super::campaigns::{Campaigns, Findings};
use super::election_timer::{Action, IdleState};
use super::inbox::Input;
use super::network::PeerNetwork;
use super::raft_groups::RaftGroups;
use super::wire::{self, Reply};
use crate::clock::Clock;
use crate::peer::{Lane, Peers, Timing};

/// The interval between two checks of all replicas. Every second check sends coalesced heartbeats.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// The timeout of a coalesced heartbeat. Until it is answered or timed out, no other one goes to the same node.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);

/// The maximum number of Raft groups in one message.
const GROUPS_MAX: usize = 2_000;

type IdleGroups = Vec<(LogKey, IdleState)>;

/// A coalesced heartbeat to one node, and the Raft groups about which the node did not agree.
struct Answered {
    node: NodeId,
    sent_at: Instant,
    groups: IdleGroups,
    /// Indexes into `groups`; `None` if the node did not answer.
    refused: Option<BTreeSet<u32>>,
}

impl PeerNetwork {
    /// Drives the timers of all replicas of this node until `stop` resolves. Without it, no leader is elected.
    pub fn run_timers(self, clock: Clock, stop: impl Future<Output = ()> + Send + 'static) -> BoxFuture<'static, ()> {
        self.boxed_timers(clock, Box::pin(stop))
    }

    /// Not generic, because a future that a generic function boxes is compiled into the crate of its caller.
    fn boxed_timers(self, clock: Clock, stop: BoxFuture<'static, ()>) -> BoxFuture<'static, ()> {
        Box::pin(self.run_timers_until(clock, stop))
    }

    async fn run_timers_until(self, clock: Clock, mut stop: BoxFuture<'static, ()>) {
        // Holds the table weakly, so that this task does not keep a node alive that was not stopped in order.
        let (peers, groups) = (self.peers().cloned(), self.groups().downgrade());
        drop(self);
        // The messages that are not answered yet, and the nodes that they went to.
        let (mut unanswered, mut busy) = (FuturesUnordered::new(), BTreeSet::new());
        let mut sends = false;
        let mut campaigns = Campaigns::new();
        let mut due_at = clock.instant();
        while let Some(groups) = groups.upgrade() {
            sends = !sends;
            let now = clock.instant();
            let mut found = Findings { delay: now.duration_since(due_at), ..Findings::default() };
            due_at = now + CHECK_INTERVAL;
            let to_report = check_all(&groups, &mut found, now);
            begin_campaigns(&groups, &mut campaigns, found, peers.as_ref(), now);
            for (node, idle) in to_report {
                if let Some(peers) = peers.clone().filter(|_| sends && busy.insert(node)) {
                    unanswered.push(send(peers, node, idle, clock.instant()));
                }
            }
            let round = tokio::time::sleep(CHECK_INTERVAL);
            tokio::pin!(round);
            loop {
                tokio::select! {
                    biased;
                    () = &mut stop => return,
                    Some(answered) = unanswered.next(), if !unanswered.is_empty() => {
                        let answered: Vec<Answered> = answered;
                        answered.iter().for_each(|answered| {
                            busy.remove(&answered.node);
                            note(&groups, answered);
                        });
                    }
                    () = &mut round => break,
                }
            }
        }
        stop.await;
    }
}

/// Checks the timers of all replicas, sends the heartbeats that are due, and adds the campaigns to `found`. Returns the
/// idle Raft groups to report to each other node.
fn check_all(groups: &RaftGroups, found: &mut Findings, now: Instant) -> BTreeMap<NodeId, IdleGroups> {
    let mut to_report = BTreeMap::<_, IdleGroups>::new();
    groups.for_each_timed(|key, group| {
        let (action, idle) = group.timer.check(now);
        found.open.extend(group.timer.age_of_open_campaign(now));
        match action {
            Action::Heartbeat => group.inbox.notify(Input::Heartbeat),
            Action::Campaign(due) => found.due.push((key, due)),
            Action::Nothing => {}
        }
        if let Some((idle, others)) = idle {
            others.into_iter().for_each(|node| to_report.entry(node).or_default().push((key, idle)));
        }
    });
    to_report
}

fn begin_campaigns(
    groups: &RaftGroups,
    campaigns: &mut Campaigns,
    found: Findings,
    peers: Option<&Peers>,
    now: Instant,
) {
    let silence = |node: NodeId| peers.filter(|peers| peers.is_connected(node))?.heard(node);
    let waited = campaigns.waiting();
    for key in campaigns.admit(found, silence, now) {
        let Some(group) = groups.get(key) else { continue };
        group.timer.begin_campaign(now);
        if group.is_able_to_lead() {
            group.inbox.notify(Input::Campaign);
        } else {
            group.timer.lock().withdraw_campaign();
        }
    }
    if (waited == 0) != (campaigns.waiting() == 0) {
        tracing::debug!(waiting = campaigns.waiting(), "the number of elections that wait for others has changed");
    }
}

/// Reports idle Raft groups to a node, in as many messages as they take.
async fn send(peers: Peers, node: NodeId, groups: IdleGroups, sent_at: Instant) -> Vec<Answered> {
    let peers = &peers;
    let parts = groups.chunks(GROUPS_MAX).map(|part| async move {
        let body = wire::encode_heartbeat(part);
        let answered = async {
            let mut answer = peers.send_raft(node, Lane::Urgent, Timing::Soon, body, ANSWER_TIMEOUT).await.ok()?;
            match wire::decode_reply(answer.get().await.ok()?).ok()? {
                Reply::Heartbeat { refused } => Some(refused),
                _ => None,
            }
        };
        let refused = tokio::time::timeout(ANSWER_TIMEOUT, answered).await.ok().flatten();
        Answered { node, sent_at, groups: part.to_vec(), refused }
    });
    futures_util::future::join_all(parts).await
}

fn note(groups: &RaftGroups, answered: &Answered) {
    let Some(refused) = &answered.refused else { return };
    for (index, (key, idle)) in (0..).zip(&answered.groups) {
        if let Some(group) = groups.get(*key) {
            let agrees = !refused.contains(&index);
            group.timer.lock().heartbeat_answered(answered.node, *idle, answered.sent_at, agrees);
        }
    }
}

pub(super) fn answer(groups: &RaftGroups, from: NodeId, reported: &[(LogKey, IdleState)]) -> Reply {
    let agrees = |key: LogKey, idle| groups.get(key).is_some_and(|group| group.heartbeat_received(from, idle));
    let refused = (0..).zip(reported).filter(|(_, (key, idle))| !agrees(*key, *idle)).map(|(index, _)| index).collect();
    Reply::Heartbeat { refused }
}
