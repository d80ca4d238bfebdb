//! Parses arbitrary bytes as a request of SQS, in the Query protocol and in JSON.
//!
//! Finds panics, trees beyond the limit, and parameters that change when they are encoded and parsed again.
#![no_main]

// The crate of this file would bring the whole broker into the build.
#[path = "../../crates/fronts/sqs/src/tree.rs"]
mod tree;

use libfuzzer_sys::fuzz_target;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use tree::{NODES_MAX, Node};

fuzz_target!(|data: &[u8]| {
    if let Ok(root) = tree::of_json(data) {
        assert!(nodes_below(&root) <= NODES_MAX);
    }
    if let Ok(root) = tree::of_query(&[data]) {
        assert!(nodes_below(&root) <= NODES_MAX);
        assert_eq!(tree::of_query(&[form_of(&root, &[]).as_bytes()]), Ok(root));
    }
});

fn nodes_below(node: &Node) -> usize {
    match node {
        Node::Null | Node::Text(_) => 0,
        Node::List(items) => items.iter().map(|item| 1 + nodes_below(item)).sum(),
        Node::Members(members) => members.iter().map(|(_, member)| 1 + nodes_below(member)).sum(),
    }
}

fn form_of(node: &Node, path: &[&str]) -> String {
    let encoded = |text: &str| utf8_percent_encode(text, NON_ALPHANUMERIC).to_string();
    match node {
        Node::Text(text) => format!("{}={}&", encoded(&path.join(".")), encoded(text)),
        Node::Members(members) => members.iter().map(|(name, it)| form_of(it, &[path, &[name]].concat())).collect(),
        Node::Null | Node::List(_) => panic!("a form has only texts and members"),
    }
}
