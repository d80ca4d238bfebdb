//! Finds the node that has to answer a request, and forwards the request to it: a client that does not find leaders
//! itself may use any node.
//!
//! ```text
//!   this node ──does not lead──► the known leader ──does not lead──► pause ──► this node again
//! ```
//!
//! Owns: the order of these attempts, what is learnt from their results, and the time that a search may take. The
//! calls are in `nodes`.
//!
//! Never: forwards a request that was forwarded already, so that no request goes in circles; repeats a change that may
//! have been carried out.

mod answers;
mod connections;
mod dial;
mod effect;
mod nodes;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::join_all;
use highwater_proto::Method;
use highwater_types::{ErrorCode, FeatureLevel, NodeId, TopicPartition};
use prost::Message;
use tokio::time::Instant;

pub use self::answers::AnswerReader;
pub use self::connections::Traffic;
pub use self::effect::{Effect, done_in_part};
pub use self::nodes::{Leader, RemoteStream, StreamKey, repeatable};
pub(crate) use self::nodes::{Nodes, forwarded_user, stream_key};
use crate::error::{ApiError, Result};
use crate::{Service, locked};

/// The pause between two attempts to find a leader, and their number: five seconds in total, while an election takes
/// one or two.
const SEARCH_PAUSE: Duration = Duration::from_millis(50);
const SEARCH_PAUSES_MAX: u32 = 100;
/// The duration from which an attempt counts as slow, and the number of those that end a search. Such an attempt may have
/// searched in vain itself, for the leader of another partition, and would do so again after each pause.
const SLOW_ATTEMPT: Duration = SEARCH_PAUSE.saturating_mul(SEARCH_PAUSES_MAX);
const SLOW_ATTEMPTS_MAX: u32 = 3;
/// The number of times that a search follows a named leader without a pause.
const HINTS_AT_ONCE: u32 = 2;
/// The time limit for another node's answer about a consumer group or a queue group.
const CALL_TIMEOUT: Duration = Duration::from_secs(30);
/// The maximum number of leaders that are remembered; at the limit all are forgotten.
const LEADERS_MAX: usize = 16_384;

/// The known leaders of partitions without a replica on this node. Cheap to clone; clones share state.
#[derive(Clone, Debug, Default)]
pub struct KnownLeaders(Arc<Mutex<BTreeMap<TopicPartition, NodeId>>>);

/// The search for the node that answers a request about a partition:
///
/// ```text
/// loop {
///     let result = match search.next().await? {
///         Target::Local => /* try on this node */,
///         Target::Leader(leader) => /* forward */,
///     };
///     if let Some(answer) = search.result(result)? {
///         return Ok(answer);
///     }
/// }
/// ```
#[derive(Debug)]
pub struct Search<'a> {
    service: &'a Service,
    partition: TopicPartition,
    may_forward: bool,
    pauses: Pauses,
    /// The node of the latest attempt; `None` for this node.
    tried: Option<NodeId>,
    /// The error of the latest attempt, if the search continues.
    error: Option<ApiError>,
    /// When the latest attempt began. The first one is not timed, because most searches end with it.
    tried_at: Option<Instant>,
    slow_attempts: u32,
}

/// The node to try next.
#[derive(Debug)]
pub enum Target {
    /// This node.
    Local,
    /// The node that is thought to lead the partition.
    Leader(Leader),
}

/// The pauses that a search may still make.
#[derive(Debug)]
pub struct Pauses {
    left: u32,
    hints_left: u32,
}

impl KnownLeaders {
    /// Remembers the leader of a partition; `None` forgets it.
    pub fn set(&self, partition: TopicPartition, leader: Option<NodeId>) {
        let mut leaders = locked(&self.0);
        match leader {
            Some(leader) => {
                if leaders.len() >= LEADERS_MAX {
                    leaders.clear();
                }
                leaders.insert(partition, leader);
            }
            None => drop(leaders.remove(&partition)),
        }
    }

    /// Returns the remembered leader of a partition.
    pub fn get(&self, partition: TopicPartition) -> Option<NodeId> {
        locked(&self.0).get(&partition).copied()
    }

