//! The greeting of a connection: the identity of each side, its feature levels, and the check whether the two may talk.
//!
//! It has two parts. The hello has a fixed form, which every version reads. The introduction is sent beside it and
//! consists of numbered fields, so that newer versions can add to it.
//!
//! | hello | |
//! |---|---|
//! | 4, 2 | magic `HWPR`; protocol version |
//! | 1 [16] | cluster: 0, or 1 and its id |
//! | 1 [8] | node: 0, or 1 and its id |
//! | 16 | the data directory |
//!
//! The introduction is `Introduction` of `control.proto`. A node of the first release sends none, and supports feature
//! level 0 only.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use highwater_proto::internal::v1::Introduction;
use highwater_storage::StartMark;
use highwater_types::{ClusterId, FeatureLevel, NodeId, NodeUuid};
use prost::Message as _;

use super::frame::{Frame, FrameReader, FrameWriter, Malformed};

/// The version of the hello, which never changes. The feature levels of two nodes decide what they may send to each
/// other.
const HELLO_VERSION: u16 = 1;
const MAGIC: [u8; 4] = *b"HWPR";

/// The identity of one side of a connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hello {
    /// Its cluster; `None` before it has joined one.
    pub cluster: Option<ClusterId>,
    /// Its ID in the cluster.
    pub node: Option<NodeId>,
    /// The ID of its data directory.
    pub uuid: NodeUuid,
    /// The feature levels that it supports.
    pub levels: RangeInclusive<FeatureLevel>,
    /// The destination of the link, as the side that dials states it.
    pub route: Route,
}

/// The destination of a link. By default, it is the dialed node, and the link carries its requests.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Route {
    /// The node to which the dialed one has to pass the link on.
    pub to: Option<NodeId>,
    /// The nodes that have passed it on so far.
    pub via: Vec<NodeId>,
    /// Whether the link carries a connection to the client API instead of requests.
    pub is_tunnel: bool,
}

impl Hello {
    /// Returns the hello of a node of this version that belongs to no cluster yet.
    pub fn new(uuid: NodeUuid) -> Self {
        Self {
            cluster: None,
            node: None,
            uuid,
            levels: FeatureLevel::ZERO..=FeatureLevel::NEWEST,
            route: Route::default(),
        }
    }
}

/// The reason why a node does not talk to another one. Both sides report it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    #[error("it belongs to cluster {theirs}, this node to cluster {ours}")]
    OtherCluster {
        /// The cluster of this node.
        ours: ClusterId,
        /// The cluster of the other node.
        theirs: ClusterId,
    },
    #[error(
        "node {node} is registered with a different data directory ({known}, not {theirs}); a node that lost its \
         data must join under a new id"
    )]
    OtherDirectory {
        /// The ID that both directories claim.
        node: NodeId,
        /// The directory that the cluster knows.
        known: NodeUuid,
        /// The directory that also claims the ID.
        theirs: NodeUuid,
    },
    #[error(
        "node {node} was removed from the cluster; to rejoin under a new id, start it with an empty data directory"
    )]
    Removed { node: NodeId },
    #[error(
        "the data directory of node {node} is an older copy: it ends with {found}, and the node was seen at {remembered}; \
         the votes and records from in between are missing, so another node has to replace it"
    )]
    OlderCopy {
        node: NodeId,
        /// The last mark in its directory.
        found: StartMark,
        /// The last mark that other nodes remember.
        remembered: StartMark,
    },
    /// Another node answers at this address.
    #[error("that address belongs to node {theirs}, not node {expected}")]
    OtherNode {
        expected: NodeId,
        /// The node that answered; 0 if it has no ID yet.
        theirs: NodeId,
    },
    /// The other side refused.
    #[error("it refused: {words}")]
    Theirs {
        /// Its message.
        words: String,
    },
    #[error(
        "it supports feature levels {} to {}, this node {} to {}; upgrade one version at a time",
        theirs.start(), theirs.end(), ours.start(), ours.end()
    )]
    NoCommonLevel {
        /// The levels of this node.
        ours: RangeInclusive<FeatureLevel>,
        /// The levels of the other node.
        theirs: RangeInclusive<FeatureLevel>,
    },
    #[error("the cluster is at feature level {level}, and node {node} supports levels up to {known}; upgrade it")]
    TooOld {
        node: NodeId,
        /// The cluster's level.
        level: FeatureLevel,
        /// The highest level that the node supports.
        known: FeatureLevel,
    },
    /// The other side greets in another version.
    #[error("it uses version {theirs} of the protocol between nodes, this node version {HELLO_VERSION}")]
    OtherVersion {
        /// Its version.
        theirs: u16,
    },
    /// The received bytes are not a greeting.
    #[error("it is not a Highwater node")]
    NoHello,
}

