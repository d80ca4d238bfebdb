//! `DeleteGroups`: deletes consumer groups without members, with their committed offsets.

use std::collections::BTreeSet;

use tokio::task::coop::consume_budget;

use crate::call::Call;
use crate::context::Context;
use crate::error::{code_of, message_of};
use crate::rejection::rejected;
use crate::wire::{Malformed, Reader, Writer};

pub(crate) async fn answer(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    let groups = call.body.array(Reader::text)?;
    call.body.tags()?;
    // A group that the request names twice is deleted once and answered once.
    let groups: BTreeSet<String> = groups.into_iter().collect();
    let mut results = Vec::with_capacity(groups.len());
    for group in groups {
        consume_budget().await;
        let deleted = context.client.delete_coordinated_group(&group).await.map_err(rejected);
        results.push((group, deleted));
    }
    let mut body = call.writer();
    body.i32(0);
    body.structs(results, |body, (group, deleted)| {
        body.text(&group);
        body.i16(code_of(&deleted));
        if call.version >= 3 {
            body.nullable_text(message_of(&deleted));
        }
    });
    body.tags();
    Ok(body)
}