    /// Updates the remembered leader from the result of a forwarded request.
    pub fn learn<T>(&self, partition: TopicPartition, tried: NodeId, result: &Result<T>) {
        match result {
            Ok(_) => self.set(partition, Some(tried)),
            Err(error) if is_elsewhere(error) => self.set(partition, error.leader),
            // The node may be gone without a sign.
            Err(error) if error.code == ErrorCode::OutcomeUnknown => self.set(partition, None),
            Err(_) => {}
        }
    }
}

impl Service {
    /// Starts the search for the node that answers a request about a partition. Without `may_forward`, only this node
    /// is tried, once.
    pub fn search(&self, partition: TopicPartition, may_forward: bool) -> Search<'_> {
        Search {
            service: self,
            partition,
            may_forward,
            pauses: Pauses::default(),
            tried: None,
            error: None,
            tried_at: None,
            slow_attempts: 0,
        }
    }

    /// Lets the node that leads a partition answer a request: this node with `local`, or the leader by a call.
    pub async fn at_leader<Q, A, F>(
        &self,
        partition: TopicPartition,
        may_forward: bool,
        method: Method<Q, A>,
        request: &Q,
        local: impl Fn() -> F,
    ) -> Result<A>
    where
        Q: Message + Clone + 'static,
        A: Message + Default + 'static,
        F: Future<Output = Result<A>>,
    {
        let mut search = self.search(partition, may_forward);
        loop {
            let result = match search.next().await? {
                Target::Local => local().await,
                Target::Leader(leader) => {
                    self.nodes().call(&leader, Traffic::Other, method, request.clone(), CALL_TIMEOUT).await
                }
            };
            if let Some(answer) = search.result(result)? {
                return Ok(answer);
            }
        }
    }

    /// Sends a request to all other nodes, unless one has sent it or the cluster is below a level. Returns the answers, and the
    /// nodes that gave none.
    pub async fn ask_other_nodes<Q, A>(
        &self,
        level: FeatureLevel,
        method: Method<Q, A>,
        request: &Q,
        timeout: Duration,
    ) -> (Vec<A>, Vec<u64>)
    where
        Q: Message + Clone + 'static,
        A: Message + Default + 'static,
    {
        let image = self.router.image();
        let nodes = self.nodes();
        let asks = self.may_ask_others() && image.feature_level() >= level;
        let others = image.nodes().filter(|it| asks && it.node != self.router.node());
        let others: Vec<_> = others.map(|it| Leader { node: it.node, address: it.address.clone() }).collect();
        let calls: Vec<_> =
            others.iter().map(|it| nodes.call(it, Traffic::Other, method, request.clone(), timeout)).collect();
        let results = join_all(calls).await;
        let silent =
            others.iter().zip(&results).filter(|(_, result)| result.is_err()).map(|(it, _)| it.node.get()).collect();
        (results.into_iter().flatten().collect(), silent)
    }

    /// Returns the leader that the error of an attempt on this node names, or the last known one. Returns the error if
    /// no leader is known.
    pub fn leader_of(&self, partition: TopicPartition, mut error: ApiError) -> Result<Leader> {
        // A remembered leader is better than the router's guess about a partition that has no replica here. If neither
        // can be reached, another replica knows the leader.
        let image = self.router.image();
        if error.code == ErrorCode::NotLeader && !self.router.is_open(partition) {
            let replicas = image.assignment(partition).into_iter().flat_map(|found| found.replicas.iter().copied());
            let mut candidates = self.leaders.get(partition).into_iter().chain(error.leader).chain(replicas);
            if let Some(node) = candidates.find(|node| self.peers.is_connected(*node)) {
                (error.leader, error.leader_address) = (Some(node), None);
            }
        }
        let address = |node| error.leader_address.clone().or_else(|| Some(image.node(node)?.address.clone()));
        match error.leader.and_then(|node| Some(Leader { node, address: address(node)? })) {
            Some(leader) => Ok(leader),
            None => Err(error),
        }
    }
}

