//! `Heartbeat`: reports that a member is alive. The answer says whether the member has to join again.

use super::read_membership;
use crate::call::Call;
use crate::context::Context;
use crate::error::code_of;
use crate::rejection::rejected;
use crate::wire::{Malformed, Writer};

pub(crate) async fn answer(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    let version = call.version;
    let (group, by) = (call.body.text()?, read_membership(&mut call.body, version >= 3)?);
    call.body.tags()?;
    let accepted = context.client.heartbeat(&group, &by).await.map_err(rejected);
    let mut body = call.writer();
    if version >= 1 {
        body.i32(0);
    }
    body.i16(code_of(&accepted));
    body.tags();
    Ok(body)
}
