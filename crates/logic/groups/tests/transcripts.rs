//! Golden transcripts: each file in `tests/scripts` holds commands to one coordinator, each followed by the resulting
//! records and answers, or by the ticket under which it waits. Records and images are encoded and decoded. Time
//! advances only by `wait`.
//!
//! A line that starts with `>` is a command, the lines below it are its result, and `#` starts a comment. After an
//! intended change, run with `HIGHWATER_UPDATE_SCRIPTS=1` and review the difference before you commit it.
//!
//! A member id is a name and a number, such as `a#1` for the first nonce; a topic is identified by its name.

use crate::script::Script;
use highwater_golden::script::replay_all;

#[test]
fn every_script_runs_as_it_is_written() {
    replay_all(env!("CARGO_MANIFEST_DIR"), "tests/scripts", 10, Script::default, Script::run);
}
