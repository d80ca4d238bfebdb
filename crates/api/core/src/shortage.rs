//! What the service does about a shortage of memory: it reports it, and at last disconnects the user that holds the most.

use std::collections::BTreeMap;

use highwater_proto::v1;
use highwater_types::UserName;

use crate::problem;
use crate::service::Shared;
use crate::{Budget, Budgets, ReaderMemory, locked};

const ADVICE: &str = "Delete unused queues, groups, keys and exchanges, or give the node more memory. Its limit is the \
                      setting limits.process_bytes.";

/// The memory of the clients of each user, and of those without one.
type Holdings = BTreeMap<Option<UserName>, usize>;

impl Shared {
    /// Returns a problem for each node that is short of memory.
    pub fn memory_problems(&self) -> Vec<v1::Problem> {
        let mut nodes = self.router.shortage().other_nodes();
        if self.router.shortage().is_here() {
            nodes.push(self.router.node());
        }
        let problem = |node| {
            let text = format!("node {node} is short of memory, so users that keep much in memory cannot add to it");
            problem::warning(text, ADVICE)
        };
        nodes.into_iter().map(problem).collect()
    }

    /// Closes the connections of the user whose clients hold the most memory, if that is at least `bytes_min`. Returns whether
    /// there is such a user.
    pub fn disconnect_largest(&self, bytes_min: usize) -> bool {
        let mut holdings = holdings_in(&self.budgets, &self.reader_memory);
        let clients = self.connections.clients();
        for (client, bytes) in &clients {
            *holdings.entry(client.user()).or_default() += bytes;
        }
        let largest = holdings.into_iter().max_by_key(|(_, bytes)| *bytes);
        let Some((user, bytes)) = largest.filter(|(_, bytes)| *bytes >= bytes_min) else {
            // The memory is not that of clients, and they may have to delete something.
            self.admit_all_users();
            return false;
        };
        // Its clients would connect again faster than their memory is freed.
        locked(&self.barred_users).extend(user.clone());
        let mut connections = 0_usize;
        for (client, _) in clients.iter().filter(|(client, _)| client.user() == user && !client.aborting.is_cancelled())
        {
            client.aborting.cancel();
            connections += 1;
        }
        if connections > 0 {
            tracing::warn!(
                user = user.as_deref(),
                connections,
                bytes,
                "the node is almost out of memory, and has disconnected the user whose clients hold the most; give it more \
                 memory, or lower limits.memory_bytes"
            );
        }
        true
    }

    /// Returns whether a user was disconnected, and gets no new connection yet.
    pub fn is_barred(&self, user: &str) -> bool {
        locked(&self.barred_users).contains(user)
    }

    pub fn admit_all_users(&self) {
        locked(&self.barred_users).clear();
    }
}

fn holdings_in(budgets: &Budgets, readers: &ReaderMemory) -> Holdings {
    let mut holdings = Holdings::new();
    let counted = Budget::ALL.map(|budget| (budgets.whole(budget), budget.bytes_of_clients()));
    for (whole, unit_bytes) in counted.into_iter().chain([(readers.overdrawn(), 1)]) {
        let mut without_user = whole.held();
        for (holder, held) in whole.holdings() {
            // Some budgets give the clients without a user a share under an empty name.
            if let Some(user) = holder.user().filter(|user| !user.is_empty()) {
                *holdings.entry(Some(user.clone())).or_default() += held * unit_bytes;
                without_user = without_user.saturating_sub(held);
            }
        }
        *holdings.entry(None).or_default() += without_user * unit_bytes;
    }
    holdings
}

#[cfg(test)]
mod tests {
    use highwater_runtime::admission::Holder;

    use super::*;
    use crate::{Sizes, Waiting};

    #[test]
    fn what_a_disconnection_would_free_is_added_up_by_user() {
        let budgets = Budgets::new(Sizes::default());
        let take = |budget, holder: Option<Holder>, bytes| budgets.share(budget, holder.as_ref()).try_acquire(bytes);
        let readers = ReaderMemory::new(1);
        let _held = [
            readers.share_of(Some(&Holder::User("app".into()))).overdraw(32),
            take(Budget::Answers, Some(Holder::User("app".into())), 1),
            take(Budget::WaitingRequests, Some(Waiting::Fetches.holder("app")), 2),
            take(Budget::MessagesInMemory, Some(Holder::User("app".into())), 4),
            take(Budget::Answers, None, 8),
            take(Budget::WaitingRequests, Some(Waiting::Fetches.holder("")), 16),
        ];
        assert_eq!(holdings_in(&budgets, &readers), Holdings::from([(None, 24), (Some("app".into()), 35)]));
    }
}
