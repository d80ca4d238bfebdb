//! `DescribeForStandby`: Highwater's own request, with which a standby reads definitions and the state of queues.

use super::call::Call;
use super::context::Context;
use super::wire::{Malformed, Writer};

pub(super) async fn answer(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    let answered = context.client.answer_standby(call.body.bytes()?).await;
    let mut body = call.writer();
    body.nullable_text(answered.as_ref().err().map(|error| error.message.as_str()));
    body.slices(answered.into_iter().collect());
    Ok(body)
}
