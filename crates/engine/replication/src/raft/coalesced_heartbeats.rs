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
//! from the next one, and the members notice that as they would notice missing heartbeats. Raft groups that stay idle
//! are asked to [sleep](super::sleepers), so that neither the checks nor the messages grow with their number.

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use highwater_storage::LogKey;
use highwater_types::{FeatureLevel, NodeId};
use tokio::time::Instant;

use super::campaigns::{Campaigns, Findings};
use super::election_timer::{Action, IdleState};
use super::inbox::Input;
use super::network::PeerNetwork;
use super::raft_group::RaftGroup;
use super::raft_groups::RaftGroups;
use super::sleepers::Sleepers;
use super::wire::{self, Heartbeat, Reply};
use crate::clock::Clock;
use crate::peer::{Lane, Peers, Timing};

/// The interval between two checks of all replicas. Every second check sends coalesced heartbeats.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// The timeout of a coalesced heartbeat. Until it is answered or timed out, no other one goes to the same node.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);

/// The silence of a node after which Raft groups sleep without their members there.
const DOWN_AFTER: Duration = Duration::from_secs(2);

/// The maximum number of Raft groups in one message.
const GROUPS_MAX: usize = 2_000;

type IdleGroups = Vec<(LogKey, IdleState)>;

/// What this node's leaders have to tell one other node.
#[derive(Default)]
struct Outgoing {
    idle: IdleGroups,
    tired: IdleGroups,
    sleepers: Sleepers,
}

impl Outgoing {
    /// The pulse goes first, because its digests do not include the groups that are only asked to sleep.
    fn messages(&self) -> Vec<Heartbeat> {
        let pulse = self.sleepers.digests().map(|digests| Heartbeat::Pulse(Box::new(digests)));
        let idle = self.idle.chunks(GROUPS_MAX).map(|part| Heartbeat::Idle(part.to_vec()));
        let tired = self.tired.chunks(GROUPS_MAX).map(|part| Heartbeat::Sleep(part.to_vec()));
        pulse.into_iter().chain(idle).chain(tired).collect()
    }
}

/// The messages of one round to one node, and what it did not agree to.
struct Answered {
    node: NodeId,
    sent_at: Instant,
    /// Each with the indexes of its groups or buckets; `None` if the node did not answer.
    messages: Vec<(Heartbeat, Option<BTreeSet<u32>>)>,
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
        let mut outgoing = BTreeMap::<NodeId, Outgoing>::new();
        let mut sends = false;
        let mut campaigns = Campaigns::new();
        let mut due_at = clock.instant();
        while let Some(groups) = groups.upgrade() {
            sends = !sends;
            let now = clock.instant();
            let mut found = Findings { delay: now.duration_since(due_at), ..Findings::default() };
            due_at = now + CHECK_INTERVAL;
            groups.watch_pulses(now);
            check_all(&groups, &mut found, &mut outgoing, peers.as_ref(), now);
            begin_campaigns(&groups, &mut campaigns, found, peers.as_ref(), now);
            if let Some(peers) = peers.as_ref().filter(|_| sends) {
                for (node, next) in &outgoing {
                    let messages = if busy.contains(node) { Vec::new() } else { next.messages() };
                    if !messages.is_empty() {
                        busy.insert(*node);
                        unanswered.push(send(peers.clone(), *node, messages, clock.instant()));
                    }
                }
            }
            let round = tokio::time::sleep(CHECK_INTERVAL);
            tokio::pin!(round);
            loop {
                tokio::select! {
                    biased;
                    () = &mut stop => return,
                    Some(answered) = unanswered.next(), if !unanswered.is_empty() => {
                        let answered: Answered = answered;
                        busy.remove(&answered.node);
                        note(&groups, &answered, &outgoing.entry(answered.node).or_default().sleepers);
                    }
                    () = &mut round => break,
                }
            }
        }
        stop.await;
    }
}

/// Checks the timers of all replicas that do not rest, sends the heartbeats that are due, adds the campaigns to `found`, and
/// lists the idle Raft groups in `outgoing`.
fn check_all(
    groups: &RaftGroups,
    found: &mut Findings,
    outgoing: &mut BTreeMap<NodeId, Outgoing>,
    peers: Option<&Peers>,
    now: Instant,
) {
    for next in outgoing.values_mut() {
        next.idle = Vec::new();
        next.tired = Vec::new();
    }
    let mut lister = Lister { outgoing, peers, now, down: BTreeMap::new() };
    let mut resting = Vec::new();
    groups.for_each_timed(|key, group| {
        let (action, idle) = group.timer.check(now);
        found.open.extend(group.timer.age_of_open_campaign(now));
        match action {
            Action::Heartbeat => group.inbox.notify(Input::Heartbeat),
            Action::Campaign(due) => found.due.push((key, due)),
            Action::Nothing => {}
        }
        if let Some((idle, others)) = idle {
            lister.list(key, group, idle, &others);
        }
        if group.timer.lock().is_resting(now) {
            resting.push(key);
        }
    });
    if !resting.is_empty() {
        groups.let_rest(&resting, now);
    }
}

