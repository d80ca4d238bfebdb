//! Starts and ends the tasks of the mirrors on this node, and keeps what they share.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use highwater_api_core::{Result, locked};
use highwater_metadata::Command;
use highwater_metadata::mirror::{Mirror, MirrorCommand};
use highwater_types::TopicPartition;

use crate::MirrorService;
use crate::link::Link;
use crate::source::Dialer;
use crate::{copier, follower, standby};

/// The interval at which a node looks for new mirrors.
const CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// The mirrors as this node runs them.
#[derive(Debug, Default)]
pub(crate) struct Mirrors {
    /// Set when the fronts start.
    pub(crate) dialer: OnceLock<Arc<dyn Dialer>>,
    pub(crate) offers: standby::Offers,
    boards: Mutex<BTreeMap<String, Arc<Mutex<Board>>>>,
}

/// What the tasks of one mirror share on a node.
#[derive(Debug, Default)]
pub(crate) struct Board {
    link: Option<Arc<Link>>,
    /// The partitions that this node leads.
    pub(crate) partitions: BTreeMap<TopicPartition, copier::Progress>,
    /// Set while this node is the controller.
    pub(crate) report: Option<follower::Report>,
}

impl Mirrors {
    pub(crate) fn board(&self, name: &str) -> Arc<Mutex<Board>> {
        Arc::clone(locked(&self.boards).entry(name.to_owned()).or_default())
    }

    /// Returns the connections to the source of a mirror, which are new if its settings are.
    pub(crate) fn link(&self, mirror: &Mirror) -> Arc<Link> {
        let board = self.board(&mirror.name);
        let mut board = locked(&board);
        board.link.take_if(|link| !link.is_for(mirror));
        Arc::clone(board.link.get_or_insert_with(|| Arc::new(Link::new(self.dialer.get().cloned(), mirror))))
    }
}

impl MirrorService {
    /// Runs this node's part of each mirror.
    pub async fn run_mirrors(self) {
        let mut runs = FuturesUnordered::new();
        let mut running = BTreeSet::new();
        loop {
            if runs.is_empty() {
                self.router.until(|image| image.mirrors().len() > 0).await;
            }
            for mirror in self.router.image().mirrors().filter(|_| self.state().mirrors.dialer.get().is_some()) {
                if running.insert(mirror.name.clone()) {
                    runs.push(Box::pin(self.run_mirror(mirror.name.clone())));
                }
            }
            tokio::select! {
                biased;
                Some(name) = runs.next() => drop(running.remove(&name)),
                () = tokio::time::sleep(CHECK_INTERVAL) => {}
            }
        }
    }

    /// Runs a mirror until it is removed, and returns its name.
    async fn run_mirror(&self, name: String) -> String {
        tokio::select! {
            biased;
            () = self.router.until(|image| image.mirror(&name).is_none()) => {}
            () = copier::run(self.clone(), &name) => {}
            () = follower::run(self, &name) => {}
            () = follower::open_topics(self, &name) => {}
        }
        locked(&self.state().mirrors.boards).remove(&name);
        // On a node that has failed, every wait for the metadata ends at once, and the mirror would start again for ever.
        tokio::time::sleep(CHECK_INTERVAL).await;
        name
    }

    pub(crate) async fn change_mirror(&self, name: &str, command: MirrorCommand) -> Result<()> {
        self.controller.submit(Command::Mirror { name: name.to_owned(), command }).await?;
        Ok(())
    }
}
