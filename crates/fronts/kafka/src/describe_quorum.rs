//! `DescribeQuorum`: the Raft group of the cluster's metadata. Its offsets are counts of entries.

use highwater_service::topics::{ClusterView, Quorum, QuorumMember};
use highwater_types::{NodeUuid, Timestamp, TopicId};

use crate::call::Call;
use crate::context::{Broker, Context, node_number};
use crate::error::{KafkaCode, Refusal, code_of, message_of};
use crate::fault::cluster_refusal;
use crate::wire::{Malformed, Reader, Writer};

const METADATA_TOPIC: &str = "__cluster_metadata";
/// The name under which `advertised.listeners` reports the listener without a name.
const MAIN_LISTENER: &str = "PLAINTEXT";

pub(super) async fn answer(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    let topics = call.body.topics(Reader::i32)?;
    call.body.tags()?;
    let found = async {
        let quorum = context.client.describe_quorum().await.map_err(cluster_refusal)?;
        if topics != [(METADATA_TOPIC.to_owned(), vec![0])] {
            return Err(Refusal::new(KafkaCode::UNKNOWN_TOPIC_OR_PARTITION, "only the metadata has a quorum"));
        }
        let no_leader = || Refusal::new(KafkaCode::NOT_LEADER_OR_FOLLOWER, "the cluster has no controller");
        quorum.ok_or_else(no_leader)
    };
    let (found, mut body) = (found.await, call.writer());
    body.i16(code_of(&found));
    if call.version >= 2 {
        body.nullable_text(message_of(&found));
    }
    let cluster = context.client.cluster_view();
    let mut voters = Broker::all_of(&cluster, call.listener.as_deref());
    let members = found.as_ref().map_or(&[][..], |quorum| &quorum.members);
    voters.retain(|broker| members.iter().any(|member| member.node == broker.node && member.is_voter));
    let topic = found.ok().map(|quorum| (METADATA_TOPIC.to_owned(), vec![quorum]));
    body.topics(topic, |body, quorum| write(body, call.version, quorum, &cluster));
    if call.version >= 2 {
        let listener = call.listener.as_deref().unwrap_or(MAIN_LISTENER);
        body.structs(voters, |body, voter| write_address(body, listener, &voter));
    }
    body.tags();
    Ok(body)
}

fn write(body: &mut Writer, version: i16, quorum: Quorum, cluster: &ClusterView) {
    body.i32(0);
    body.i16(KafkaCode::NONE.number());
    if version >= 2 {
        body.nullable_text(None);
    }
    body.i32(node_number(quorum.leader));
    body.i32(quorum.epoch.get());
    body.i64(quorum.committed_entries.cast_signed());
    let (voters, observers): (Vec<_>, Vec<_>) = quorum.members.into_iter().partition(|member| member.is_voter);
    for members in [voters, observers] {
        body.structs(members, |body, QuorumMember { node, entries, heard_at, .. }| {
            body.i32(node_number(node));
            if version >= 2 {
                // All UUIDs have the same encoding.
                body.topic_id(TopicId::from_bytes(cluster.directory_of(node).map_or([0; 16], NodeUuid::to_bytes)));
            }
            body.i64(entries.cast_signed());
            if version >= 1 {
                body.i64(heard_at.map_or(-1, Timestamp::as_ms));
                body.i64(heard_at.filter(|_| entries >= quorum.committed_entries).map_or(-1, Timestamp::as_ms));
            }
        });
    }
}

/// Writes the address of a voter for Kafka's clients, because its address for other nodes is of no use to them.
fn write_address(body: &mut Writer, listener: &str, voter: &Broker) {
    body.i32(node_number(voter.node));
    body.structs([listener], |body, name| {
        body.text(name);
        body.text(&voter.host);
        body.i16(u16::try_from(voter.port).unwrap_or(0).cast_signed());
    });
}
