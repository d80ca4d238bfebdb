//! The opening of a connection: the version of the protocol, the login, the limits, and the virtual host.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use highwater_amqp_wire::amqp10::{PLAIN_HEADER, SASL_HEADER};
use highwater_amqp_wire::{Code, Exception, FRAME_BYTES_MIN, Frame, FrameKind, Method, PROTOCOL_HEADER};
use highwater_net::Stream;
use highwater_routing::extensions::RABBITMQ_VERSION;
use highwater_routing::limit::Limit;
use highwater_routing::refusal::Refusal;
use highwater_routing::table::encoding::Field;
use highwater_routing::table::{Table, Value};
use highwater_service::messaging::{Connection, Peer};
use highwater_service::{Guest, RequestHead, Session};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;

use crate::connection::{CLOSE_TIMEOUT, End};
use crate::input::Input;
use crate::limits::{CHANNELS_MAX, FRAME_BYTES_MAX, HANDSHAKE_FRAME_BYTES_MAX, HEARTBEAT_SECONDS};
use crate::login;
use crate::outbox::Outbox;

/// The header of AMQP 0-9, which some clients of 0-9-1 send.
const OLDER_HEADER: &[u8; 8] = b"AMQP\x01\x01\x00\x09";

const BLOCKED: &str = "connection.blocked";
const CANCEL_NOTIFY: &str = "consumer_cancel_notify";
const FAILURE_CLOSE: &str = "authentication_failure_close";
/// The most bytes of the properties of a client. RabbitMQ takes no larger frame before the limits are agreed on.
pub(crate) const PROPERTIES_BYTES_MAX: usize = 8 << 10;
const CAPABILITIES: [&str; 9] = [
    FAILURE_CLOSE,
    "basic.nack",
    BLOCKED,
    CANCEL_NOTIFY,
    "consumer_priorities",
    "direct_reply_to",
    "exchange_exchange_bindings",
    "per_consumer_qos",
    "publisher_confirms",
];

#[derive(Clone, Copy, Debug)]
pub(crate) enum Version {
    Amqp091,
    Amqp10 { has_sasl: bool },
}

/// What the client and the node have agreed on.
pub(crate) struct Terms {
    pub(crate) channel_max: u16,
    pub(crate) frame_max: u32,
    /// The interval in which the client sends something.
    pub(crate) heartbeat: Option<Duration>,
    /// The interval in which it expects something.
    pub(crate) own_heartbeat: Option<Duration>,
    /// True if the client understands `connection.blocked`.
    pub(crate) hears_blocked: bool,
    /// True if the client understands a `basic.cancel` from the server.
    pub(crate) hears_cancel: bool,
    /// The name that the client gives its connection, which selects quotas like the client id of other protocols.
    pub(crate) name: String,
    /// The container id of a client of AMQP 1.0.
    pub(crate) container: String,
}

/// An open connection.
pub(crate) struct Opened {
    pub(crate) terms: Terms,
    pub(crate) session: Session,
    pub(crate) connection: Connection,
}

/// A connection that is not open yet.
pub(crate) struct Handshake<'a> {
    pub(crate) input: &'a mut Input,
    pub(crate) outbox: &'a Outbox,
    pub(crate) guest: &'a Guest,
    pub(crate) address: Option<SocketAddr>,
    pub(crate) local_address: Option<SocketAddr>,
    pub(crate) is_encrypted: bool,
    pub(crate) has_certificate: bool,
}

/// Runs a step of the handshake, and ends the connection if it takes longer than the limit.
pub(crate) async fn within<T>(limit: Duration, step: impl Future<Output = Result<T, End>>) -> Result<T, End> {
    timeout(limit, step).await.map_err(|_| io::Error::other("the handshake timed out"))?
}

/// Reads the first bytes of a connection. A client of another protocol is told which one this port speaks.
pub(crate) async fn agree_on_protocol(stream: &mut Stream) -> Result<Version, End> {
    let mut header = [0; 8];
    stream.read_exact(&mut header).await?;
    if [PROTOCOL_HEADER, OLDER_HEADER].contains(&&header) {
        return Ok(Version::Amqp091);
    }
    if [SASL_HEADER, PLAIN_HEADER].contains(&&header) {
        return Ok(Version::Amqp10 { has_sasl: header == *SASL_HEADER });
    }
    let is_like_1_0 = header.starts_with(b"AMQP") && header.ends_with(&[1, 0, 0]);
    stream.write_all(if is_like_1_0 { SASL_HEADER } else { PROTOCOL_HEADER }).await?;
    stream.shutdown().await?;
    // Unread bytes would reset the connection.
    let _drained = timeout(CLOSE_TIMEOUT, tokio::io::copy(stream, &mut tokio::io::sink())).await;
    Err(match header.starts_with(b"AMQP") {
        true => Exception::new(
            Code::NotImplemented,
            "the client needs another version of AMQP, or begins TLS after the header; use a client for 0-9-1 or 1.0",
        )
        .into(),
        false => io::Error::other("the client does not speak AMQP").into(),
    })
}

