//! Chooses the link to a peer: the direct one while it works, and otherwise one through another node.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use highwater_types::NodeId;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::{Running, State, begin};
use crate::peer::link::ASK_TIMEOUT;
use crate::peer::peers::Shared;
use crate::peer::relay;
use crate::planted::{Bug, is_planted};

/// The time without a direct link after which a relay is searched, and the pause between two searches.
const SEARCH_PAUSE: Duration = Duration::from_millis(250);

/// Publishes the state of the direct link in `states`, or that of a relayed one in its place.
pub(super) async fn choose(
    shared: &Arc<Shared>,
    node: NodeId,
    mut direct: watch::Receiver<State>,
    states: &watch::Sender<State>,
) {
    loop {
        let (state, mut running) = tokio::select! {
            biased;
            () = follow(direct.clone(), states) => return,
            found = search(shared, node, direct.clone()) => found,
        };
        states.send_replace(state);
        tokio::select! {
            biased;
            reason = &mut running => tracing::info!(%node, reason, "the relayed connection to a node was lost"),
            () = until(&mut direct, State::is_up) => finish(shared, running),
        }
    }
}

/// Lets the requests in flight on a link that is no longer needed get their answers.
fn finish(shared: &Shared, running: Pin<Box<Running>>) {
    shared.tasks.spawn(shared.stop.clone().run_until_cancelled_owned(timeout(ASK_TIMEOUT, running)));
}

async fn follow(mut direct: watch::Receiver<State>, states: &watch::Sender<State>) {
    loop {
        states.send_replace(direct.borrow_and_update().clone());
        if direct.changed().await.is_err() {
            return;
        }
    }
}

/// Resolves with a relayed link, as soon as there is no direct one and another node offers one.
async fn search(shared: &Arc<Shared>, node: NodeId, mut direct: watch::Receiver<State>) -> (State, Pin<Box<Running>>) {
    loop {
        until(&mut direct, |state| !state.is_up() && !is_planted(Bug::NoRelay)).await;
        let attempt = async {
            sleep(SEARCH_PAUSE).await;
            let (link, path) = relay::find(shared, node).await?;
            begin(shared, node, link, path).await.ok()
        };
        tokio::select! {
            biased;
            () = until(&mut direct, State::is_up) => {}
            found = attempt => if let Some(found) = found {
                return found;
            },
        }
    }
}

async fn until(states: &mut watch::Receiver<State>, holds: impl Fn(&State) -> bool) {
    // The task that runs this future also holds the sender, so the channel cannot close.
    let _ = states.wait_for(holds).await;
}
