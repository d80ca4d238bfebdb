//! All methods of AMQP 0-9-1, with RabbitMQ's extensions.

use std::sync::Arc;

use bytes::Bytes;
use highwater_routing::table::Table;
use highwater_routing::table::encoding::{Field, Malformed};

use crate::arguments::{Argument, Reader, Writer};
use crate::{Code, Exception};

/// The number of a class, and that of a method in it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MethodId(pub u16, pub u16);

impl MethodId {
    /// The id of `basic.publish`, the only method that clients send with content.
    pub const PUBLISH: Self = Self(60, 40);
}

impl Field for MethodId {
    fn put(&self, out: &mut Vec<u8>) {
        self.0.put(out);
        self.1.put(out);
    }

    fn take(rest: &mut &[u8]) -> Result<Self, Malformed> {
        Ok(Self(u16::take(rest)?, u16::take(rest)?))
    }
}

/// Defines the methods: `class, number => Name [reserved] { arguments } (reserved);`. Reserved arguments are skipped when
/// they are read, and written empty. `String` and `Arc<str>` are short strings, and `Bytes` is a long one.
macro_rules! methods {
    ($(
        $class:literal, $number:literal => $name:ident
        $([$before:ty])? $({ $($field:ident: $type:ty),* })? $(($($after:ty),*))?;
    )*) => {
        #[derive(Clone, Debug, PartialEq, Eq)]
        #[allow(missing_docs, reason = "the specification of AMQP defines the methods and their arguments")]
        pub enum Method {
            $($name $({ $($field: $type),* })?,)*
        }

        impl Method {
            /// Returns the numbers of the class and the method.
            pub const fn id(&self) -> MethodId {
                match self {
                    $(Self::$name { .. } => MethodId($class, $number),)*
                }
            }

            /// Returns roughly how many bytes the method takes in memory.
            pub fn size(&self) -> usize {
                match self {
                    $(Self::$name $({ $($field),* })? => size_of::<Self>() $($(+ Argument::size($field))*)?,)*
                }
            }

            pub(crate) fn put(&self, out: &mut Vec<u8>) {
                self.id().put(out);
                let writer = &mut Writer::new(out);
                match self {
                    $(Self::$name $({ $($field),* })? => {
                        $(<$before>::default().write(writer);)?
                        $($($field.write(writer);)*)?
                        $($(<$after>::default().write(writer);)*)?
                    })*
                }
            }

            fn read(id: MethodId, reader: &mut Reader<'_>) -> Result<Option<Self>, Malformed> {
                match id {
                    $(MethodId($class, $number) => {
                        $(<$before>::read(reader)?;)?
                        let method = Self::$name $({ $($field: Argument::read(reader)?),* })?;
                        $($(<$after>::read(reader)?;)*)?
                        Ok(Some(method))
                    })*
                    _ => Ok(None),
                }
            }
        }
    };
}

