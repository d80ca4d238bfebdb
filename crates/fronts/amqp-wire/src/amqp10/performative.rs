//! The performatives, and the frames of SASL. Fields that this server neither reads nor sets are left out.

use bytes::Bytes;
use highwater_routing::amqp10::{Compound, Invalid, Value, put_composite};

use super::attach::add_symbols;
use super::fields::{Fields, Map, Read, code};
use super::{Attach, Error, Role, State};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Performative {
    Open(Box<Open>),
    Begin(Begin),
    Attach(Box<Attach>),
    Flow(Flow),
    Transfer(Transfer),
    Disposition(Disposition),
    Detach(Detach),
    End(Option<Box<Error>>),
    Close(Option<Box<Error>>),
    SaslMechanisms(Vec<String>),
    SaslInit {
        mechanism: String,
        response: Option<Bytes>,
    },
    /// A request for the response that the first frame of the client lacks.
    SaslChallenge,
    SaslResponse(Bytes),
    /// 0 for success, 1 for wrong credentials, and 4 for an error that may pass.
    SaslOutcome(u8),
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Open {
    pub container: String,
    pub hostname: Option<String>,
    pub max_frame_size: Option<u32>,
    pub channel_max: Option<u16>,
    pub idle_timeout_ms: Option<u32>,
    pub offered_capabilities: Vec<String>,
    pub desired_capabilities: Vec<String>,
    pub properties: Map,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Begin {
    pub remote_channel: Option<u16>,
    pub next_outgoing_id: u32,
    pub incoming_window: u32,
    pub outgoing_window: u32,
    pub handle_max: Option<u32>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Flow {
    pub next_incoming_id: Option<u32>,
    pub incoming_window: u32,
    pub next_outgoing_id: u32,
    pub outgoing_window: u32,
    pub link: Option<LinkFlow>,
    /// True if the other peer has to answer with its own state.
    pub echo: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LinkFlow {
    pub handle: u32,
    pub delivery_count: Option<u32>,
    pub credit: Option<u32>,
    pub drain: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Transfer {
    pub handle: u32,
    /// Only the first frame of a message needs it. It is also sent as the delivery tag.
    pub delivery_id: Option<u32>,
    pub format: u32,
    pub is_settled: bool,
    pub has_more: bool,
    pub state: Option<State>,
    pub is_aborted: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Disposition {
    pub role: Role,
    pub first: u32,
    pub last: u32,
    pub is_settled: bool,
    pub state: Option<State>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Detach {
    pub handle: u32,
    pub is_closed: bool,
    pub error: Option<Box<Error>>,
}

impl Performative {
    /// Takes the performative at the start of a frame's body. What follows a transfer is its part of the message.
    ///
    /// # Errors
    /// When it is malformed or unknown.
    pub fn take(rest: &mut &[u8]) -> Read<Self> {
        let unknown = Invalid::Other("the frame has no performative");
        let (code, mut fields) = Fields::of(Value::take_checked(rest)?, "performative")?.ok_or(unknown)?;
        Ok(match code {
            code::OPEN => Self::Open(Box::new(Open::read(fields)?)),
            code::BEGIN => Self::Begin(Begin::read(fields)?),
            code::ATTACH => Self::Attach(Box::new(Attach::read(fields)?)),
            code::FLOW => Self::Flow(Flow::read(fields)?),
            code::TRANSFER => Self::Transfer(Transfer::read(fields)?),
            code::DISPOSITION => Self::Disposition(Disposition::read(fields)?),
            code::DETACH => Self::Detach(Detach {
                handle: fields.required("handle")?,
                is_closed: fields.flag("closed")?,
                error: Error::read(fields.value())?.map(Box::new),
            }),
            code::END => Self::End(Error::read(fields.value())?.map(Box::new)),
            code::CLOSE => Self::Close(Error::read(fields.value())?.map(Box::new)),
            code::SASL_MECHANISMS => Self::SaslMechanisms(fields.symbols()?),
            code::SASL_INIT => Self::SaslInit {
                mechanism: fields.text("mechanism")?.ok_or(Invalid::Field("mechanism"))?,
                response: fields.binary("initial-response")?,
            },
            code::SASL_CHALLENGE => Self::SaslChallenge,
            code::SASL_RESPONSE => Self::SaslResponse(fields.binary("response")?.unwrap_or_default()),
            code::SASL_OUTCOME => Self::SaslOutcome(fields.required("code")?),
            _ => return Err(unknown),
        })
    }

    pub(super) const fn code(&self) -> u64 {
        match self {
            Self::Open(_) => code::OPEN,
            Self::Begin(_) => code::BEGIN,
            Self::Attach(_) => code::ATTACH,
            Self::Flow(_) => code::FLOW,
            Self::Transfer(_) => code::TRANSFER,
            Self::Disposition(_) => code::DISPOSITION,
            Self::Detach(_) => code::DETACH,
            Self::End(_) => code::END,
            Self::Close(_) => code::CLOSE,
            Self::SaslMechanisms(_) => code::SASL_MECHANISMS,
            Self::SaslInit { .. } => code::SASL_INIT,
            Self::SaslChallenge => code::SASL_CHALLENGE,
            Self::SaslResponse(_) => code::SASL_RESPONSE,
            Self::SaslOutcome(_) => code::SASL_OUTCOME,
        }
    }

    pub fn put(&self, out: &mut Vec<u8>) {
        put_composite(out, self.code(), |fields| match self {
            Self::Open(open) => open.put(fields),
            Self::Begin(begin) => begin.put(fields),
            Self::Attach(attach) => attach.put(fields),
            Self::Flow(flow) => flow.put(fields),
            Self::Transfer(transfer) => transfer.put(fields),
            Self::Disposition(disposition) => disposition.put(fields),
            Self::Detach(Detach { handle, is_closed, error }) => {
                fields.add(*handle).add(*is_closed).add_some(error.as_deref(), Error::put);
            }
            Self::End(error) | Self::Close(error) => _ = fields.add_some(error.as_deref(), Error::put),
            Self::SaslMechanisms(names) => add_symbols(fields, names),
            Self::SaslInit { mechanism, response } => _ = fields.add(Value::Symbol(mechanism)).add(response.as_deref()),
            Self::SaslChallenge => _ = fields.add(Value::Binary(&[])),
            Self::SaslResponse(response) => _ = fields.add(&**response),
            Self::SaslOutcome(code) => _ = fields.add(*code),
        });
    }
}

impl Open {
    fn read(mut fields: Fields<'_>) -> Read<Self> {
        Ok(Self {
            container: fields.text("container-id")?.unwrap_or_default(),
            hostname: fields.text("hostname")?,
            max_frame_size: fields.number("max-frame-size")?,
            channel_max: fields.number("channel-max")?,
            idle_timeout_ms: fields.number("idle-time-out")?,
            offered_capabilities: fields.skip(2).symbols()?,
            desired_capabilities: fields.symbols()?,
            properties: fields.map("properties")?,
        })
    }

    fn put(&self, fields: &mut Compound<'_>) {
        fields.add(self.container.as_str()).add(self.hostname.as_deref()).add(self.max_frame_size);
        fields.add(self.channel_max).add(self.idle_timeout_ms).add(Value::Null).add(Value::Null);
        add_symbols(fields, &self.offered_capabilities);
        add_symbols(fields, &self.desired_capabilities);
        fields.add(self.properties.value());
    }
}

impl Begin {
    fn read(mut fields: Fields<'_>) -> Read<Self> {
        Ok(Self {
            remote_channel: fields.number("remote-channel")?,
            next_outgoing_id: fields.required("next-outgoing-id")?,
            incoming_window: fields.required("incoming-window")?,
            outgoing_window: fields.required("outgoing-window")?,
            handle_max: fields.number("handle-max")?,
        })
    }

    fn put(&self, fields: &mut Compound<'_>) {
        fields.add(self.remote_channel).add(self.next_outgoing_id).add(self.incoming_window);
        fields.add(self.outgoing_window).add(self.handle_max);
    }
}

impl Flow {
    fn read(mut fields: Fields<'_>) -> Read<Self> {
        let mut flow = Self {
            next_incoming_id: fields.number("next-incoming-id")?,
            incoming_window: fields.required("incoming-window")?,
            next_outgoing_id: fields.required("next-outgoing-id")?,
            outgoing_window: fields.required("outgoing-window")?,
            ..Self::default()
        };
        let handle = fields.number("handle")?;
        let delivery_count = fields.number("delivery-count")?;
        let credit = fields.number("link-credit")?;
        let drain = fields.skip(1).flag("drain")?;
        flow.link = handle.map(|handle| LinkFlow { handle, delivery_count, credit, drain });
        flow.echo = fields.flag("echo")?;
        Ok(flow)
    }

    fn put(&self, fields: &mut Compound<'_>) {
        let link = self.link.unwrap_or_default();
        fields.add(self.next_incoming_id).add(self.incoming_window).add(self.next_outgoing_id);
        fields.add(self.outgoing_window).add(self.link.map(|link| link.handle)).add(link.delivery_count);
        fields.add(link.credit).add(Value::Null).add(link.drain.then_some(true)).add(self.echo.then_some(true));
    }
}

impl Transfer {
    fn read(mut fields: Fields<'_>) -> Read<Self> {
        Ok(Self {
            handle: fields.required("handle")?,
            delivery_id: fields.number("delivery-id")?,
            format: fields.skip(1).number("message-format")?.unwrap_or(0),
            is_settled: fields.flag("settled")?,
            has_more: fields.flag("more")?,
            state: State::read(fields.skip(1).value())?,
            is_aborted: fields.skip(1).flag("aborted")?,
        })
    }

    fn put(&self, fields: &mut Compound<'_>) {
        let tag = self.delivery_id.map(u32::to_be_bytes);
        fields.add(self.handle).add(self.delivery_id).add(tag.as_ref().map(|tag| tag.as_slice()));
        fields.add(self.format).add(self.is_settled).add(self.has_more).add(Value::Null);
        fields.add_some(self.state.as_ref(), State::put).add(Value::Null).add(self.is_aborted.then_some(true));
    }
}

impl Disposition {
    fn read(mut fields: Fields<'_>) -> Read<Self> {
        let role = Role::read(&mut fields)?;
        let first = fields.required("first")?;
        let last = fields.number("last")?.unwrap_or(first);
        Ok(Self { role, first, last, is_settled: fields.flag("settled")?, state: State::read(fields.value())? })
    }

    fn put(&self, fields: &mut Compound<'_>) {
        fields.add(self.role == Role::Receiver).add(self.first).add(self.last).add(self.is_settled);
        fields.add_some(self.state.as_ref(), State::put);
    }
}
