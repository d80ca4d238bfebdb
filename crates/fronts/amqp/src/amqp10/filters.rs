//! The filters of a source: those of JMS, and those of RabbitMQ's streams, which all become one selector in SQL.

use std::fmt::Write;

use highwater_amqp_wire::amqp10::{Error, Map, condition};
use highwater_routing::amqp10::{Items, Property, Value, put_descriptor, put_map};
use highwater_routing::selector::{Dialect, Selector};
use highwater_routing::table;
use highwater_service::messaging::TopicSubscription;

const NO_LOCAL: u64 = 0x0000_468c_0000_0003;
const SELECTOR: u64 = 0x0000_468c_0000_0004;
const SQL: u64 = 0x120;
const PROPERTIES: u64 = 0x173;
const APPLICATION_PROPERTIES: u64 = 0x174;
// RabbitMQ's own filters have only names.
const OFFSET: u64 = u64::MAX;
const VALUES: u64 = u64::MAX - 1;
const MATCH_UNFILTERED: u64 = u64::MAX - 2;

const NAMES: [(u64, &str); 8] = [
    (NO_LOCAL, "apache.org:no-local-filter:list"),
    (SELECTOR, "apache.org:selector-filter:string"),
    (SQL, "amqp:sql-filter"),
    (PROPERTIES, "amqp:properties-filter"),
    (APPLICATION_PROPERTIES, "amqp:application-properties-filter"),
    (OFFSET, "rabbitmq:stream-offset-spec"),
    (VALUES, "rabbitmq:stream-filter"),
    (MATCH_UNFILTERED, "rabbitmq:stream-match-unfiltered"),
];

/// The annotation that the filter `rabbitmq:stream-filter` reads.
const FILTER_VALUE: &str = "m.[x-stream-filter-value]";

#[derive(Debug, Default)]
pub(super) struct Filters {
    pub(super) selector: Option<(String, Dialect)>,
    pub(super) is_no_local: bool,
    /// The first position in a stream.
    pub(super) offset: Option<table::Value>,
}

impl Filters {
    pub(super) fn of(map: &Map) -> Result<Self, Error> {
        let mut filters = Self::default();
        let mut conditions = Vec::new();
        let mut values = None;
        let mut matches_unfiltered = false;
        for (key, filter) in map.items().entries().filter(|(_, filter)| *filter != Value::Null) {
            let name = key.as_text().unwrap_or_default();
            let code = if let Value::Described(descriptor, _) = filter { descriptor.code(&NAMES) } else { None };
            match (code, filter.plain()) {
                (Some(NO_LOCAL), _) => filters.is_no_local = true,
                (Some(SELECTOR), Value::String(text)) if text.trim().is_empty() => {}
                (Some(SELECTOR), Value::String(text)) if filters.selector.is_none() => {
                    filters.selector = Some((text.to_owned(), Dialect::Jms));
                }
                (Some(SQL), Value::String(text)) => conditions.push(format!("({})", checked(text, Dialect::Streams)?)),
                (Some(PROPERTIES), Value::Map(fields)) => conditions.extend(conditions_on("p", fields)?),
                (Some(APPLICATION_PROPERTIES), Value::Map(fields)) => conditions.extend(conditions_on("a", fields)?),
                (Some(OFFSET), position) => filters.offset = Some(offset_of(position).ok_or_else(|| unknown(name))?),
                (Some(VALUES), list) => values = Some(list.texts().map(quoted).collect::<Vec<_>>().join(", ")),
                (Some(MATCH_UNFILTERED), Value::Bool(matches)) => matches_unfiltered = matches,
                _ => return Err(unknown(name)),
            }
        }
        if let Some(values) = values {
            conditions
                .push(format!("({FILTER_VALUE} IN ({values}) OR {matches_unfiltered} AND {FILTER_VALUE} IS NULL)"));
        }
        if !conditions.is_empty() && filters.selector.replace((conditions.join(" AND "), Dialect::Streams)).is_some() {
            return Err(invalid("a selector of JMS cannot be combined with a filter of streams; use one of them"));
        }
        if let Some((text, dialect)) = &filters.selector {
            checked(text, *dialect)?;
        }
        Ok(filters)
    }
}

