//! Bounds the memory of lists of definitions and connections, and keeps their making off the request threads.
//!
//! Invariant: of the requests of one user, only one at a time has a long list whose answer has no memory yet. No request
//! waits for that turn while it has a place for matching. The reasons are in `docs/adr/176`.

use highwater_api_core::{ApiError, Budget, Result};
use highwater_runtime::admission::Holder;
use highwater_runtime::step_aside;
use prost::Message;
use serde_json::Value;

use crate::AmqpService;

/// The size of a list that needs no turn.
const SHORT_BYTES_MAX: usize = 64 << 10;
/// The room for a long list on a node with little memory.
const LONG_BYTES_MIN: usize = 32 << 20;

/// The memory that a list may take while it is built.
#[derive(Debug)]
pub struct ListRoom {
    bytes: usize,
    bytes_max: usize,
}

impl ListRoom {
    fn take(&mut self, bytes: usize) -> Result<()> {
        self.bytes += bytes;
        if self.bytes <= self.bytes_max {
            return Ok(());
        }
        Err(ApiError::invalid(format!(
            "the list takes more than the {} MiB that this node has for one answer; ask for a part of it, such as one \
             virtual host, delete definitions with large arguments, or raise limits.memory_bytes",
            self.bytes_max >> 20
        )))
    }

    /// Collects items, and fails at the first that does not fit.
    pub(super) fn collect<T: Message>(&mut self, items: impl Iterator<Item = T>) -> Result<Vec<T>> {
        let mut list = Vec::new();
        for item in items {
            self.take(size_of::<T>() + item.encoded_len())?;
            list.push(item);
        }
        Ok(list)
    }

    /// Appends an item to a text.
    pub fn push(&mut self, text: &mut String, item: &str) -> Result<()> {
        self.take(item.len())?;
        text.push_str(item);
        Ok(())
    }

    /// Appends an array of JSON to a text, so that only one of its items is a tree at a time.
    pub fn write(&mut self, text: &mut String, items: impl Iterator<Item = Value>) -> Result<()> {
        text.push('[');
        for (index, item) in items.enumerate() {
            let item = item.to_string();
            self.take(item.len() + 1)?;
            if index > 0 {
                text.push(',');
            }
            text.push_str(&item);
        }
        text.push(']');
        Ok(())
    }
}

impl AmqpService {
    /// Builds a list. One that turns out to be long is dropped, and built again when it is the request's turn.
    pub async fn build_list<T>(&self, build: &(dyn Fn(&mut ListRoom) -> Result<T> + Sync)) -> Result<T> {
        if !self.request.list_turn.initialized() {
            let mut room = ListRoom { bytes: 0, bytes_max: SHORT_BYTES_MAX };
            let built = self.build_in(&mut room, build).await;
            if room.bytes <= room.bytes_max {
                return built;
            }
        }
        // The turn has a share of its own, because it lasts while the answer waits for its memory.
        let holder = self.holder().cloned().unwrap_or_else(|| Holder::User("".into()));
        let turns = self.budgets.share(Budget::Matching, Some(&holder.part("lists")));
        self.request.list_turn.get_or_try_init(|| turns.acquire(turns.total())).await?;
        let bytes_max = self.budget(Budget::Answers).total().max(LONG_BYTES_MIN);
        self.build_in(&mut ListRoom { bytes: 0, bytes_max }, build).await
    }

    /// Even a short list can take long, because its names are compared with rules and policies.
    async fn build_in<T>(&self, room: &mut ListRoom, build: &(dyn Fn(&mut ListRoom) -> Result<T> + Sync)) -> Result<T> {
        let mut matching = self.matching();
        matching.pause().await;
        step_aside(true, || build(room))
    }
}
