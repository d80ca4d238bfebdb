//! Decodes arbitrary bytes as commands of Redis's clients, and uses their words as patterns and numbers.
//!
//! Finds panics, commands beyond the bounds, and results that depend on the pieces in which the bytes arrive.
#![no_main]

// The crate of these files would bring the whole broker into the build.
#[path = "../../crates/fronts/redis/src/codec.rs"]
mod codec;
#[path = "../../crates/fronts/redis/src/glob.rs"]
mod glob;

use bytes::BytesMut;
use codec::{Bounds, Command, Decoder, Malformed};
use libfuzzer_sys::fuzz_target;

const BOUNDS: Bounds = Bounds { words: 20, bytes: 500 };

fuzz_target!(|data: &[u8]| {
    let Some((piece, bytes)) = data.split_first() else { return };
    let whole = decoded(bytes, usize::MAX);
    assert_eq!(decoded(bytes, 1 + usize::from(*piece)), whole);
    for command in whole.0 {
        let words: Vec<&[u8]> = (0..command.word_count()).map(|at| command.word(at).expect("it is a word")).collect();
        assert!((1..=BOUNDS.words).contains(&words.len()));
        for pair in words.windows(2) {
            assert!(!glob::matches(pair[0], pair[1]) || pair[1].starts_with(glob::fixed_start(pair[0])));
            let parsed = || std::str::from_utf8(pair[1]).ok()?.parse().ok();
            assert!(codec::integer(pair[1]).is_none_or(|number| Some(number) == parsed()));
        }
    }
});

fn decoded(bytes: &[u8], piece: usize) -> (Vec<Command>, Option<Malformed>) {
    let (mut decoder, mut input, mut commands) = (Decoder::default(), BytesMut::new(), Vec::new());
    for piece in bytes.chunks(piece) {
        input.extend_from_slice(piece);
        while let Some(next) = decoder.next(&mut input, BOUNDS).transpose() {
            match next {
                Ok(command) => commands.push(command),
                Err(fault) => return (commands, Some(fault)),
            }
        }
    }
    (commands, None)
}
