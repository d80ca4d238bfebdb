//! The delivery policies of topics and subscriptions: how often, how fast and with which type an HTTP endpoint is called.

use highwater_routing::table::Table;
use highwater_service::sqs::calls::CallTerms;
use serde::Deserialize as _;
use serde_json::{Value, json};

pub(super) const DELIVERY_POLICY: &str = "DeliveryPolicy";
const OVERRIDES: &str = "disableSubscriptionOverrides";
/// The parts of the policy of a subscription, with their names in that of a topic.
const PARTS: [(&str, &str); 3] = [
    ("healthyRetryPolicy", "defaultHealthyRetryPolicy"),
    ("throttlePolicy", "defaultThrottlePolicy"),
    ("requestPolicy", "defaultRequestPolicy"),
];
const RETRIES_MAX: u32 = 100;
const DELAY_S_MAX: u32 = 3_600;

fn stored(arguments: &Table) -> Value {
    arguments.get(DELIVERY_POLICY).and_then(|text| highwater_json::read(text.as_str()?).ok()).unwrap_or_default()
}

/// Returns the policy of a topic as Amazon shows it.
pub(super) fn of_topic(topic: &Table) -> Value {
    with(json!({"http": {OVERRIDES: false}}), stored(topic))
}

/// Returns the same with a default for each value that it lacks.
pub(super) fn effective_of_topic(topic: &Table) -> Value {
    let defaults = json!({"http": {
        "defaultHealthyRetryPolicy": {
            "minDelayTarget": 20, "maxDelayTarget": 20, "numRetries": 3, "numMaxDelayRetries": 0, "numNoDelayRetries": 0,
            "numMinDelayRetries": 0, "backoffFunction": "linear",
        },
        "defaultRequestPolicy": {"headerContentType": "text/plain; charset=UTF-8"},
    }});
    with(defaults, of_topic(topic))
}

/// Returns the policy of a subscription as Amazon shows it.
pub(super) fn of_subscription(subscription: &Table) -> Value {
    let parts = PARTS.into_iter().map(|(name, _)| name).chain(["sicklyRetryPolicy"]).map(|name| (name, Value::Null));
    with(parts.chain([("guaranteed", false.into())]).collect(), stored(subscription))
}

/// Returns the policy that applies to a subscription. Each part that it has replaces that of its topic.
pub(super) fn effective(topic: &Table, subscription: &Table) -> Value {
    let (of_topic, defaults, own) =
        (effective_of_topic(topic), effective_of_topic(&Table::default()), stored(subscription));
    let part = |policy: &Value, name: &str| policy.pointer(&format!("/http/{name}")).cloned().unwrap_or_default();
    let parts = PARTS.into_iter().map(|(name, in_topic)| match own.get(name).filter(|own| !own.is_null()) {
        Some(own) if part(&of_topic, OVERRIDES) != true => (name, with(part(&defaults, in_topic), own.clone())),
        _ => (name, part(&of_topic, in_topic)),
    });
    with(of_subscription(&Table::default()), parts.collect())
}

/// Returns the terms of a call without the headers of its message. A stored policy that is invalid was set before policies
/// had an effect, and gives way to the default.
pub(super) fn terms(topic: &Table, subscription: &Table) -> CallTerms {
    let default = || parse(&effective(&Table::default(), &Table::default())).unwrap_or_default();
    parse(&effective(topic, subscription)).unwrap_or_else(|_| default())
}

/// Returns why the text of a policy is invalid.
pub(super) fn fault(text: &str, is_of_topic: bool) -> Option<String> {
    let (given, none) = (Table::from([(DELIVERY_POLICY, text.into())]), Table::default());
    let misplaced = misplaced(if is_of_topic { "topic" } else { "subscription" }, &stored(&given));
    misplaced.or_else(|| parse(&if is_of_topic { effective(&given, &none) } else { effective(&none, &given) }).err())
}

