//! Calls the module of a request's API.

use std::pin::pin;
use std::time::Duration;

use futures_util::future::BoxFuture;
use highwater_runtime::admission::BytePermit;
use highwater_service::{Waiting, holding};

use super::api::Api;
use super::call::{BadRequest, Call, Outcome, Pending};
use super::context::Context;
use super::fetch::SessionSlot;
use super::wire::{Malformed, Writer};
use super::{
    acls, alter_configs, alter_partition_reassignments, create_partitions, create_topics, delete_records,
    delete_topics, describe_cluster, describe_configs, describe_log_dirs, describe_producers, describe_quorum,
    describe_topic_partitions, elect_leaders, fetch, groups, incremental_alter_configs, init_producer_id,
    list_config_resources, list_offsets, list_partition_reassignments, metadata, offset_for_leader_epoch, produce,
    quotas, scram_credentials, share, transactions,
};

/// An element of four bytes takes about 512 with its result.
const DECODED_GROWTH: usize = 128;
/// A fetch that waits takes about so many times the permit of its frame.
const FETCH_GROWTH: usize = 6;
/// The wait of a fetch that holds the memory of other requests. With none at all, its client would ask without a pause.
const SHORT_WAIT: Duration = Duration::from_millis(100);

/// The sessions that end with a connection.
#[derive(Default)]
pub(super) struct Sessions {
    pub(super) fetch: SessionSlot,
    share: highwater_service::ShareSessions,
    pub(super) stalls: transactions::stalls::Stalls,
}

/// Accepts a request. `permit` covers its bytes.
pub(super) async fn accept(
    mut call: Call,
    permit: BytePermit,
    context: &Context,
    sessions: &mut Sessions,
) -> Result<Pending, BadRequest> {
    let envelope = call.envelope();
    // Those that wait for records or for each other give up the permit, which the user's other requests need.
    let outcome = match call.api {
        Api::Produce => return Ok(produce::accept(call, permit, context).await?),
        Api::JoinGroup => envelope.seal(Box::pin(groups::join::answer(call, permit, context)).await?),
        Api::SyncGroup => envelope.seal(Box::pin(groups::sync::answer(call, permit, context)).await?),
        Api::Fetch | Api::ShareFetch => {
            let bytes = permit.bytes() * FETCH_GROWTH;
            let memory = if let Ok(memory) = context.client.admit_waiting(Waiting::Fetches, bytes) {
                drop(permit);
                Ok(memory)
            } else {
                call.wait_max = SHORT_WAIT;
                context.client.admit_decoded(bytes).await
            };
            let Ok(_memory) = memory else { return Ok(Pending::Ready(Outcome::Close)) };
            envelope.seal(answer(call, context, sessions).await?)
        }
        _ => {
            let Ok(_decoded) = context.client.admit_decoded(call.body.unread_bytes() * DECODED_GROWTH).await else {
                return Ok(Pending::Ready(Outcome::Close));
            };
            sessions.stalls.note_request(&call);
            let body = context.client.in_turn(pin!(answer(call, context, sessions))).await?;
            drop(permit);
            if sessions.stalls.has_stopped_searching() {
                return Ok(Pending::Ready(Outcome::Close));
            }
            with_memory(envelope.seal(body), context).await
        }
    };
    Ok(Pending::Ready(outcome))
}

/// Has the last piece of an answer hold the memory of all.
async fn with_memory(outcome: Outcome, context: &Context) -> Outcome {
    let Outcome::Answer(mut pieces) = outcome else { return outcome };
    let Ok(permit) = context.front.reader_memory.admit_answer(context.client.holder(), &pieces).await else {
        return Outcome::Close;
    };
    if let Some(permit) = permit
        && let Some(last) = pieces.pop()
    {
        pieces.push(holding(last, permit));
    }
    Outcome::Answer(pieces)
}

type Answer<'a> = BoxFuture<'a, Result<Writer, Malformed>>;

fn ready(answer: Result<Writer, Malformed>) -> Answer<'static> {
    Box::pin(std::future::ready(answer))
}