methods! {
    10, 10 => ConnectionStart { major: u8, minor: u8, properties: Table, mechanisms: Bytes, locales: Bytes };
    10, 11 => ConnectionStartOk { properties: Table, mechanism: String, response: Bytes, locale: String };
    10, 20 => ConnectionSecure { challenge: Bytes };
    10, 21 => ConnectionSecureOk { response: Bytes };
    10, 30 => ConnectionTune { channel_max: u16, frame_max: u32, heartbeat: u16 };
    10, 31 => ConnectionTuneOk { channel_max: u16, frame_max: u32, heartbeat: u16 };
    10, 40 => ConnectionOpen { vhost: String } (String, bool);
    10, 41 => ConnectionOpenOk [String];
    10, 50 => ConnectionClose { code: u16, text: String, cause: MethodId };
    10, 51 => ConnectionCloseOk;
    10, 60 => ConnectionBlocked { reason: String };
    10, 61 => ConnectionUnblocked;
    10, 70 => ConnectionUpdateSecret { secret: Bytes, reason: String };
    10, 71 => ConnectionUpdateSecretOk;

    20, 10 => ChannelOpen [String];
    20, 11 => ChannelOpenOk [Bytes];
    20, 20 => ChannelFlow { is_active: bool };
    20, 21 => ChannelFlowOk { is_active: bool };
    20, 40 => ChannelClose { code: u16, text: String, cause: MethodId };
    20, 41 => ChannelCloseOk;

    30, 10 => AccessRequest (String, u8);
    30, 11 => AccessRequestOk { ticket: u16 };

    40, 10 => ExchangeDeclare [u16] {
        name: String, kind: String, is_passive: bool, is_durable: bool, is_auto_delete: bool, is_internal: bool,
        no_wait: bool, arguments: Table
    };
    40, 11 => ExchangeDeclareOk;
    40, 20 => ExchangeDelete [u16] { name: String, if_unused: bool, no_wait: bool };
    40, 21 => ExchangeDeleteOk;
    40, 30 => ExchangeBind [u16] { destination: String, source: String, key: String, no_wait: bool, arguments: Table };
    40, 31 => ExchangeBindOk;
    40, 40 => ExchangeUnbind [u16] {
        destination: String, source: String, key: String, no_wait: bool, arguments: Table
    };
    40, 51 => ExchangeUnbindOk;

    50, 10 => QueueDeclare [u16] {
        name: String, is_passive: bool, is_durable: bool, is_exclusive: bool, is_auto_delete: bool, no_wait: bool,
        arguments: Table
    };
    50, 11 => QueueDeclareOk { name: String, messages: u32, consumers: u32 };
    50, 20 => QueueBind [u16] { queue: String, source: String, key: String, no_wait: bool, arguments: Table };
    50, 21 => QueueBindOk;
    50, 30 => QueuePurge [u16] { queue: String, no_wait: bool };
    50, 31 => QueuePurgeOk { messages: u32 };
    50, 40 => QueueDelete [u16] { queue: String, if_unused: bool, if_empty: bool, no_wait: bool };
    50, 41 => QueueDeleteOk { messages: u32 };
    50, 50 => QueueUnbind [u16] { queue: String, source: String, key: String, arguments: Table };
    50, 51 => QueueUnbindOk;

    60, 10 => BasicQos { size: u32, count: u16, is_global: bool };
    60, 11 => BasicQosOk;
    60, 20 => BasicConsume [u16] {
        queue: String, consumer: String, no_local: bool, no_ack: bool, is_exclusive: bool, no_wait: bool,
        arguments: Table
    };
    60, 21 => BasicConsumeOk { consumer: Arc<str> };
    60, 30 => BasicCancel { consumer: Arc<str>, no_wait: bool };
    60, 31 => BasicCancelOk { consumer: Arc<str> };
    60, 40 => BasicPublish [u16] { exchange: Arc<str>, key: Arc<str>, is_mandatory: bool, is_immediate: bool };
    60, 50 => BasicReturn { code: u16, text: String, exchange: Arc<str>, key: Arc<str> };
    60, 60 => BasicDeliver { consumer: Arc<str>, tag: u64, is_redelivered: bool, exchange: Arc<str>, key: Arc<str> };
    60, 70 => BasicGet [u16] { queue: String, no_ack: bool };
    60, 71 => BasicGetOk { tag: u64, is_redelivered: bool, exchange: Arc<str>, key: Arc<str>, messages: u32 };
    60, 72 => BasicGetEmpty [String];
    60, 80 => BasicAck { tag: u64, is_multiple: bool };
    60, 90 => BasicReject { tag: u64, requeue: bool };
    60, 100 => BasicRecoverAsync { requeue: bool };
    60, 110 => BasicRecover { requeue: bool };
    60, 111 => BasicRecoverOk;
    60, 120 => BasicNack { tag: u64, is_multiple: bool, requeue: bool };

    85, 10 => ConfirmSelect { no_wait: bool };
    85, 11 => ConfirmSelectOk;

    90, 10 => TxSelect;
    90, 11 => TxSelectOk;
    90, 20 => TxCommit;
    90, 21 => TxCommitOk;
    90, 30 => TxRollback;
    90, 31 => TxRollbackOk;
}

impl Method {
    /// Decodes the payload of a method frame.
    ///
    /// # Errors
    /// When the method is unknown, or its arguments are malformed.
    pub fn decode(payload: &[u8]) -> Result<Self, Exception> {
        let malformed = |error| match error {
            Malformed::NotUtf8 => Exception::new(Code::FrameError, "Malformed UTF-8 in shortstr"),
            other => Exception::new(Code::FrameError, format!("cannot decode the method: {other}")),
        };
        let mut reader = Reader::new(payload);
        let id = MethodId::read(&mut reader).map_err(malformed)?;
        let exception = match Self::read(id, &mut reader) {
            Ok(Some(method)) if reader.bytes().is_empty() => return Ok(method),
            Ok(Some(_)) => malformed(Malformed::TrailingBytes),
            Ok(None) => Exception::new(Code::CommandInvalid, format!("unknown method {} of class {}", id.1, id.0)),
            Err(error) => malformed(error),
        };
        Err(exception.caused_by(id))
    }
}
