//! The frames and performatives of AMQP 1.0. Its values and messages are in `highwater_routing::amqp10`.

mod attach;
mod error;
mod fields;
mod frame;
mod performative;
mod state;

pub use self::attach::{Attach, Role, SettleMode, Terminus};
pub use self::error::{Error, condition};
pub use self::fields::Map;
pub use self::frame::{FRAME_BYTES_MIN, Frame, PLAIN_HEADER, SASL_HEADER, Unsent};
pub use self::performative::{Begin, Detach, Disposition, Flow, LinkFlow, Open, Performative, Transfer};
pub use self::state::{Control, State};
