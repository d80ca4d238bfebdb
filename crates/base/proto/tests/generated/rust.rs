//! Writes the constants of the calls, and the tables from which the service, the fronts and the client make their code.

use std::fmt::Write as _;

use crate::Result;
use crate::calls::Call;

/// The operations of the service whose names differ from those of their calls. Released audit events have most of them.
const OPERATIONS: [(&str, &str); 11] = [
    ("AddOffsetsToTransaction", "add_transaction_offsets"),
    ("AddPartitionsToTransaction", "add_transaction_partitions"),
    ("Cancel", "cancel_message"),
    ("EndTransaction", "finish_transaction"),
    ("ExportDefinitions", "export_file"),
    ("ImportDefinitions", "import_file"),
    ("InitTransactions", "init_transactional_producer"),
    ("Locate", "locate_messages"),
    ("Receive", "receive_messages"),
    ("Reschedule", "reschedule_message"),
    ("Settle", "settle_messages"),
];

/// The calls whose operations check their permissions or count their answers in a way of their own.
const WITH_OWN_CODE: [&str; 16] = [
    "AddRules",
    "AlterQuota",
    "AlterTopic",
    "CreateTopic",
    "DeleteTopic",
    "DescribeMessage",
    "DescribeWebhook",
    "ExportDefinitions",
    "ImportDefinitions",
    "ListDead",
    "ListQuotas",
    "ListRules",
    "ListWebhookCalls",
    "ListWebhooks",
    "PeekQueue",
    "Receive",
];

pub(crate) fn constants(calls: &[Call]) -> Result<String> {
    let mut text = String::new();
    for call in calls {
        let types = format!("v1::{}, v1::{}", call.request.name, call.answer.name);
        let constant = call.snake_name().to_ascii_uppercase();
        writeln!(text, "pub const {constant}: Method<{types}> = Method::new({:?});", call.path())?;
    }
    Ok(text)
}

pub(crate) fn tables(calls: &[Call]) -> Result<String> {
    let simple = calls.iter().filter(|call| call.is_simple());
    let usual = simple.clone().filter(|call| !WITH_OWN_CODE.contains(&call.name.as_str()));
    let path = |call: &Call| format!("{:?}", call.path());
    let service = |call: &Call| call.service.clone();
    Ok(table("with_simple_calls", simple, path)? + &table("with_usual_operations", usual, service)?)
}

/// Returns a macro that hands the rows of these calls to another macro. Each row begins with the key of its call.
fn table<'a>(name: &str, calls: impl Iterator<Item = &'a Call>, key: fn(&Call) -> String) -> Result<String> {
    let mut text =
        format!("#[doc(hidden)]\n#[macro_export]\nmacro_rules! {name} {{\n($apply:ident) => {{ $apply! {{\n");
    for call in calls {
        let Call { comment, request, answer, .. } = call;
        let own_name = call.snake_name();
        let renamed = OPERATIONS.iter().find(|(name, _)| *name == call.name);
        let operation = renamed.map_or(own_name.as_str(), |(_, operation)| operation);
        let signature = format!("{own_name}({}) -> {}", request.name, answer.name);
        writeln!(text, "    {} {signature} = {operation}, {comment:?};", key(call))?;
    }
    Ok(text + "} };\n}\n")
}
