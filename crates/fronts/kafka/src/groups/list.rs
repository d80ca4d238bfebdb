//! `ListGroups`: lists the groups that this node coordinates. Clients send it to every node.

use crate::call::Call;
use crate::context::Context;
use crate::error::code_of;
use crate::rejection::rejected;
use crate::wire::{Malformed, Reader, Writer};

pub(crate) async fn answer(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    let version = call.version;
    let states = if version >= 4 { call.body.array(Reader::text)? } else { Vec::new() };
    let types = if version >= 5 { call.body.array(Reader::text)? } else { Vec::new() };
    call.body.tags()?;
    let mut groups = context.client.list_coordinated_groups().await.map_err(rejected);
    if let Ok(groups) = &mut groups {
        let selects =
            |all: &[String], name: &str| all.is_empty() || all.iter().any(|one| one.eq_ignore_ascii_case(name));
        groups.retain(|listing| selects(&states, &listing.state) && selects(&types, listing.kind));
    }
    let mut body = call.writer();
    if version >= 1 {
        body.i32(0);
    }
    body.i16(code_of(&groups));
    body.structs(groups.unwrap_or_default(), |body, listing| {
        body.text(&listing.group);
        body.text(&listing.protocol_type);
        if version >= 4 {
            body.text(&listing.state);
        }
        if version >= 5 {
            body.text(listing.kind);
        }
    });
    body.tags();
    Ok(body)
}
