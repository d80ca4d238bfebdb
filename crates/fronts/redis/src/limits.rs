//! The limits of a connection. `docs/protocols/redis.md` lists them.

use std::time::Duration;

use crate::codec::Bounds;

/// The bounds of a command.
pub(crate) const COMMAND: Bounds = Bounds { words: 1 << 17, bytes: 16 << 20 };
/// The same before a login. A token of an identity provider fits.
pub(crate) const GUEST_COMMAND: Bounds = Bounds { words: 10, bytes: 16 << 10 };
/// The bounds of all commands of a transaction together.
pub(crate) const TRANSACTION: Bounds = Bounds { words: 1 << 19, bytes: 16 << 20 };
/// The time for the login, where one is needed.
pub(crate) const LOGIN_TIMEOUT: Duration = Duration::from_secs(10);
/// What a connection may hold in each direction without a permit.
pub(crate) const FREE_BYTES: usize = 64 << 10;
/// The unread answers at which no further command is carried out.
pub(crate) const UNSENT_BYTES_MAX: usize = 64 << 20;
/// The longest wait for memory for the rest of a command.
pub(crate) const MEMORY_TIMEOUT: Duration = Duration::from_secs(5);
/// The longest key, in bytes.
pub(crate) const KEY_BYTES_MAX: usize = 1_024;
/// The most streams of one read.
pub(crate) const READ_STREAMS_MAX: usize = 1_000;
/// The size of the answer that the streams of a read share.
pub(crate) const READ_BYTES: usize = 16 << 20;
pub(crate) const DATABASES: i64 = highwater_service::streams::DATABASES as i64;