impl Search<'_> {
    /// Returns the node to try next. Pauses when the last known leader did not lead. Returns the last error, as a
    /// retryable one, when the search has taken too long.
    pub async fn next(&mut self) -> Result<Target> {
        let tried = self.tried.take();
        let Some(error) = self.error.take() else { return Ok(Target::Local) };
        if self.tried_at.is_some_and(|at| at.elapsed() >= SLOW_ATTEMPT) {
            self.slow_attempts += 1;
        }
        if self.slow_attempts >= SLOW_ATTEMPTS_MAX {
            return Err(retry_here(error));
        }
        let target = self.target_after(tried, error).await?;
        self.tried_at = Some(self.service.clock.instant());
        Ok(target)
    }

    async fn target_after(&mut self, tried: Option<NodeId>, error: ApiError) -> Result<Target> {
        let error = match tried {
            Some(_) => error,
            None => match self.service.leader_of(self.partition, error) {
                Ok(leader) => {
                    self.tried = Some(leader.node);
                    return Ok(Target::Leader(leader));
                }
                Err(error) => error,
            },
        };
        self.service.router.note_wanted(self.partition);
        self.pauses.wait(error).await?;
        Ok(Target::Local)
    }

    /// Takes the result of an attempt, and returns it if it is final; `None` means that the search continues.
    pub fn result<T>(&mut self, result: Result<T>) -> Result<Option<T>> {
        let is_next = match self.tried {
            Some(node) => {
                self.service.leaders.learn(self.partition, node, &result);
                is_elsewhere
            }
            None => is_not_led,
        };
        match result {
            Err(error) if self.may_forward && is_next(&error) => {
                self.error = Some(error);
                Ok(None)
            }
            result => result.map(Some),
        }
    }

    /// Continues the search after the node that was found could not continue a stream. Returns the error if no other
    /// node may be able to, or if this node is shutting down: then the client has to use another one.
    pub fn lost(&mut self, error: ApiError) -> Result<()> {
        if !self.may_forward || !is_elsewhere(&error) || self.service.shutdown.is_requested() {
            return Err(error);
        }
        if let Some(node) = self.tried {
            self.service.leaders.learn::<()>(self.partition, node, &Err(error.clone()));
        }
        // The time for which the stream has worked was no attempt.
        self.tried_at = None;
        self.error = Some(error);
        Ok(())
    }

    /// Makes the search fail where it would pause.
    pub const fn forbid_pauses(&mut self) {
        self.pauses.left = 0;
    }

    /// Gives the search its full time again, because the node that was found has answered.
    pub fn found(&mut self) {
        self.pauses = Pauses::default();
        self.tried_at = None;
        self.slow_attempts = 0;
    }
}

impl Default for Pauses {
    fn default() -> Self {
        Self { left: SEARCH_PAUSES_MAX, hints_left: HINTS_AT_ONCE }
    }
}

impl Pauses {
    /// Waits before the next attempt, unless the error names the leader to try. Returns the error, as a retryable one,
    /// when no attempts are left.
    pub async fn wait(&mut self, error: ApiError) -> Result<()> {
        if error.leader.is_some() && self.hints_left > 0 {
            self.hints_left -= 1;
            return Ok(());
        }
        let Some(left) = self.left.checked_sub(1) else {
            let advice =
                "if that lasts, most of its replicas are down or have a full disk: see 'highwater cluster health'";
            let message = format!("no leader was found ({}); {advice}", error.message);
            return Err(retry_here(ApiError { message, ..error }));
        };
        self.left = left;
        tokio::time::sleep(SEARCH_PAUSE).await;
        Ok(())
    }
}

/// Turns an error about leaders into a retryable one, because a client whose request was forwarded retries at this
/// node.
pub fn retry_here(error: ApiError) -> ApiError {
    match is_elsewhere(&error) {
        true => ApiError { code: ErrorCode::LeaderUnavailable, leader: None, leader_address: None, ..error },
        false => error,
    }
}

/// Returns whether another node leads, or the leader is not known; the request had no effect then.
pub fn is_not_led(error: &ApiError) -> bool {
    matches!(error.code, ErrorCode::NotLeader | ErrorCode::LeaderUnavailable)
}

/// Like [`is_not_led`], for the answer of a node that was thought to lead: one that is shutting down has handed over
/// its partitions.
pub fn is_elsewhere(error: &ApiError) -> bool {
    is_not_led(error) || error.code == ErrorCode::ShuttingDown
}
