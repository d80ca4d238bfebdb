//! Keeps a node from handing the bytes of a client to a parser without bounds. See `docs/adr/176`.
//!
//! Clippy's `disallowed-methods` cannot do this. It does not see `text.parse()`, and many files allow it for the clock.

use crate::tidy::sources;

/// Calls that build a tree, a pattern or a table of any size, and what to use instead.
const UNBOUNDED: [(&str, &str); 10] = [
    ("serde_json::from_s", "highwater_json::read"),
    ("serde_json::from_reader", "highwater_json::read"),
    ("Deserializer::from_s", "highwater_json::View"),
    ("parse::<Value>", "highwater_json::read"),
    ("parse::<Json>", "highwater_json::read"),
    ("parse::<serde_json", "highwater_json::read"),
    ("axum::Json", "the Json of api::extract"),
    ("Regex::new(", "highwater_routing::pattern"),
    ("RegexBuilder", "highwater_routing::pattern"),
    ("DynamicMessage::decode", "protobuf::bounded::decode"),
];

/// The beginnings of the paths that may have such calls.
const EXEMPT: [&str; 12] = [
    // These are not part of a node.
    "crates/apps/cli/",
    "crates/apps/client/",
    // These count while they read, or before.
    "crates/base/json/",
    "crates/base/notation/src/message.rs",
    "crates/api/schemas/src/protobuf/bounded.rs",
    "crates/fronts/http/src/api/publish/batch.rs",
    "crates/fronts/redis/src/fields.rs",
    "crates/fronts/sqs/src/tree.rs",
    // It reads only a string.
    "crates/base/notation/src/condition/syntax.rs",
    // It compiles only the policies that earlier releases have stored.
    "crates/logic/routing/src/topology/policy/pattern.rs",
    // These read the node's own settings.
    "crates/apps/server/src/config/layer.rs",
    "crates/api/core/src/login/certificates.rs",
];

fn faults_of(source: &str) -> Vec<String> {
    let code = source.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
    let found = UNBOUNDED.iter().filter(|(call, _)| code.contains(call));
    let mut faults: Vec<_> = found.map(|(call, instead)| format!("has {call}; use {instead}")).collect();
    if code.contains("serde_json") && code.contains(".parse()") {
        faults.push("has a .parse() that may build a tree of JSON; name its type, as in .parse::<u32>()".to_owned());
    }
    faults
}

#[test]
fn a_node_parses_only_through_the_bounded_functions() {
    let mut faults = Vec::new();
    for (path, source) in sources() {
        let is_product = path.starts_with("crates/") && path.contains("/src/") && !path.contains("/tests");
        if is_product && !EXEMPT.iter().any(|start| path.starts_with(start)) {
            faults.extend(faults_of(&source).iter().map(|fault| format!("{path} {fault}")));
        }
    }
    assert!(faults.is_empty(), "{faults:#?}");
}

#[test]
fn the_rule_sees_a_direct_call_and_an_inferred_one() {
    assert_eq!(faults_of("serde_json::from_slice(body)").len(), 1);
    assert_eq!(faults_of("let tree: serde_json::Value = text.parse()?;").len(), 1);
}
