//! The introduction of a greeting as an HTTP/2 header, which older nodes ignore.

use tonic::codegen::http::HeaderMap;
use tonic::metadata::{BinaryMetadataValue, MetadataMap};

use super::INTRODUCTION_HEADER;
use crate::peer::hello::{self, Hello};

/// Adds the introduction of a node.
pub(super) fn add(hello: &Hello, headers: &mut HeaderMap) {
    let mut metadata = MetadataMap::new();
    metadata.insert_bin(INTRODUCTION_HEADER, BinaryMetadataValue::from_bytes(&hello::introduce(hello)));
    headers.extend(metadata.into_headers());
}

/// Returns the introduction of the other side, if it sent one.
pub(super) fn read(headers: &HeaderMap) -> Option<Vec<u8>> {
    let mut only = HeaderMap::new();
    only.insert(INTRODUCTION_HEADER, headers.get(INTRODUCTION_HEADER)?.clone());
    let value = MetadataMap::from_headers(only).get_bin(INTRODUCTION_HEADER)?.to_bytes();
    value.ok().map(|bytes| bytes.to_vec())
}
