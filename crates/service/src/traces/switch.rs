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
    fn the_service_may_be_named_in_two_ways() {
        assert!(!has_service_name(with(&[("OTEL_RESOURCE_ATTRIBUTES", "service.namespace=shop")])));
        assert!(has_service_name(with(&[("OTEL_RESOURCE_ATTRIBUTES", "a=b, service.name=queue")])));
        assert!(has_service_name(with(&[("OTEL_SERVICE_NAME", "queue")])));
    }
}
