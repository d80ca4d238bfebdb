//! The requests with one answer, and the method of the API that each of them calls.

use std::sync::Arc;

use highwater_proto::untyped::AnyRequest;
use highwater_proto::{methods, v1};
use prost::Message;

/// A request with one answer.
pub(crate) trait UnaryRequest {
    type Answer: Message + Default;
    /// The method's name, for error texts.
    const METHOD: &'static str;
    /// The method's path in HTTP/2.
    const PATH: &'static str;

    fn erased(self) -> AnyRequest;
}

macro_rules! method {
    (drop_dead $($row:tt)+) => {};
    ($name:ident $path:literal $Request:ident $Answer:ident) => {
        impl UnaryRequest for v1::$Request {
            type Answer = v1::$Answer;
            const METHOD: &'static str = stringify!($name);
            const PATH: &'static str = $path;

            fn erased(self) -> AnyRequest {
                Arc::new(self)
            }
        }
    };
}

macro_rules! methods {
    ($($path:literal $name:ident($Request:ident) -> $Answer:ident = $operation:ident, $comment:literal;)+) => {
        $(method!($name $path $Request $Answer);)+
    };
}

highwater_proto::with_simple_calls!(methods);

/// Drops dead messages. It has its own type, because the request to redrive them has the same message.
#[derive(Clone, Debug)]
pub(crate) struct DropDead(pub(crate) v1::MoveDeadRequest);

impl UnaryRequest for DropDead {
    type Answer = v1::MoveDeadResponse;
    const METHOD: &'static str = "drop_dead";
    const PATH: &'static str = methods::DROP_DEAD.path();

    fn erased(self) -> AnyRequest {
        Arc::new(self.0)
    }
}
