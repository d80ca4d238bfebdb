//! Decodes arbitrary bytes as records of consumer groups, and as a snapshot of them.
//!
//! Finds panics, excessive memory use, and data that changes when it is encoded again.
#![no_main]

use highwater_groups::consumer::{GroupsImage, record};
use highwater_types::LogIndex;
use libfuzzer_sys::fuzz_target;

fuzz_target!(|data: &[u8]| {
    if let Ok(records) = record::decode(data) {
        assert_eq!(record::decode(&record::encode(&records)).as_deref(), Ok(records.as_slice()));
        let mut image = GroupsImage::default();
        image.replay_entry(LogIndex::new(1), &records);
        check(&image);
    }
    if let Ok(image) = GroupsImage::from_bytes(data) {
        check(&image);
    }
});

/// Checks that an image does not change when it is encoded and decoded.
fn check(image: &GroupsImage) {
    let bytes = image.to_bytes();
    let again = GroupsImage::from_bytes(&bytes).map(|again| again.to_bytes());
    assert_eq!(again.as_deref(), Ok(&bytes[..]));
}
