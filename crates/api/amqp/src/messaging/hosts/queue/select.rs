//! Serves the consumers with a selector, and the browsers: has the log searched for them, and delivers what was found.

use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use highwater_api_core::{ApiError, Result};
use highwater_types::Offset;
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;

use super::QueueHost;
use super::deliver::ROUND_MAX;
use crate::messaging::hosts::CHECK_INTERVAL;
use crate::messaging::hosts::consumers::{ALL_MESSAGES, Class};
use crate::messaging::hosts::search::{Part, Search};
use crate::messaging::hosts::selections::Selections;

/// The interval at which candidates are tried again, because a delay may have ended, or the lease of another protocol.
const REVIEW_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Default)]
pub(super) struct Selecting {
    pub(super) selections: Selections,
    search: Option<AbortOnDropHandle<Result<Vec<Part>>>>,
    last_searched: Class,
    /// Resolves when the log has grown.
    growth: Option<BoxFuture<'static, ()>>,
    /// When the candidates are tried again; `None` for the next round.
    pub(super) review_at: Option<Instant>,
    /// The last count of the engine, and the request for the next one.
    reopenings: Option<u64>,
    count: Option<AbortOnDropHandle<Result<u64>>>,
    counted_at: Option<Instant>,
    /// Set after a search that could not read the log.
    paused_until: Option<Instant>,
    /// True if a class has room and untried candidates.
    pub(super) has_more: bool,
}

