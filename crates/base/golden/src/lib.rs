//! Golden files for tests: scripts that are replayed, and encoded data in hexadecimal digits.
//!
//! Owns: comparing results with the stored files, and updating the files if `HIGHWATER_UPDATE_SCRIPTS` is set. After an
//! intended change, set the variable and review the difference before committing it. Never: interprets a script or a
//! format.
#![allow(clippy::unwrap_used, clippy::panic, reason = "a test fails by panicking")]
#![allow(clippy::disallowed_methods, reason = "reads and writes the tests' own files")]

pub mod hex;
pub mod script;

fn is_update() -> bool {
    std::env::var_os("HIGHWATER_UPDATE_SCRIPTS").is_some()
}
