//! The reasons why a node does not start, or does not advance its clock.

use std::time::Duration;
use std::{fmt, io};

/// An error: the node did not start.
#[derive(thiserror::Error)]
#[non_exhaustive]
pub enum StartError {
    /// No ports could be reserved for a container.
    #[error("no free ports were found on 127.0.0.1: {0}")]
    Ports(io::Error),
    /// The shell that runs the node could not be started.
    #[error("the shell 'sh', which runs the node, could not be started: {0}")]
    Spawn(io::Error),
    /// The binary or the image is missing, or the node refused to start.
    #[error(
        "{program} did not start:\n{output}\
         To run another one, set HIGHWATER_BINARY to the path of a binary, or HIGHWATER_IMAGE to the name of an image."
    )]
    Ended {
        /// The binary or the image.
        program: String,
        /// What the node, the shell or Docker printed.
        output: String,
    },
    /// The node did not serve in time.
    #[error("{program} did not serve within {timeout:?}; it printed:\n{output}")]
    TimedOut {
        /// The binary or the image.
        program: String,
        /// The time waited.
        timeout: Duration,
        /// What the node, the shell or Docker printed.
        output: String,
    },
    /// The node does not listen for one of the protocols.
    #[error("the node has no address for {0}; remove the setting that disables it, or use a newer version")]
    NoAddress(&'static str),
}

// Tests print errors with `Debug`, through `?` or `unwrap`, and the derived form would leave out the advice.
impl fmt::Debug for StartError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// An error: the node did not confirm an advance of its clock.
#[derive(thiserror::Error)]
#[non_exhaustive]
pub enum AdvanceError {
    /// The node has ended, or did not answer in time.
    #[error("the node did not answer the request to advance its clock: {0}; see its log in the test's output")]
    NoAnswer(io::Error),
    /// The node answered with this error.
    #[error("advancing the node's clock failed: {0}")]
    Failed(String),
}

impl fmt::Debug for AdvanceError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