impl From<Malformed> for Refusal {
    fn from(_: Malformed) -> Self {
        Self::NoHello
    }
}

/// Encodes the introduction.
pub(crate) fn introduce(hello: &Hello) -> Vec<u8> {
    let introduction = Introduction {
        feature_level_min: hello.levels.start().get(),
        feature_level_max: hello.levels.end().get(),
        relay_to: hello.route.to.map_or(0, NodeId::get),
        relayed_by: hello.route.via.iter().copied().map(NodeId::get).collect(),
        is_tunnel: hello.route.is_tunnel,
    };
    introduction.encode_to_vec()
}

pub(crate) fn encode(hello: &Hello) -> Frame {
    let mut out = FrameWriter::default();
    out.put_slice(&MAGIC);
    out.put_slice(&HELLO_VERSION.to_le_bytes());
    out.put_u8(u8::from(hello.cluster.is_some()));
    hello.cluster.iter().for_each(|cluster| out.put_slice(&cluster.to_bytes()));
    out.put_u8(u8::from(hello.node.is_some()));
    hello.node.iter().for_each(|node| out.put_u64(node.get()));
    out.put_slice(&hello.uuid.to_bytes());
    out.finish()
}

/// Decodes a greeting: the hello, and the introduction if the node sent one.
pub(crate) fn decode(frame: Frame, introduction: Option<&[u8]>) -> Result<Hello, Refusal> {
    let mut input = FrameReader::new("greeting", frame);
    if input.array()? != MAGIC {
        return Err(Refusal::NoHello);
    }
    let version = u16::from_le_bytes(input.array()?);
    if version != HELLO_VERSION {
        return Err(Refusal::OtherVersion { theirs: version });
    }
    let cluster = match input.u8()? {
        0 => None,
        _ => Some(ClusterId::from_bytes(input.array()?)),
    };
    let node = match input.u8()? {
        0 => None,
        _ => Some(NodeId::new(input.u64()?)),
    };
    let uuid = NodeUuid::from_bytes(input.array()?);
    input.end()?;
    let introduction = Introduction::decode(introduction.unwrap_or_default()).map_err(|_| Refusal::NoHello)?;
    let level = FeatureLevel::new;
    let levels = level(introduction.feature_level_min)..=level(introduction.feature_level_max);
    let route = Route {
        to: (introduction.relay_to != 0).then(|| NodeId::new(introduction.relay_to)),
        via: introduction.relayed_by.into_iter().map(NodeId::new).collect(),
        is_tunnel: introduction.is_tunnel,
    };
    Ok(Hello { cluster, node, uuid, levels, route })
}

/// The data about other nodes against which this node checks their greetings.
#[derive(Clone, Debug, Default)]
pub(crate) struct Known {
    pub(crate) directories: BTreeMap<NodeId, NodeUuid>,
    pub(crate) removed: BTreeSet<NodeId>,
}

