//! What the clients of one queue were told, in terms that all protocols have. A job is a text, which is published only once.

use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Job {
    Published {
        job: String,
        told: Told,
    },
    /// A worker is about to ask for a message.
    Asking {
        worker: u32,
    },
    Taken {
        worker: u32,
        job: String,
    },
    Acked {
        job: String,
        told: Told,
    },
}

/// What a client is told about a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Told {
    Done,
    Refused,
    Unknown,
}
