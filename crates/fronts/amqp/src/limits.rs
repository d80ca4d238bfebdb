//! The limits of a connection. The pages in `docs/protocols` state them for users.

use std::time::Duration;

use highwater_routing::message::BODY_BYTES_MAX;

/// The time that a client has from its first byte until its connection is open, or with AMQP 1.0 until it has logged in.
pub(crate) const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// The time that a client of AMQP 1.0 has after its login to open the connection. Qpid JMS logs in at once, but opens a
/// connection only when the program first uses it.
pub(crate) const FIRST_USE_TIMEOUT: Duration = Duration::from_secs(24 * 60 * 60);
/// The size of a frame during the handshake, which leaves room for a large token.
pub(crate) const HANDSHAKE_FRAME_BYTES_MAX: u32 = 64 << 10;

/// The size of a frame. A client may choose less.
pub(crate) const FRAME_BYTES_MAX: u32 = 128 << 10;
/// The number of open channels. A client may choose fewer.
pub(crate) const CHANNELS_MAX: u16 = 2_047;
/// The interval of heartbeats that the node proposes. The client decides.
pub(crate) const HEARTBEAT_SECONDS: u16 = 60;

/// The announced size of all incomplete messages. Beyond it, the connection is closed.
pub(crate) const PARTIAL_BYTES_MAX: usize = 4 * BODY_BYTES_MAX;
/// The received bytes of incomplete messages that do not count against the node's budget for large messages.
pub(crate) const PARTIAL_BYTES_FREE: usize = 1 << 20;
/// The incomplete messages, and the waiting commands, that a connection may have without any budget of the node. With these,
/// small messages and acks go on while its user's share is used up.
pub(crate) const UNCOUNTED_BYTES_MAX: usize = 32 << 10;
/// The methods and messages that wait for their channels. Beyond it, the socket is not read. So this is also how far acks
/// can overtake the messages of a blocked publisher.
pub(crate) const BACKLOG_BYTES_MAX: usize = 2 << 20;
/// The messages that are published and not yet stored. Beyond it, the publisher waits.
pub(crate) const UNCONFIRMED_BYTES_MAX: usize = 16 << 20;
/// The frames that wait for the socket. Beyond it, deliveries and answers wait.
pub(crate) const UNSENT_BYTES_MAX: usize = 256 << 10;

/// A publisher is told that it is blocked once it has waited this long. Shorter waits are normal under load, and some
/// clients fail their calls while they are blocked.
pub(crate) const BLOCKED_AFTER: Duration = Duration::from_secs(1);

/// The links of a session of AMQP 1.0.
pub(crate) const LINKS_MAX: u32 = 4_096;
/// Its open transactions.
pub(crate) const TRANSACTIONS_MAX: usize = 16;
/// The bytes of the name of a link, of an address, and of a container id.
pub(crate) const LINK_NAME_BYTES_MAX: usize = 1_024;
/// The size of an encoded message of AMQP 1.0.
pub(crate) const MESSAGE_BYTES_MAX: usize = BODY_BYTES_MAX;
/// The shortest idle timeout that a client may have, because each heartbeat costs the node a write.
pub(crate) const IDLE_TIMEOUT_MS_MIN: u32 = 100;