impl Handshake<'_> {
    pub(crate) async fn run(mut self) -> Result<Opened, End> {
        self.outbox.send(0, &start(login::mechanisms(self.has_certificate).to_owned()));
        let Method::ConnectionStartOk { properties, mechanism, response, .. } = self.next().await? else {
            return Err(expected("connection.start_ok"));
        };
        let (name, product) = (text_of(&properties, "connection_name"), text_of(&properties, "product"));
        let [hears_blocked, hears_cancel, hears_refusal] =
            [BLOCKED, CANCEL_NOTIFY, FAILURE_CLOSE].map(|name| has_capability(&properties, name));
        check_size(properties)?;
        let login = login::log_in(self.guest, &mechanism, &response).await;
        let (session, claimed_user) = login.map_err(|error| match error.code {
            Code::AccessRefused if !hears_refusal => End::Unannounced(error),
            _ => End::Failed(error),
        })?;

        let (channel_max, frame_max) = (CHANNELS_MAX, FRAME_BYTES_MAX);
        self.outbox.send(0, &Method::ConnectionTune { channel_max, frame_max, heartbeat: HEARTBEAT_SECONDS });
        let Method::ConnectionTuneOk { channel_max, frame_max, heartbeat } = self.next().await? else {
            return Err(expected("connection.tune_ok"));
        };
        let heartbeat = (heartbeat > 0).then(|| Duration::from_secs(heartbeat.into()));
        let terms = Terms {
            channel_max: negotiate("channel_max", channel_max, 1, CHANNELS_MAX)?,
            frame_max: negotiate("frame_max", frame_max, FRAME_BYTES_MIN, FRAME_BYTES_MAX)?,
            heartbeat,
            own_heartbeat: heartbeat,
            hears_blocked,
            hears_cancel,
            name: name.clone(),
            container: String::new(),
        };

        let open = self.next().await?;
        let Method::ConnectionOpen { vhost } = &open else { return Err(expected("connection.open")) };
        let client = session.request(RequestHead { client_id: &name, ..RequestHead::default() }).await;
        let host = client.map_err(Refusal::from).and_then(|client| client.virtual_host(vhost));
        let host = host.map_err(|refusal| Exception::from(refusal).caused_by(open.id()))?;
        let Self { address, local_address, is_encrypted, .. } = self;
        let connection =
            host.connect(Peer { address, local_address, claimed_user, name, product, is_encrypted, container: None });
        let admitted = connection.check_limit(Limit::Connections).await;
        admitted.map_err(|refusal| Exception::from(refusal).caused_by(open.id()))?;
        self.outbox.send(0, &Method::ConnectionOpenOk);
        Ok(Opened { terms, session, connection })
    }

    async fn next(&mut self) -> Result<Method, End> {
        loop {
            match self.input.next(|rest| Frame::take(rest, HANDSHAKE_FRAME_BYTES_MAX))? {
                None => self.input.fill().await?,
                Some(Frame { kind: FrameKind::Heartbeat, .. }) => {}
                Some(Frame { kind: FrameKind::Method, channel: 0, payload }) => {
                    return match Method::decode(payload)? {
                        Method::ConnectionClose { .. } => Err(End::Requested),
                        method => Ok(method),
                    };
                }
                Some(_) => return Err(Exception::new(Code::UnexpectedFrame, "the connection is not open yet").into()),
            }
        }
    }
}

fn start(mechanisms: String) -> Method {
    let properties = Table::from([
        ("capabilities", Value::Table(CAPABILITIES.map(|name| (name, Value::Bool(true))).into())),
        ("highwater_version", env!("CARGO_PKG_VERSION").into()),
        ("platform", "Rust".into()),
        ("product", "Highwater".into()),
        ("version", RABBITMQ_VERSION.into()),
    ]);
    Method::ConnectionStart { major: 0, minor: 9, properties, mechanisms: mechanisms.into(), locales: "en_US".into() }
}

/// Takes the table, which must be gone before the login waits.
fn check_size(properties: Table) -> Result<(), Exception> {
    let mut encoded = Vec::new();
    properties.put(&mut encoded);
    if encoded.len() > PROPERTIES_BYTES_MAX {
        let text =
            format!("the client properties have {} bytes, and the limit is {PROPERTIES_BYTES_MAX}", encoded.len());
        return Err(Exception::new(Code::FrameError, text));
    }
    Ok(())
}

fn expected(method: &str) -> End {
    Exception::new(Code::CommandInvalid, format!("expected '{method}'")).into()
}

fn text_of(properties: &Table, name: &str) -> String {
    properties.get(name).and_then(Value::as_str).unwrap_or_default().to_owned()
}

fn has_capability(properties: &Table, name: &str) -> bool {
    matches!(properties.get("capabilities"), Some(Value::Table(all)) if all.get(name) == Some(&Value::Bool(true)))
}

/// Checks a limit that the client has chosen. With zero, it has no limit of its own.
fn negotiate<T: Copy + Into<u32>>(name: &str, chosen: T, min: u32, max: T) -> Result<T, Exception> {
    let problem = match chosen.into() {
        0 => return Ok(max),
        low if low < min => format!("{low} is lower than the minimum allowed value ({min})"),
        high if high > max.into() => format!("{high} is higher than the maximum allowed value ({})", max.into()),
        _ => return Ok(chosen),
    };
    Err(Exception::new(Code::NotAllowed, format!("negotiated {name} = {problem}")))
}
