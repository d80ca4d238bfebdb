//! The choice between a binary and an image, and the arguments of `supervise.sh` for each.

use std::ffi::OsString;
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::path::PathBuf;
use std::{fmt, io};

/// A container has one port each for gRPC, Kafka, AMQP, Redis and HTTP.
const CONTAINER_PORTS: usize = 5;

/// What a node is started from.
#[derive(Clone, Debug)]
pub(crate) enum Program {
    Binary(PathBuf),
    Image(String),
}

impl Program {
    /// Returns the program that the environment selects. An empty variable counts as unset.
    pub(crate) fn from_variables(variable: impl Fn(&'static str) -> Option<OsString>) -> Self {
        let value_of = |name| variable(name).filter(|value| !value.is_empty());
        if let Some(path) = value_of("HIGHWATER_BINARY") {
            return Self::Binary(path.into());
        }
        if let Some(name) = value_of("HIGHWATER_IMAGE") {
            return Self::Image(name.to_string_lossy().into_owned());
        }
        Self::Binary("highwater".into())
    }

    /// Returns the first arguments of the script. A binary chooses its own ports, and those of an image are reserved here.
    pub(crate) fn arguments(&self) -> io::Result<Vec<OsString>> {
        match self {
            Self::Binary(path) => Ok(vec!["binary".into(), path.into()]),
            Self::Image(name) => {
                let mut arguments = vec!["image".into(), name.into()];
                for _ in 0..CONTAINER_PORTS {
                    arguments.push(reserve_port()?.to_string().into());
                }
                Ok(arguments)
            }
        }
    }
}

impl fmt::Display for Program {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Binary(path) => write!(f, "the binary '{}'", path.display()),
            Self::Image(name) => write!(f, "the image '{name}'"),
        }
    }
}

/// Returns a free port that is left in the state `TIME_WAIT`. For a minute, the system does not give it to a program that
/// asks for any free port, but Docker can still bind it by its number.
fn reserve_port() -> io::Result<u16> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let address = listener.local_addr()?;
    let client = TcpStream::connect(address)?;
    // The side that closes first enters that state.
    drop(listener.accept()?);
    drop(client);
    Ok(address.port())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn selected(binary: &str, image: &str) -> String {
        let variable = |name| match name {
            "HIGHWATER_BINARY" => Some(binary.into()),
            "HIGHWATER_IMAGE" => Some(image.into()),
            _ => None,
        };
        Program::from_variables(variable).to_string()
    }

    #[test]
    fn a_binary_is_preferred_to_an_image_and_both_to_the_path() {
        assert_eq!(selected("./server", "broker"), "the binary './server'");
        assert_eq!(selected("", "broker"), "the image 'broker'");
        assert_eq!(selected("", ""), "the binary 'highwater'");
    }

    #[test]
    fn a_reserved_port_is_not_given_out_again() {
        // Without the reservation, this many random ports would almost always contain one twice.
        let ports: BTreeSet<u16> = (0..300).map(|_| reserve_port().unwrap()).collect();
        assert_eq!(ports.len(), 300);
    }
}
