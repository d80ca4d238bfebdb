//! Lets a schedule call the service of a node, as a front does.

use futures_util::FutureExt;
use tokio::task::JoinHandle;

use super::SOON_MS;
use crate::host::Entrance;
use crate::network::Machine;
use crate::transactions::check::read;
use crate::transactions::clients::Place;
use crate::world::World;

/// The partition of these schedules.
pub const PLACE: Place = ("topic", 0);

impl World {
    /// Starts a call at a node; `None` if the node does not serve. A paused node begins it when it continues.
    pub(super) fn begin_call<T: Send + 'static, F>(
        &mut self,
        at: Machine,
        call: impl FnOnce(Entrance) -> F,
    ) -> Option<JoinHandle<T>>
    where
        F: Future<Output = T> + Send + 'static,
    {
        let node = self.host(at).entrance()?;
        Some(node.runtime.clone().spawn(call(node)))
    }

    /// Waits for the result of a call.
    pub(super) fn end_call<T>(&mut self, call: JoinHandle<T>) -> Option<T> {
        self.within(SOON_MS, |_| call.is_finished());
        call.now_or_never()?.ok()
    }

    /// Repeats a call at the nodes that are not paused, until it returns a value.
    pub(super) fn call_any<T: Send + 'static, F>(
        &mut self,
        what: &'static str,
        call: impl Fn(Entrance) -> F,
    ) -> Option<T>
    where
        F: Future<Output = Option<T>> + Send + 'static,
    {
        let (machines, mut result) = (self.clients.nodes.clone(), None);
        self.until(what, |world| {
            result = machines.iter().find_map(|at| {
                let is_held = world.host(*at).is_held();
                let call = if is_held { None } else { world.begin_call(*at, &call) }?;
                world.end_call(call)?
            });
            result.is_some()
        });
        result
    }

    /// Returns the keys that a reader of committed records gets, once no transaction holds it back.
    pub(super) fn committed_keys(&mut self) -> Option<Vec<u64>> {
        let is_stable = |world: &mut World| {
            let mut nodes = world.hosts.iter().map(|host| host.entrance());
            nodes.all(|node| node.is_some_and(|node| crate::transactions::check::is_stable(&node)))
        };
        self.until("all transactions end", |world| world.have_caught_up() && is_stable(world)).then_some(())?;
        let seen = self.call_any("the partition is read", |node| read(node, PLACE).map(Some))?;
        Some(seen.into_iter().map(|(_, key, _)| key).collect())
    }
}
