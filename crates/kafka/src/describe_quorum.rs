//! `DescribeQuorum`: the Raft group of the cluster's metadata. Its offsets are counts of entries.

use highwater_service::topics::{Quorum, QuorumMember};
use highwater_types::Timestamp;

use crate::call::Call;
use crate::context::{Context, node_number};
use crate::error::{KafkaCode, Refusal, code_of};
use crate::fault::cluster_refusal;
use crate::wire::{Malformed, Reader, Writer};

const METADATA_TOPIC: &str = "__cluster_metadata";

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
    let topic = found.ok().map(|quorum| (METADATA_TOPIC.to_owned(), vec![quorum]));
    body.topics(topic, |body, quorum| write(body, call.version, quorum));
    body.tags();
    Ok(body)
}

fn write(body: &mut Writer, version: i16, quorum: Quorum) {
    body.i32(0);
    body.i16(KafkaCode::NONE.number());
    body.i32(node_number(quorum.leader));
    body.i32(quorum.epoch.get());
    body.i64(quorum.committed_entries.cast_signed());
    let (voters, observers): (Vec<_>, Vec<_>) = quorum.members.into_iter().partition(|member| member.is_voter);
    for members in [voters, observers] {
        body.structs(members, |body, QuorumMember { node, entries, heard_at, .. }| {
            body.i32(node_number(node));
            body.i64(entries.cast_signed());
            if version >= 1 {
                body.i64(heard_at.map_or(-1, Timestamp::as_ms));
                body.i64(heard_at.filter(|_| entries >= quorum.committed_entries).map_or(-1, Timestamp::as_ms));
            }
        });
    }
}