/// Lists the idle leaders of one check.
struct Lister<'a> {
    outgoing: &'a mut BTreeMap<NodeId, Outgoing>,
    peers: Option<&'a Peers>,
    now: Instant,
    /// Whether each node is down, as far as that has been asked.
    down: BTreeMap<NodeId, bool>,
}

impl Lister<'_> {
    fn list(&mut self, key: LogKey, group: &RaftGroup, idle: IdleState, others: &[NodeId]) {
        let mut timer = group.timer.lock();
        // The nodes rely on the heartbeats of the metadata group to hear each other.
        let is_tired = key != LogKey::METADATA
            && timer.is_tired(self.now)
            && self.peers.is_some_and(|peers| peers.cluster_level().get() >= FeatureLevel::AUTOPILOT);
        for member in others.iter().copied() {
            if timer.sleeps_at(member) {
                continue;
            }
            let is_down = is_tired && self.is_down(member);
            let next = self.outgoing.entry(member).or_default();
            if is_down {
                timer.sleep_without(member, || next.sleepers.add(key, idle));
            } else if is_tired {
                next.tired.push((key, idle));
            } else {
                next.idle.push((key, idle));
            }
        }
        timer.note_members(others);
    }

    fn is_down(&mut self, node: NodeId) -> bool {
        let heard = || self.peers?.heard(node);
        *self.down.entry(node).or_insert_with(|| heard().is_none_or(|silence| silence >= DOWN_AFTER))
    }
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

async fn send(peers: Peers, node: NodeId, messages: Vec<Heartbeat>, sent_at: Instant) -> Answered {
    let peers = &peers;
    let answers = messages.into_iter().map(|message| async move {
        let body = wire::encode_heartbeat(&message);
        let answered = async {
            let mut answer = peers.send_raft(node, Lane::Urgent, Timing::Soon, body, ANSWER_TIMEOUT).await.ok()?;
            match wire::decode_reply(answer.get().await.ok()?).ok()? {
                Reply::Heartbeat { refused } => Some(refused),
                _ => None,
            }
        };
        (message, tokio::time::timeout(ANSWER_TIMEOUT, answered).await.ok().flatten())
    });
    Answered { node, sent_at, messages: futures_util::future::join_all(answers).await }
}

fn note(groups: &RaftGroups, answered: &Answered, sleepers: &Sleepers) {
    let Answered { node, sent_at, messages } = answered;
    for (message, refused) in messages {
        let Some(refused) = refused else { continue };
        let listed = match message {
            Heartbeat::Idle(listed) | Heartbeat::Sleep(listed) => listed,
            Heartbeat::Pulse(_) => {
                for key in sleepers.keys_in(refused) {
                    groups.get(key).inspect(|group| group.timer.lock().wake_at(*node));
                    groups.set_timed(key, true);
                }
                sleepers.note_pulse(*sent_at);
                continue;
            }
        };
        for (index, (key, idle)) in (0..).zip(listed) {
            let Some(group) = groups.get(*key) else { continue };
            let agrees = !refused.contains(&index);
            let mut timer = group.timer.lock();
            timer.heartbeat_answered(*node, *idle, *sent_at, agrees);
            if agrees && matches!(message, Heartbeat::Sleep(_)) {
                timer.sleep_at(*node, *idle, *sent_at, || sleepers.add(*key, *idle));
            }
        }
    }
}

pub(super) fn answer(groups: &RaftGroups, from: NodeId, heartbeat: &Heartbeat, now: Option<Instant>) -> Reply {
    let (reported, sleepers) = match heartbeat {
        Heartbeat::Idle(reported) => (reported, None),
        Heartbeat::Sleep(reported) => (reported, Some(groups.sleepers_behind(from))),
        Heartbeat::Pulse(digests) => {
            let sleepers = groups.sleepers_behind(from);
            let refused = sleepers.compare(digests);
            // These may well have a leader, which needs some time to list them again.
            now.inspect(|now| sleepers.note_pulse(*now));
            sleepers.keys_in(&refused).into_iter().filter_map(|key| groups.get(key)).for_each(|it| it.timer.wake());
            return Reply::Heartbeat { refused };
        }
    };
    let agrees = |key, idle| groups.get(key).is_some_and(|it| it.heartbeat_received(from, idle, sleepers.as_ref()));
    let refused = (0..).zip(reported).filter(|(_, (key, idle))| !agrees(*key, *idle)).map(|(index, _)| index).collect();
    Reply::Heartbeat { refused }
}
