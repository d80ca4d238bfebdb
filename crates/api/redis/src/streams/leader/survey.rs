//! The calls that concern several streams which one node leads.

use futures_util::future::select_all;
use futures_util::stream::{self, StreamExt};
use highwater_api_core::{ApiError, Result};
use highwater_api_log::local_replica::LocalReplica;
use highwater_api_queues::LocalQueue;
use highwater_groups::queue::Assignment;
use highwater_types::{ErrorCode, RecordId};
use tokio::sync::Semaphore;

use super::{Leader, expiry};
use crate::RedisService;
use crate::streams::Span;
use crate::streams::calls::{FindIdle, Flags, Interest, WaitForAny, WaitForMessage, Watch};

/// The most streams that one call searches at the same time. Each search can occupy a thread.
const SEARCHES_MAX: usize = 8;

/// Fails unless this node leads the stream.
fn find(service: &RedisService, watch: &Watch) -> Result<(LocalReplica, LocalQueue)> {
    let topic = service.router.image().topic_by_id(watch.partition.topic).cloned();
    let topic = topic.ok_or_else(|| ApiError::new(ErrorCode::UnknownTopic, "a stream of the read was deleted"))?;
    let replica = LocalReplica::find(service, &topic.name, watch.partition.partition)?;
    replica.check_leader()?;
    let queue = match &watch.interest {
        Interest::Entries { .. } => LocalQueue::without_group(replica.handle.clone())?,
        Interest::Messages { names: (group, worker) } => {
            LocalQueue::new(replica.handle.clone(), group.clone(), worker.clone())
        }
    };
    Ok((replica, queue))
}

async fn is_idle(service: &RedisService, watch: &Watch) -> Result<bool> {
    let (replica, queue) = find(service, watch)?;
    let now = service.clock.times().for_expiry(replica.topic.created_at);
    if expiry::is_due(&replica.handle.notes(), now) {
        return Ok(false);
    }
    let leader = Leader { service, replica: &replica, queue: &queue };
    match watch.interest {
        Interest::Entries { first } => Box::pin(leader.ends_before(first)).await,
        Interest::Messages { .. } => Box::pin(leader.poll_if_idle()).await,
    }
}

async fn wait(service: &RedisService, watch: &Watch, searches: &Semaphore) -> Result<()> {
    let (replica, queue) = find(service, watch)?;
    let leader = Leader { service, replica: &replica, queue: &queue };
    match watch.interest {
        Interest::Entries { first } => Box::pin(leader.waiting(leader.log().until_record(first, Some(searches)))).await,
        Interest::Messages { .. } => Box::pin(leader.wait_for_message(&WaitForMessage {})).await,
    }
}

impl Leader<'_> {
    /// A stream that this node does not lead, or that lacks the group, is not idle.
    pub(in crate::streams) async fn find_idle(&self, call: &FindIdle) -> Result<Flags> {
        let checks: Vec<_> = call.watches.iter().map(|watch| is_idle(self.service, watch)).collect();
        let flags = stream::iter(checks).buffered(SEARCHES_MAX).map(|is_idle| is_idle.unwrap_or(false)).collect().await;
        Ok(Flags { flags })
    }

    /// Resolves when the wait for one of the streams has ended. The caller learns the reason from its next read.
    pub(in crate::streams) async fn wait_for_any(&self, call: &WaitForAny) -> Result<()> {
        if call.watches.is_empty() {
            return Err(ApiError::new(ErrorCode::Internal, "a wait for several streams names none"));
        }
        let searches = Semaphore::new(SEARCHES_MAX);
        let waits: Vec<_> = call.watches.iter().map(|watch| Box::pin(wait(self.service, watch, &searches))).collect();
        let _ended = select_all(waits).await;
        Ok(())
    }

    async fn ends_before(&self, first: RecordId) -> Result<bool> {
        let (records, _) = self.log().page(Span::from(first, 1)).await?;
        Ok(records.is_empty())
    }

    /// Returns whether the group has no message to deliver. If so, it counts the worker as a read without messages would.
    async fn poll_if_idle(&self) -> Result<bool> {
        if !self.queue.is_finished() && self.queue.stats().await?.0.undelivered() > 0 {
            return Ok(false);
        }
        let note = Assignment::Assign { to: self.queue.worker.clone(), messages: Vec::new(), last: None };
        self.queue.assign(note).await?;
        self.queue.note_poll(false);
        Ok(true)
    }
}
