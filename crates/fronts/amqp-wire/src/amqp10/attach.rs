//! The performative that opens a link, with its source and its target.

use highwater_routing::amqp10::{Compound, Invalid, Value, put_composite, put_texts};

use super::State;
use super::fields::{Fields, Map, Read, code};

/// What the peer that sends a performative does on the link.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Role {
    #[default]
    Sender,
    Receiver,
}

impl Role {
    pub(super) fn read(fields: &mut Fields<'_>) -> Read<Self> {
        Ok(if fields.flag("role")? { Self::Receiver } else { Self::Sender })
    }
}

/// Whether a sender settles its messages before it sends them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SettleMode {
    Unsettled = 0,
    Settled = 1,
    #[default]
    Mixed = 2,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Attach {
    pub name: String,
    pub handle: u32,
    pub role: Role,
    pub settle_mode: SettleMode,
    /// True if the receiver settles only after the sender.
    pub settles_second: bool,
    pub source: Option<Terminus>,
    pub target: Option<Terminus>,
    pub initial_delivery_count: Option<u32>,
    pub max_message_size: Option<u64>,
    pub offered_capabilities: Vec<String>,
    pub desired_capabilities: Vec<String>,
    pub properties: Map,
}

/// A source, a target, or a transaction coordinator.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Terminus {
    pub is_coordinator: bool,
    pub address: Option<String>,
    /// 0 unless some of its state outlasts a restart.
    pub durable: u32,
    pub expiry_policy: Option<String>,
    /// True if the other peer has to create the node, and choose its address.
    pub is_dynamic: bool,
    pub node_properties: Map,
    pub distribution_mode: Option<String>,
    pub filter: Map,
    pub default_outcome: Option<State>,
    pub outcomes: Vec<String>,
    pub capabilities: Vec<String>,
}

impl Attach {
    pub(super) fn read(mut fields: Fields<'_>) -> Read<Self> {
        Ok(Self {
            name: fields.text("name")?.ok_or(Invalid::Field("name"))?,
            handle: fields.required("handle")?,
            role: Role::read(&mut fields)?,
            settle_mode: match fields.number::<u8>("snd-settle-mode")? {
                Some(0) => SettleMode::Unsettled,
                Some(1) => SettleMode::Settled,
                _ => SettleMode::Mixed,
            },
            settles_second: fields.number::<u8>("rcv-settle-mode")? == Some(1),
            source: Terminus::read(fields.value(), "source")?,
            target: Terminus::read(fields.value(), "target")?,
            initial_delivery_count: fields.skip(2).number("initial-delivery-count")?,
            max_message_size: fields.number("max-message-size")?,
            offered_capabilities: fields.symbols()?,
            desired_capabilities: fields.symbols()?,
            properties: fields.map("properties")?,
        })
    }

    pub(super) fn put(&self, fields: &mut Compound<'_>) {
        fields.add(self.name.as_str()).add(self.handle).add(self.role == Role::Receiver);
        fields.add(self.settle_mode as u8).add(u8::from(self.settles_second));
        fields.add_some(self.source.as_ref(), |source, out| source.put(code::SOURCE, out));
        fields.add_some(self.target.as_ref(), |target, out| target.put(code::TARGET, out));
        fields.add(Value::Null).add(Value::Null).add(self.initial_delivery_count).add(self.max_message_size);
        add_symbols(fields, &self.offered_capabilities);
        add_symbols(fields, &self.desired_capabilities);
        fields.add(self.properties.value());
    }
}

impl Terminus {
    pub fn has_capability(&self, name: &str) -> bool {
        self.capabilities.iter().any(|capability| capability == name)
    }

    fn read(value: Value<'_>, name: &'static str) -> Read<Option<Self>> {
        let Some((code, mut fields)) = Fields::of(value, name)? else { return Ok(None) };
        if code == code::COORDINATOR {
            return Ok(Some(Self { is_coordinator: true, capabilities: fields.symbols()?, ..Self::default() }));
        }
        let mut terminus = Self {
            address: fields.text("address")?,
            durable: fields.number("durable")?.unwrap_or(0),
            expiry_policy: fields.text("expiry-policy")?,
            is_dynamic: fields.skip(1).flag("dynamic")?,
            node_properties: fields.map("dynamic-node-properties")?,
            ..Self::default()
        };
        if code == code::SOURCE {
            terminus.distribution_mode = fields.text("distribution-mode")?;
            terminus.filter = fields.map("filter")?;
            terminus.default_outcome = State::read(fields.value())?;
            terminus.outcomes = fields.symbols()?;
        }
        terminus.capabilities = fields.symbols()?;
        Ok(Some(terminus))
    }

    fn put(&self, code: u64, out: &mut Vec<u8>) {
        if self.is_coordinator {
            return put_composite(out, code::COORDINATOR, |fields| add_symbols(fields, &self.capabilities));
        }
        put_composite(out, code, |fields| {
            fields.add(self.address.as_deref()).add(self.durable).add(self.expiry_policy.as_deref().map(Value::Symbol));
            fields.add(0_u32).add(self.is_dynamic).add(self.node_properties.value());
            if code == code::SOURCE {
                fields.add(self.distribution_mode.as_deref().map(Value::Symbol)).add(self.filter.value());
                fields.add_some(self.default_outcome.as_ref(), State::put);
                add_symbols(fields, &self.outcomes);
            }
            add_symbols(fields, &self.capabilities);
        });
    }
}

pub(super) fn add_symbols(fields: &mut Compound<'_>, symbols: &[String]) {
    fields.add_some((!symbols.is_empty()).then_some(symbols), |symbols, out| put_texts(out, true, symbols));
}
