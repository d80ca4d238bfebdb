//! Golden transcripts of queues: each file in `tests/queue_scripts` holds commands to one queue, each followed by the
//! resulting records and answers. Records and images are encoded and decoded. Time advances only by `wait` and `wall`.
//!
//! A line that starts with `>` is a command, the lines below it are its result, and `#` starts a comment. After an
//! intended change, run with `HIGHWATER_UPDATE_SCRIPTS=1` and review the difference before you commit it.
//!
//! A token is an offset and the number of its lease, such as `5#2`; `5` alone is the newest lease of that message.

use crate::queue_script::Script;
use highwater_golden::script::replay_all;

#[test]
fn every_script_runs_as_it_is_written() {
    replay_all(env!("CARGO_MANIFEST_DIR"), "tests/queue_scripts", 10, Script::default, Script::run);
}
