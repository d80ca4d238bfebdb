//! Objects that no catalog lists, and that therefore end with their own checksum.

use bytes::Bytes;
use highwater_bucket::Bucket;
use highwater_types::wire::{self, DecodeError, Value, malformed};

use crate::TierError;

/// Returns the parts of the object for a value.
pub fn encode(format: u8, value: &impl Value) -> Vec<Bytes> {
    let content = wire::encode(format, value);
    let checksum = Bytes::copy_from_slice(&crc32fast::hash(&content).to_le_bytes());
    vec![content, checksum]
}

/// Checks an object, and returns its value. `known` is the newest format that this version knows.
pub fn decode<T: Value>(known: u8, object: &[u8]) -> Result<T, DecodeError> {
    match object.split_last_chunk() {
        Some((content, checksum)) if crc32fast::hash(content).to_le_bytes() == *checksum => {
            wire::decode(known, content)
        }
        _ => Err(malformed("the checksum does not match")),
    }
}

/// Uploads an object under a new key and reads it back. If it has changed, it is deleted.
pub async fn store(bucket: &Bucket, key: &str, parts: Vec<Bytes>) -> Result<(), TierError> {
    bucket.put(key, parts.clone()).await?;
    if bucket.get(key).await? == parts.concat() {
        return Ok(());
    }
    bucket.delete(key).await?;
    Err(TierError::NotVerified { key: key.to_owned() })
}
