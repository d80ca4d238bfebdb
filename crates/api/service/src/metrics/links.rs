//! Metrics of the links to other nodes.

use futures_util::future::BoxFuture;
use highwater_broker::cluster_description::RELAY_AGE_MIN;
use highwater_broker::peer::Peers;

use super::{Family, Source};

/// The links of this node.
#[derive(Debug)]
pub(crate) struct LinkSource(pub(crate) Peers);

impl Source for LinkSource {
    fn name(&self) -> &'static str {
        "links"
    }

    fn gather(&self) -> BoxFuture<'_, Vec<Family>> {
        let relayed = Family::gauge("links_relayed", "Nodes that this one reaches only through another node");
        Box::pin(std::future::ready(vec![relayed.of(self.0.relays(RELAY_AGE_MIN).len())]))
    }
}