impl QueueHost<'_> {
    pub(super) async fn serve_selections(&mut self) -> Result<()> {
        let classes = self.consumers.classes();
        let selecting = &mut self.selecting;
        selecting.selections.retain(|class| classes.contains_key(&class));
        if selecting.selections.is_empty() {
            *selecting = Selecting::default();
            return Ok(());
        }
        selecting.growth = selecting.growth.take().or_else(|| self.store.growth());
        let end = self.store.queue.end();
        if selecting.review_at.is_none_or(|at| at <= self.now) {
            selecting.selections.review(|offset| self.store.queue.is_open(offset), end, self.now);
            selecting.review_at = Some(self.now + REVIEW_INTERVAL);
        }
        selecting.has_more = false;
        for (class, _) in classes.iter().filter(|(class, has_room)| **class != ALL_MESSAGES && **has_room) {
            if self.may_deliver() {
                self.deliver_to(*class).await?;
            }
        }
        self.start_search(end, |class| classes.get(&class) == Some(&true));
        self.start_count();
        Ok(())
    }

    async fn deliver_to(&mut self, class: Class) -> Result<()> {
        let Some(selection) = self.selecting.selections.get(class).filter(|it| !it.untried.is_empty()) else {
            return Ok(());
        };
        let room = self.consumers.begin_round(class).min(ROUND_MAX);
        if room == 0 {
            return Ok(());
        }
        self.selecting.has_more = true;
        if selection.is_browser {
            return self.show_to(class, room).await;
        }
        let offered: Vec<_> = selection.untried.iter().take(ROUND_MAX).copied().collect();
        let (taken, bodies) = self.store.hold_among(room, offered.clone()).await?;
        // Without a stall, the engine has not looked at those behind the last lease.
        let last = if taken.stall.is_none() { taken.leases.last().map(|lease| lease.offset) } else { None };
        let tried = offered.iter().position(|head| Some(head.offset) == last).map_or(offered.len(), |at| at + 1);
        if let Some(selection) = self.selecting.selections.get_mut(class) {
            selection.note_tried(tried);
        }
        let held = self.note_taken(taken, bodies);
        self.hand_out(class, held).await
    }

    /// Sends a browser copies of the messages that wait, or that consumers have.
    async fn show_to(&mut self, class: Class, room: usize) -> Result<()> {
        let Some(selection) = self.selecting.selections.get(class) else { return Ok(()) };
        let heads: Vec<_> = selection.untried.iter().take(room).copied().collect();
        let now = self.service.clock.now();
        let mut passed = 0;
        for head in heads {
            let is_current = head.deliver_at.is_none_or(|at| at <= now) && head.expires_at.is_none_or(|at| at > now);
            let is_shown = is_current && self.store.queue.is_open(head.offset);
            let message = match self.store.message(head.offset, &self.queue.name).await {
                Err(error) if error.is_unreadable() => {
                    self.download = Some(self.store.queue.download(head.offset));
                    break;
                }
                message => message?,
            };
            if is_shown
                && let Some(message) = message
                && !self.send_copy(head.offset, message)
            {
                break;
            }
            passed += 1;
        }
        if let Some(selection) = self.selecting.selections.get_mut(class) {
            selection.untried.drain(..passed);
        }
        Ok(())
    }

    /// The classes take turns, so that a long search keeps no other from its newest messages.
    fn start_search(&mut self, end: Offset, has_room: impl Fn(Class) -> bool) {
        let selecting = &mut self.selecting;
        selecting.paused_until.take_if(|until| *until <= self.now);
        if selecting.search.is_some() || selecting.paused_until.is_some() {
            return;
        }
        let searching = || selecting.selections.searching(end).filter(|(class, _)| has_room(*class));
        let next = searching().find(|(class, _)| *class > selecting.last_searched).or_else(|| searching().next());
        let Some((class, start)) = next.map(|(class, selection)| (class, selection.cursor)) else { return };
        let parts = searching().filter(|(_, selection)| selection.cursor >= start).map(|(class, selection)| Part {
            class,
            selector: selection.selector.clone(),
            start: selection.cursor,
            end: selection.cursor,
            found: Vec::new(),
        });
        let search = Search {
            queue: self.store.queue.clone(),
            topic: self.store.topic_name().map_or_else(Arc::default, Into::into),
            name: self.queue.name.clone(),
            start,
            parts: parts.collect(),
            found_max: selecting.selections.share() / 2,
            now: self.service.clock.now(),
        };
        selecting.last_searched = class;
        selecting.search = Some(AbortOnDropHandle::new(self.service.shutdown.spawn(search.run())));
    }

    fn start_count(&mut self) {
        let selecting = &mut self.selecting;
        if selecting.count.is_none() && selecting.counted_at.is_none_or(|at| at + CHECK_INTERVAL <= self.now) {
            let queue = self.store.queue.clone();
            let count = self.service.shutdown.spawn(async move { queue.reopenings().await });
            selecting.count = Some(AbortOnDropHandle::new(count));
            selecting.counted_at = Some(self.now);
        }
    }

    /// Is ready when a search has ended, or the log has grown.
    pub(super) fn poll_selections(&mut self, context: &mut Context<'_>) -> Poll<Result<()>> {
        let selecting = &mut self.selecting;
        let mut has_news = selecting.growth.take_if(|growth| growth.as_mut().poll(context).is_ready()).is_some();
        if let Some(searched) = take_result(&mut selecting.search, context) {
            has_news = true;
            match searched {
                Err(error) if error.is_unreadable() => selecting.paused_until = Some(self.now + CHECK_INTERVAL),
                parts => {
                    for Part { class, start, end, found, .. } in parts? {
                        selecting.selections.add(class, (start, end), found, self.now);
                    }
                }
            }
        }
        if let Some(count) = take_result(&mut selecting.count, context).transpose()? {
            has_news = true;
            if selecting.reopenings.replace(count).unwrap_or(0) != count {
                selecting.selections.restart();
            }
        }
        if has_news { Poll::Ready(Ok(())) } else { Poll::Pending }
    }

    /// Returns when the selections need a round even if nothing is announced.
    pub(super) fn next_review(&self) -> Option<Instant> {
        let Selecting { selections, review_at, count, counted_at, paused_until, .. } = &self.selecting;
        let review = if selections.has_tried() { Some(review_at.unwrap_or(self.now)) } else { None };
        let count = if count.is_none() { counted_at.map(|at| at + CHECK_INTERVAL) } else { None };
        [review, count, *paused_until].into_iter().flatten().min()
    }
}

fn take_result<T>(task: &mut Option<AbortOnDropHandle<Result<T>>>, context: &mut Context<'_>) -> Option<Result<T>> {
    let Poll::Ready(result) = task.as_mut()?.poll_unpin(context) else { return None };
    *task = None;
    Some(result.unwrap_or_else(|_| Err(ApiError::shutting_down())))
}
