//! `OffsetDelete`: deletes committed offsets of a consumer group in topics that none of its members reads.

use crate::call::Call;
use crate::context::Context;
use crate::error::code_of;
use crate::rejection::rejected;
use crate::wire::{Malformed, Reader, Writer};

pub(crate) async fn answer(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    let group = call.body.text()?;
    let topics = call.body.array(Reader::topic_partitions)?;
    let deleted = context.client.delete_group_offsets(&group, topics).await.map_err(rejected);
    let mut body = call.writer();
    body.i16(code_of(&deleted));
    body.i32(0);
    // If the whole request is rejected, the answer lists no partitions.
    body.topics(deleted.unwrap_or_default(), |body, (partition, deleted)| {
        body.i32(partition);
        body.i16(code_of(&deleted.map_err(rejected)));
    });
    Ok(body)
}
