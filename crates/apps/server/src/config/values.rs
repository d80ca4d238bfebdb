//! The texts and sources of values, for `highwater config` and for errors.

use figment::Figment;
use figment::error::Kind;
use figment::value::Value;
use highwater_notation::url::without_login_and_query;
use serde::de::DeserializeOwned;

use super::Setting;
use super::error::ConfigError;
use super::raw::OPTIONS;

/// Returns every setting with its value and source.
pub(super) fn settings_of(figment: &Figment) -> Vec<Setting> {
    let setting =
        |key: &'static str| Setting { key, value: value_text(figment, key), source: source_text(figment, key) };
    OPTIONS.iter().map(|option| setting(option.key)).collect()
}

fn value_text(figment: &Figment, key: &str) -> String {
    match figment.find_value(key) {
        Ok(Value::String(_, text)) if is_url(key, &text) => format!("{:?}", without_login_and_query(&text)),
        Ok(value) => toml_text(&value),
        Err(_) => String::new(),
    }
}

/// The address of a proxy is often written without its scheme.
fn is_url(key: &str, text: &str) -> bool {
    let has_scheme = text.split_once("://").is_some_and(|(scheme, _)| scheme.chars().all(char::is_alphanumeric));
    has_scheme || key == "auth.oidc_proxy"
}

fn source_text(figment: &Figment, key: &str) -> String {
    figment.find_metadata(key).map(|metadata| metadata.name.to_string()).unwrap_or_default()
}

/// Formats a value as the file would contain it.
fn toml_text(value: &Value) -> String {
    match value {
        Value::String(_, text) => format!("{text:?}"),
        Value::Bool(_, truth) => truth.to_string(),
        Value::Num(_, number) => match (number.to_i128(), number.to_u128(), number.to_f64()) {
            (Some(number), _, _) => number.to_string(),
            (_, Some(number), _) => number.to_string(),
            (_, _, number) => number.unwrap_or_default().to_string(),
        },
        Value::Array(_, values) => format!("[{}]", values.iter().map(toml_text).collect::<Vec<_>>().join(", ")),
        Value::Dict(_, table) => {
            let pairs: Vec<_> = table.iter().map(|(key, value)| format!("{key} = {}", toml_text(value))).collect();
            format!("{{{}}}", pairs.join(", "))
        }
        // Neither TOML nor the environment has these.
        Value::Char(..) | Value::Empty(..) => format!("{value:?}"),
    }
}

/// Returns the value of a setting, if it has the right type.
pub(super) fn value_of<T: DeserializeOwned>(figment: &Figment, key: &str) -> Result<T, ConfigError> {
    figment.extract_inner(key).map_err(|error| ConfigError::WrongType {
        key: key.to_owned(),
        value: value_text(figment, key),
        source_name: source_text(figment, key),
        problem: match error.kind {
            Kind::UnknownVariant(_, choices) => format!("it must be one of {}", choices.join(", ")),
            kind => kind.to_string(),
        },
    })
}