/// Each API has a future of its own, so that a request does not allocate the size of the largest.
fn answer<'a>(call: Call, context: &'a Context, sessions: &'a mut Sessions) -> Answer<'a> {
    match call.api {
        // Handled before: the first three take their permits along, and the others need no login.
        Api::Produce
        | Api::JoinGroup
        | Api::SyncGroup
        | Api::ApiVersions
        | Api::SaslHandshake
        | Api::SaslAuthenticate => ready(Err(Malformed::Null)),
        Api::Fetch => Box::pin(fetch::answer(call, context, &mut sessions.fetch)),
        Api::ShareFetch | Api::ShareAcknowledge => Box::pin(share::records::answer(call, context, &mut sessions.share)),
        Api::DescribeForStandby => Box::pin(super::describe_for_standby::answer(call, context)),
        Api::ShareGroupHeartbeat => Box::pin(share::members::heartbeat(call, context)),
        Api::ShareGroupDescribe => Box::pin(share::members::describe(call, context)),
        Api::DescribeShareGroupOffsets => Box::pin(share::offsets::describe(call, context)),
        Api::AlterShareGroupOffsets => Box::pin(share::offsets::alter(call, context)),
        Api::DeleteShareGroupOffsets => Box::pin(share::offsets::delete(call, context)),
        Api::ListOffsets => Box::pin(list_offsets::answer(call, context)),
        Api::Metadata => Box::pin(metadata::answer(call, context)),
        Api::OffsetCommit | Api::TxnOffsetCommit => Box::pin(groups::offset_commit::answer(call, context)),
        Api::OffsetFetch => Box::pin(groups::offset_fetch::answer(call, context)),
        Api::FindCoordinator => Box::pin(groups::find_coordinator::answer(call, context, &mut sessions.stalls)),
        Api::Heartbeat => Box::pin(groups::heartbeat::answer(call, context)),
        Api::LeaveGroup => Box::pin(groups::leave::answer(call, context)),
        Api::DescribeGroups => Box::pin(groups::describe::answer(call, context)),
        Api::ConsumerGroupHeartbeat => Box::pin(groups::consumer_heartbeat::answer(call, context)),
        Api::ConsumerGroupDescribe => Box::pin(groups::consumer_describe::answer(call, context)),
        Api::ListGroups => Box::pin(groups::list::answer(call, context)),
        Api::DeleteGroups => Box::pin(groups::delete::answer(call, context)),
        Api::OffsetDelete => Box::pin(groups::offset_delete::answer(call, context)),
        Api::AddPartitionsToTxn => Box::pin(transactions::producer::add_partitions(call, context)),
        Api::AddOffsetsToTxn => Box::pin(transactions::producer::add_offsets(call, context)),
        Api::EndTxn => Box::pin(transactions::producer::end(call, context)),
        Api::WriteTxnMarkers => Box::pin(transactions::admin::write_markers(call, context)),
        Api::DescribeTransactions => Box::pin(transactions::admin::describe(call, context)),
        Api::ListTransactions => Box::pin(transactions::admin::list(call, context)),
        Api::DescribeQuorum => Box::pin(describe_quorum::answer(call, context)),
        Api::CreateTopics => Box::pin(create_topics::answer(call, context)),
        Api::DeleteRecords => Box::pin(delete_records::answer(call, context)),
        Api::DeleteTopics => Box::pin(delete_topics::answer(call, context)),
        Api::InitProducerId => Box::pin(init_producer_id::answer(call, context)),
        Api::OffsetForLeaderEpoch => Box::pin(offset_for_leader_epoch::answer(call, context)),
        Api::DescribeAcls => ready(acls::describe(call, context)),
        Api::CreateAcls => Box::pin(acls::create(call, context)),
        Api::DeleteAcls => Box::pin(acls::delete(call, context)),
        Api::DescribeConfigs => Box::pin(describe_configs::answer(call, context)),
        Api::AlterConfigs => Box::pin(alter_configs::answer(call, context)),
        Api::IncrementalAlterConfigs => Box::pin(incremental_alter_configs::answer(call, context)),
        Api::DescribeLogDirs => ready(describe_log_dirs::answer(call, context)),
        Api::ElectLeaders => Box::pin(elect_leaders::answer(call, context)),
        Api::AlterPartitionReassignments => Box::pin(alter_partition_reassignments::answer(call, context)),
        Api::ListPartitionReassignments => ready(list_partition_reassignments::answer(call, context)),
        Api::CreatePartitions => Box::pin(create_partitions::answer(call, context)),
        Api::DescribeClientQuotas => ready(quotas::describe(call, context)),
        Api::AlterClientQuotas => Box::pin(quotas::alter(call, context)),
        Api::DescribeUserScramCredentials => ready(scram_credentials::describe(call, context)),
        Api::AlterUserScramCredentials => Box::pin(scram_credentials::alter(call, context)),
        Api::DescribeCluster => ready(describe_cluster::answer(call, context)),
        Api::DescribeProducers => Box::pin(describe_producers::answer(call, context)),
        Api::ListConfigResources => ready(list_config_resources::answer(call, context)),
        Api::DescribeTopicPartitions => Box::pin(describe_topic_partitions::answer(call, context)),
    }
}