/// Returns the first fault in the structure of a part, because a field in another place would have no effect.
fn misplaced(part: &str, value: &Value) -> Option<String> {
    let fields = match part {
        _ if value.is_null() => return None,
        "topic" => "http",
        "subscription" => "healthyRetryPolicy sicklyRetryPolicy throttlePolicy requestPolicy guaranteed",
        "http" => {
            "defaultHealthyRetryPolicy defaultSicklyRetryPolicy defaultThrottlePolicy defaultRequestPolicy \
             disableSubscriptionOverrides"
        }
        "throttlePolicy" | "defaultThrottlePolicy" => "maxReceivesPerSecond",
        "requestPolicy" | "defaultRequestPolicy" => "headerContentType",
        _ if part.ends_with("RetryPolicy") => {
            "minDelayTarget maxDelayTarget numRetries numNoDelayRetries numMinDelayRetries numMaxDelayRetries \
             backoffFunction"
        }
        OVERRIDES if !value.is_boolean() => return Some(format!("{part} must be true or false")),
        _ => return None,
    };
    let Some(members) = value.as_object() else { return Some(format!("{part} must be an object")) };
    members.iter().find_map(|(name, value)| match fields.split(' ').any(|field| field == name) {
        true => misplaced(name, value),
        false => Some(format!("Unrecognized field \"{name}\"")),
    })
}

fn parse(policy: &Value) -> Result<CallTerms, String> {
    let field = |path: &str| policy.pointer(path).filter(|value| !value.is_null());
    let number = |path: &str, min: u32, max: u32| {
        let number = field(path).and_then(|value| u32::deserialize(value).ok()).filter(|it| (min..=max).contains(it));
        number.ok_or_else(|| format!("{} must be between {min} and {max}", path.rsplit('/').next().unwrap_or_default()))
    };
    let retry = |name: &str, min, max| number(&format!("/healthyRetryPolicy/{name}"), min, max);
    let (min_s, retries) = (retry("minDelayTarget", 1, DELAY_S_MAX)?, retry("numRetries", 0, RETRIES_MAX)?);
    let (max_s, at_once) = (retry("maxDelayTarget", min_s, DELAY_S_MAX)?, retry("numNoDelayRetries", 0, retries)?);
    let at_min = retry("numMinDelayRetries", 0, retries - at_once)?;
    let at_max = retry("numMaxDelayRetries", 0, retries - at_once - at_min)?;
    let function = field("/healthyRetryPolicy/backoffFunction").and_then(Value::as_str).unwrap_or_default();
    let rising = rising(&function.to_ascii_lowercase(), (min_s, max_s), retries - at_once - at_min - at_max)?;
    let constant = |pause_s, count| (0..count).map(move |_| pause_s);
    let pauses = constant(0, at_once).chain(constant(min_s, at_min)).chain(rising).chain(constant(max_s, at_max));
    let rate = "/throttlePolicy/maxReceivesPerSecond";
    let content_type = field("/requestPolicy/headerContentType").and_then(Value::as_str);
    let content_type =
        content_type.filter(|it| it.contains('/') && it.len() < 256 && http::HeaderValue::from_str(it).is_ok());
    Ok(CallTerms {
        headers: vec![(
            "content-type".to_owned(),
            content_type.ok_or("headerContentType must be a media type")?.to_owned(),
        )],
        pauses_s: pauses.collect(),
        rate: field(rate).map(|_| number(rate, 1, u32::MAX)).transpose()?,
        is_disposable: false,
    })
}

/// Returns `count` pauses that rise from the least to the longest.
fn rising(function: &str, (min_s, max_s): (u32, u32), count: u32) -> Result<Vec<u32>, String> {
    let (min, max, last) = (f64::from(min_s), f64::from(max_s), f64::from(count.max(2) - 1));
    let pause: &dyn Fn(f64) -> f64 = match function {
        "linear" => &|step| min + (max - min) * step / last,
        "arithmetic" => &|step| min + (max - min) * step * (step + 1.0) / (last * (last + 1.0)),
        "geometric" => &|step| min * (max / min).powf(step / last),
        "exponential" => &|step| min + (max - min) * (step.exp2() - 1.0) / (last.exp2() - 1.0),
        _ => return Err("backoffFunction must be linear, arithmetic, geometric or exponential".to_owned()),
    };
    let whole =
        |seconds: f64| u32::try_from(std::time::Duration::from_secs_f64(seconds + 0.5).as_secs()).unwrap_or(max_s);
    Ok((0..count).map(|step| whole(pause(step.into()))).collect())
}