impl Known {
    /// Checks whether a node with the hello `theirs` may talk to this one, in a cluster at feature level `level`.
    pub(crate) fn check(&self, ours: &Hello, theirs: &Hello, level: FeatureLevel) -> Result<(), Refusal> {
        if let (Some(ours), Some(theirs)) = (ours.cluster, theirs.cluster)
            && ours != theirs
        {
            return Err(Refusal::OtherCluster { ours, theirs });
        }
        if theirs.levels.start() > ours.levels.end() || ours.levels.start() > theirs.levels.end() {
            return Err(Refusal::NoCommonLevel { ours: ours.levels.clone(), theirs: theirs.levels.clone() });
        }
        // A node without an ID may connect. If it cannot join, the answer to its request says why.
        let Some(node) = theirs.node else { return Ok(()) };
        if *theirs.levels.end() < level {
            return Err(Refusal::TooOld { node, level, known: *theirs.levels.end() });
        }
        if self.removed.contains(&node) {
            return Err(Refusal::Removed { node });
        }
        match self.directories.get(&node) {
            Some(known) if *known != theirs.uuid => {
                Err(Refusal::OtherDirectory { node, known: *known, theirs: theirs.uuid })
            }
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hello(cluster: Option<u8>, node: Option<u64>, uuid: u8) -> Hello {
        Hello {
            cluster: cluster.map(|byte| ClusterId::from_bytes([byte; 16])),
            node: node.map(NodeId::new),
            ..Hello::new(NodeUuid::from_bytes([uuid; 16]))
        }
    }

    #[test]
    fn a_greeting_is_read_as_written() {
        for sent in [hello(None, None, 1), hello(Some(2), Some(3), 4), hello(Some(2), None, 4)] {
            assert_eq!(decode(encode(&sent), Some(&introduce(&sent))), Ok(sent.clone()));
            let first_release = FeatureLevel::ZERO..=FeatureLevel::ZERO;
            assert_eq!(decode(encode(&sent), None), Ok(Hello { levels: first_release, ..sent }));
        }
        assert_eq!(decode(Frame::default(), None), Err(Refusal::NoHello));
        assert_eq!(decode(bytes::Bytes::from_static(b"GET / HTTP/1.1\r\n").into(), None), Err(Refusal::NoHello));
        let newer = bytes::Bytes::from_static(b"HWPR\x02\x00");
        assert_eq!(decode(newer.into(), None), Err(Refusal::OtherVersion { theirs: 2 }));
    }

    /// The first release reads exactly these bytes, so connections to it depend on them.
    #[test]
    fn the_hello_has_the_bytes_of_the_first_release() {
        let bytes = encode(&hello(Some(2), Some(3), 4)).into_pieces().concat();
        let expected = [&b"HWPR\x01\x00"[..], &[1], &[2; 16], &[1, 3, 0, 0, 0, 0, 0, 0, 0], &[4; 16]].concat();
        assert_eq!(bytes, expected);
    }

    #[test]
    fn a_newer_introduction_is_read_as_far_as_it_is_known() {
        let sent = hello(Some(2), Some(3), 4);
        // Field 100, with two bytes.
        let newer = [introduce(&sent), vec![0xA2, 0x06, 0x02, 7, 7]].concat();
        assert_eq!(decode(encode(&sent), Some(&newer)), Ok(sent));
    }

    #[test]
    fn versions_that_understand_each_other_talk() {
        let (ours, level) = (hello(Some(1), Some(1), 1), FeatureLevel::new);
        let check = |range, cluster| {
            let theirs = Hello { levels: range, ..hello(Some(1), Some(2), 2) };
            Known::default().check(&ours, &theirs, cluster).map_err(|refusal| refusal.to_string())
        };
        assert_eq!(check(level(0)..=level(0), level(0)), Ok(()), "the first release, while nothing new is written");
        assert_eq!(check(level(0)..=level(9), level(1)), Ok(()), "a newer one that still writes what this one reads");
        assert!(check(level(0)..=level(0), level(1)).unwrap_err().contains("node 2 supports levels up to 0"));
        let known = format!("levels 98 to 99, this node 0 to {}", FeatureLevel::NEWEST);
        assert!(check(level(98)..=level(99), level(1)).unwrap_err().contains(&known));
    }

    #[test]
    fn strangers_are_refused_by_name() {
        let node = NodeId::new;
        let known = Known { directories: [(node(2), NodeUuid::from_bytes([2; 16]))].into(), removed: [node(3)].into() };
        let ours = hello(Some(1), Some(1), 1);
        let check = |theirs| known.check(&ours, &theirs, FeatureLevel::ZERO).map_err(|refusal| refusal.to_string());
        assert_eq!(check(hello(Some(1), Some(2), 2)), Ok(()));
        assert_eq!(check(hello(None, None, 9)), Ok(()), "it may ask to join");
        assert_eq!(check(hello(Some(1), Some(4), 9)), Ok(()), "not known yet");
        assert!(check(hello(Some(2), Some(2), 2)).unwrap_err().contains("belongs to cluster 02020202"));
        assert!(check(hello(Some(1), Some(2), 9)).unwrap_err().contains("a different data directory"));
        assert!(check(hello(Some(1), Some(3), 3)).unwrap_err().contains("was removed"));
    }
}