/// Returns the filters with which a client has made a subscription.
pub(super) fn of_subscription(subscription: &TopicSubscription) -> Map {
    Map::written(|out| {
        put_map(out, |map| {
            let selector = subscription.selector.as_deref().map(|text| ("jms-selector", SELECTOR, text));
            let no_local = subscription.no_local.as_ref().map(|_| ("no-local", NO_LOCAL, "NoLocalFilter{}"));
            for (name, code, text) in selector.into_iter().chain(no_local) {
                map.add(Value::Symbol(name)).add_with(|out| {
                    put_descriptor(out, code);
                    Value::String(text).put(out);
                });
            }
        });
    })
}

fn checked(text: &str, dialect: Dialect) -> Result<&str, Error> {
    Selector::parse(text, dialect).map(|_| text).map_err(invalid)
}

fn offset_of(position: Value<'_>) -> Option<table::Value> {
    match position {
        Value::Timestamp(ms) => u64::try_from(ms / 1_000).ok().map(table::Value::Timestamp),
        Value::String(word) | Value::Symbol(word) => Some(word.into()),
        other => other.as_i64().map(table::Value::I64),
    }
}

/// Returns a condition for each field that a filter of a section's properties names.
fn conditions_on(section: &str, fields: Items<'_>) -> Result<Vec<String>, Error> {
    let condition = |(key, wanted): (Value<'_>, Value<'_>)| {
        let name = key.as_text().filter(|name| section == "a" || Property::named(name).is_some())?;
        let field = format!("{section}.[{}]", name.replace('[', "[[").replace(']', "]]"));
        Some(format!("({field} {})", test_of(wanted)?))
    };
    let wrong = || invalid("a filter of properties has an unknown field, or a value that cannot be compared");
    fields.entries().map(|entry| condition(entry).ok_or_else(wrong)).collect()
}

fn test_of(wanted: Value<'_>) -> Option<String> {
    let literally = |text: &str| text.replace('!', "!!").replace('%', "!%").replace('_', "!_");
    let binary = |bytes: &[u8]| {
        let mut test = "= 0x".to_owned();
        bytes.iter().try_for_each(|byte| write!(test, "{byte:02x}")).ok()?;
        Some(test)
    };
    Some(match wanted {
        // As the specification of filters has it, a null matches any value.
        Value::Null => "IS NULL OR TRUE".to_owned(),
        Value::Bool(is_true) => format!("= {is_true}"),
        Value::F32(bits) => format!("= {:e}", f64::from(f32::from_bits(bits))),
        Value::F64(bits) => format!("= {:e}", f64::from_bits(bits)),
        Value::Binary(bytes) => binary(bytes)?,
        Value::Uuid(bytes) => binary(&bytes)?,
        Value::String(text) | Value::Symbol(text) => match text.split_at_checked(3) {
            Some(("&p:", prefix)) => format!("LIKE {} ESCAPE '!'", quoted(&format!("{}%", literally(prefix)))),
            Some(("&s:", suffix)) => format!("LIKE {} ESCAPE '!'", quoted(&format!("%{}", literally(suffix)))),
            _ => format!("= {}", quoted(text.strip_prefix('&').filter(|rest| rest.starts_with('&')).unwrap_or(text))),
        },
        other => format!("= {}", other.as_i64()?),
    })
}

fn quoted(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

fn invalid(reason: impl Into<String>) -> Error {
    Error::new(condition::INVALID_FIELD, reason)
}

fn unknown(name: &str) -> Error {
    Error::new(
        condition::NOT_IMPLEMENTED,
        format!("the filter '{name:.100}' is unknown, or has a value of the wrong type"),
    )
}