/// Returns `base` with the values of `given` that are not null.
fn with(mut base: Value, given: Value) -> Value {
    match (&mut base, given) {
        (_, Value::Null) => {}
        (Value::Object(members), Value::Object(given)) => {
            for (key, value) in given.into_iter().filter(|(_, value)| !value.is_null()) {
                let member = members.entry(key).or_insert(Value::Null);
                *member = with(member.take(), value);
            }
        }
        (_, given) => return given,
    }
    base
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table(policy: &Value) -> Table {
        Table::from([(DELIVERY_POLICY, policy.to_string().as_str().into())])
    }

    #[test]
    fn the_pauses_go_through_four_phases() {
        let pauses = |function: &str| {
            let policy = json!({"healthyRetryPolicy": {
                "minDelayTarget": 2, "maxDelayTarget": 32, "numRetries": 9, "numNoDelayRetries": 2, "numMinDelayRetries": 1,
                "numMaxDelayRetries": 1, "backoffFunction": function,
            }});
            terms(&Table::default(), &table(&policy)).pauses_s
        };
        assert_eq!(pauses("linear"), [0, 0, 2, 2, 10, 17, 25, 32, 32]);
        assert_eq!(pauses("arithmetic"), [0, 0, 2, 2, 5, 11, 20, 32, 32]);
        assert_eq!(pauses("geometric"), [0, 0, 2, 2, 4, 8, 16, 32, 32]);
        assert_eq!(pauses("exponential"), [0, 0, 2, 2, 4, 8, 16, 32, 32]);
        assert_eq!(pauses("unknown"), [20, 20, 20]);
    }

    #[test]
    fn a_subscription_overrides_its_topic_unless_that_forbids_it() {
        let own = table(&json!({"throttlePolicy": {"maxReceivesPerSecond": 5}}));
        for (is_forbidden, rate) in [(false, 5), (true, 1)] {
            let topic = table(&json!({"http": {
                OVERRIDES: is_forbidden, "defaultThrottlePolicy": {"maxReceivesPerSecond": 1},
                "defaultHealthyRetryPolicy": {"numRetries": 1},
            }}));
            let terms = terms(&topic, &own);
            assert_eq!((terms.rate, terms.pauses_s), (Some(rate), vec![20]));
        }
    }

    #[test]
    fn a_fault_names_its_field() {
        let fault = |retries: Value| fault(&json!({"healthyRetryPolicy": retries}).to_string(), false).unwrap();
        assert_eq!(fault(json!({"retries": 1})), "Unrecognized field \"retries\"");
        assert_eq!(fault(json!({"numRetries": 101})), "numRetries must be between 0 and 100");
        assert_eq!(fault(json!({"minDelayTarget": 30})), "maxDelayTarget must be between 30 and 3600");
        assert_eq!(
            fault(json!({"numNoDelayRetries": 2, "numMaxDelayRetries": 2})),
            "numMaxDelayRetries must be between 0 and 1"
        );
    }

    #[test]
    fn a_field_is_accepted_only_where_it_has_an_effect() {
        let none = Table::default();
        for (policy, is_of_topic) in [(effective_of_topic(&none), true), (effective(&none, &none), false)] {
            assert_eq!(fault(&policy.to_string(), is_of_topic), None);
            assert!(fault(&policy.to_string(), !is_of_topic).is_some(), "{policy}");
        }
        assert_eq!(fault(r#"{"numRetries": 5}"#, false).unwrap(), "Unrecognized field \"numRetries\"");
        assert_eq!(fault(r#"{"throttlePolicy": 5}"#, false).unwrap(), "throttlePolicy must be an object");
    }
}
