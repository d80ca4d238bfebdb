//! What the publisher and the consumer of an AMQP queue saw. A message is a number, which is published only once.

use serde::{Deserialize, Serialize};

/// An event of the queue.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Amqp {
    /// The publisher got a confirm.
    Confirmed {
        /// The message.
        number: u64,
    },
    /// The consumer got a message.
    Delivered {
        /// The message.
        number: u64,
        /// The flag `redelivered` of the delivery.
        is_redelivered: bool,
    },
    /// The consumer is about to send an ack.
    Acked {
        /// The message.
        number: u64,
    },
    /// The consumer had the time to empty the queue, and the topic of the queue was read.
    Ended {
        /// The messages in the topic. One that a node sent to two leaders in turn may be there twice.
        stored: Vec<u64>,
    },
}
