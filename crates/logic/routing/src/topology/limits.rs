//! The limits on definitions. Every node keeps all of them in memory, and each snapshot of the metadata contains them.
//!
//! The limits on their number and size are the share of one user. The cluster has a quarter more.

use highwater_types::wire;

use super::failed;
use crate::refusal::Refusal;
use crate::table::Table;

/// The most virtual hosts of a cluster.
pub const VHOSTS_MAX: usize = 1_000;
/// The most exchanges of a user.
pub const EXCHANGES_MAX: usize = 100_000;
/// The most queues of a user.
pub const QUEUES_MAX: usize = 100_000;
/// The most bindings of a user.
pub const BINDINGS_MAX: usize = 250_000;
/// The size of a user's encoded definitions from which no further one is accepted.
pub const DEFINITIONS_BYTES_MAX: usize = 32 << 20;
/// The same for the memory of their arguments and of long binding keys.
pub const DEFINITIONS_MEMORY_MAX: usize = 128 << 20;
/// The longest name or binding key, in bytes. AMQP cannot carry a longer one.
pub const NAME_BYTES_MAX: usize = 255;
/// The largest size of the encoded arguments of one definition.
pub const ARGUMENTS_BYTES_MAX: usize = 16 << 10;
/// The same for a topic or a subscription of SNS, whose filter policy alone may have 256 KiB.
pub const SNS_ARGUMENTS_BYTES_MAX: usize = (256 << 10) + ARGUMENTS_BYTES_MAX;
/// In memory, arguments may take this many times their encoded limit. A value of one byte takes 40 there.
const ARGUMENTS_MEMORY_FACTOR: usize = 4;
/// The most routing keys in each of the headers `CC` and `BCC`.
pub const EXTRA_KEYS_MAX: usize = 1_000;
/// The most policies of a cluster. Each new queue is compared with all those of its virtual host.
pub const POLICIES_MAX: usize = 2_000;
/// The most memory of their compiled patterns, and the share of one virtual host.
pub const PATTERNS_BYTES_MAX: usize = 16 << 20;
pub const VHOST_PATTERNS_BYTES_MAX: usize = 2 << 20;
/// The most steps for comparing one name with all policies of its virtual host, which take about a millisecond.
pub const NAME_STEPS_MAX: usize = 250_000;
/// The same for all names of one user in a virtual host, and for those of all users. Each start of a node repeats them.
pub const USER_STEPS_MAX: usize = 100_000_000;
pub const VHOST_STEPS_MAX: usize = USER_STEPS_MAX + USER_STEPS_MAX / 4;
/// The longest pattern of a policy, and the longest description or list of tags of a virtual host, in bytes.
pub const TEXT_BYTES_MAX: usize = 4 << 10;

pub(super) fn encoded_bytes(value: &impl wire::Value) -> usize {
    let mut out = Vec::new();
    value.encode(&mut out);
    out.len()
}

pub(super) fn check_name(what: &str, name: &str) -> Result<(), Refusal> {
    check_size(what, name.len(), NAME_BYTES_MAX)
}

pub(super) fn check_arguments(arguments: &Table, bytes_max: usize) -> Result<(), Refusal> {
    if !arguments.is_encodable() {
        return Err(failed("the arguments are nested too deeply, or have a name of more than 255 bytes"));
    }
    check_size("table of arguments", encoded_bytes(arguments), bytes_max)?;
    check_size("decoded table of arguments", arguments.size(), bytes_max * ARGUMENTS_MEMORY_FACTOR)
}

pub(super) fn check_size(what: &str, bytes: usize, max: usize) -> Result<(), Refusal> {
    if bytes > max { Err(failed(format!("the {what} has {bytes} bytes, and the limit is {max}"))) } else { Ok(()) }
}

pub(super) fn check_room(what: &str, used: usize, max: usize) -> Result<(), Refusal> {
    if used >= max {
        let text = format!("the cluster has reached the limit of {max} {what}; delete unused ones");
        return Err(failed(text));
    }
    Ok(())
}
