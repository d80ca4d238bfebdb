//! Whether the environment switches traces on, by the variables that every program with OpenTelemetry has.

/// Returns whether spans are to be sent. `get` returns the value of a variable.
pub(super) fn is_on(get: impl Fn(&str) -> Option<String>) -> bool {
    let get = |name| get(name).filter(|value| !value.trim().is_empty());
    if get("OTEL_SDK_DISABLED").is_some_and(|value| value.eq_ignore_ascii_case("true")) {
        return false;
    }
    match get("OTEL_TRACES_EXPORTER").as_deref() {
        Some("otlp") => true,
        Some("none") => false,
        Some(other) => {
            tracing::warn!("tracing is disabled: OTEL_TRACES_EXPORTER is {other:?}, and only \"otlp\" is supported");
            false
        }
        None => ["OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", "OTEL_EXPORTER_OTLP_ENDPOINT"]
            .into_iter()
            .any(|name| get(name).is_some()),
    }
}

/// Returns a warning for each variable that has no effect. The library falls back to its defaults without a word.
pub(super) fn unsupported(get: impl Fn(&str) -> Option<String>) -> Vec<String> {
    let supported: [(&str, &[&str]); 5] = [
        ("COMPRESSION", &["gzip", "none"]),
        ("PROTOCOL", &["grpc", "http/protobuf"]),
        ("CERTIFICATE", &[]),
        ("CLIENT_CERTIFICATE", &[]),
        ("CLIENT_KEY", &[]),
    ];
    let variables = ["", "TRACES_"]
        .into_iter()
        .flat_map(|signal| supported.map(|(option, values)| (format!("OTEL_EXPORTER_OTLP_{signal}{option}"), values)));
    let warning = |(name, values): (String, &[&str])| {
        let is_supported = |value: &str| value.is_empty() || values.iter().any(|one| one.eq_ignore_ascii_case(value));
        let value = get(&name).filter(|value| !is_supported(value.trim()))?;
        Some(match values {
            [] => format!("{name} has no effect: spans are sent without TLS, so run a collector beside the node"),
            _ => format!("{name} has no effect: it is {value:?}, and the supported values are {values:?}"),
        })
    };
    variables.filter_map(warning).collect()
}

/// Returns whether the environment names the service.
pub(super) fn has_service_name(get: impl Fn(&str) -> Option<String>) -> bool {
    get("OTEL_SERVICE_NAME").is_some_and(|name| !name.is_empty())
        || get("OTEL_RESOURCE_ATTRIBUTES")
            .is_some_and(|all| all.split(',').any(|one| one.trim().starts_with("service.name=")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with<'a>(variables: &'a [(&'a str, &'a str)]) -> impl Fn(&str) -> Option<String> + 'a {
        |name| variables.iter().find(|(set, _)| *set == name).map(|(_, value)| (*value).to_owned())
    }

    #[test]
    fn an_endpoint_switches_traces_on_and_two_variables_switch_them_off() {
        let endpoint = ("OTEL_EXPORTER_OTLP_ENDPOINT", "http://localhost:4317");
        assert!(!is_on(with(&[])));
        assert!(!is_on(with(&[("OTEL_EXPORTER_OTLP_ENDPOINT", " ")])));
        assert!(is_on(with(&[endpoint])));
        assert!(is_on(with(&[("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", "http://localhost:4318/v1/traces")])));
        assert!(is_on(with(&[("OTEL_TRACES_EXPORTER", "otlp")])));
        assert!(!is_on(with(&[endpoint, ("OTEL_TRACES_EXPORTER", "none")])));
        assert!(!is_on(with(&[endpoint, ("OTEL_TRACES_EXPORTER", "zipkin")])));
        assert!(!is_on(with(&[endpoint, ("OTEL_SDK_DISABLED", "TRUE")])));
    }

    #[test]
    fn a_variable_without_an_effect_is_named() {
        assert!(unsupported(with(&[("OTEL_EXPORTER_OTLP_COMPRESSION", "GZIP")])).is_empty());
        let warnings = unsupported(with(&[
            ("OTEL_EXPORTER_OTLP_TRACES_COMPRESSION", "zstd"),
            ("OTEL_EXPORTER_OTLP_CERTIFICATE", "ca.crt"),
        ]));
        assert!(
            matches!(&warnings[..], [tls, zstd] if tls.contains("without TLS") && zstd.contains(r#"it is "zstd""#)),
            "{warnings:?}"
        );
    }

    #[test]
    fn the_service_may_be_named_in_two_ways() {
        assert!(!has_service_name(with(&[("OTEL_RESOURCE_ATTRIBUTES", "service.namespace=shop")])));
        assert!(has_service_name(with(&[("OTEL_RESOURCE_ATTRIBUTES", "a=b, service.name=queue")])));
        assert!(has_service_name(with(&[("OTEL_SERVICE_NAME", "queue")])));
    }
}
