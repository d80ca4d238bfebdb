//! Links over gRPC: one HTTP/2 connection from each node to each peer, on which each of the two lanes is a
//! bidirectional call.
//!
//! The framing is gRPC's; the messages are our frames. Both sides use hyper directly, so that the pieces of a frame go
//! to the socket as they are (slices of the mapped log, gathered by the system call), and received frames are slices of
//! the buffers that they were read into.
//!
//! ```text
//!   POST /highwater.internal.v1.Peer/Urgent   headers both ways: the introduction; first message both ways: the hello
//!   POST /highwater.internal.v1.Peer/Bulk     after it
//! ```
//!
//! Limits: the windows below, the number of connections, and the time in which a connection has to greet. The receive
//! window of a connection is larger than that of one lane, so that an unread bulk lane leaves room for the urgent one.

mod body;
mod client;
mod introduction;
mod server;

pub use client::GrpcTransport;
pub use server::{PeerListener, serve};

use std::time::Duration;

/// The receive window of a lane. Gigabytes per second need this much in flight.
const LANE_WINDOW_BYTES: u32 = 16 << 20;
/// The receive window of both lanes together.
const CONNECTION_WINDOW_BYTES: u32 = LANE_WINDOW_BYTES + (2 << 20);
/// The maximum size of an HTTP/2 frame. Large ones cost less per byte: measured, they double the throughput.
const HTTP_FRAME_BYTES_MAX: u32 = 1 << 20;
/// The maximum size of our frames: the most that a link carries, and some room.
const FRAME_BYTES_MAX: usize = 48 << 20;
/// The number of frames that wait between a link and its connection, in each direction.
const FRAMES_WAITING: usize = 2;
/// The time in which a new connection has to greet.
const GREETING_TIMEOUT: Duration = Duration::from_secs(3);

/// The header with the introduction of a greeting, in both directions.
const INTRODUCTION_HEADER: &str = "highwater-introduction-bin";

const URGENT_PATH: &str = "/highwater.internal.v1.Peer/Urgent";
const BULK_PATH: &str = "/highwater.internal.v1.Peer/Bulk";
