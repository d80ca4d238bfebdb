//! The log output of a node: its filter and its format.
//!
//! A filter is a list of levels, each for all modules or for one: `info`, `warn,highwater_broker::raft=debug`.
//!
//! Invariant: a misspelt level is an error. The `tracing_subscriber` library would take it for the name of a module,
//! and log nothing else.

mod lines;

use highwater_server::config::LogFormat;
use tracing_subscriber::EnvFilter;

use self::lines::{PrintableFields, PrintableJson};
use crate::error::CliError;
use crate::output::Page;

/// openraft logs every step of each election at "info", warns about their normal consequences, and logs an error for
/// every request or answer to a core that has stopped. The node itself reports Raft groups that fail.
const QUIET_PARTS: &str =
    ",object_store=warn,openraft=error,openraft::raft::raft_inner=off,openraft::core::heartbeat=off";
/// Libraries with a single word as their name, so that these names are not taken for misspelt levels.
const LIBRARIES: [&str; 11] =
    ["highwater", "openraft", "tokio", "tonic", "tower", "hyper", "h2", "axum", "mio", "opentelemetry", "tracing"];

/// The crates of a node. A filter that names `highwater_broker`, the node itself, covers the others as well.
const NODE: &str = "highwater_broker";
const OTHERS: [&str; 9] = [
    "highwater_runtime",
    "highwater_replication",
    "highwater_service",
    "highwater_kafka",
    "highwater_amqp",
    "highwater_redis",
    "highwater_grpc",
    "highwater_http",
    "highwater_server",
];
/// A filter that names the service, or one of its modules, covers the crates of its subjects as well.
const SERVICE: &str = "highwater_service";
const SUBJECT_PREFIX: &str = "highwater_api_";
/// The subjects that have modules of the service under their earlier names. A module may also have become a subject.
const SUBJECTS: [&str; 6] = ["core", "log", "queues", "groups", "amqp", "redis"];
/// The names that filters may use for modules, each with the module's path. Filters of earlier releases keep working.
const MODULES: [(&str, &str); 19] = [
    ("highwater_broker::admission", "highwater_runtime::admission"),
    ("highwater_broker::clock", "highwater_runtime::clock"),
    ("highwater_broker::config", "highwater_server::config"),
    ("highwater_broker::connections", "highwater_net::places"),
    ("highwater_broker::disk_gate", "highwater_replication::disk_gate"),
    ("highwater_broker::front::", "highwater_"),
    ("highwater_broker::metrics", "highwater_service::metrics"),
    ("highwater_broker::peer", "highwater_replication::peer"),
    ("highwater_broker::raft", "highwater_replication::raft"),
    ("highwater_broker::runtime", "highwater_runtime"),
    ("highwater_broker::service", "highwater_service"),
    ("highwater_broker::shutdown", "highwater_runtime::shutdown"),
    ("highwater_broker::traces", "highwater_service::traces"),
    ("highwater_replication::admission", "highwater_runtime::admission"),
    ("highwater_replication::clock", "highwater_runtime::clock"),
    ("highwater_replication::connections", "highwater_net::places"),
    ("highwater_replication::runtime", "highwater_runtime"),
    ("highwater_replication::shutdown", "highwater_runtime::shutdown"),
    ("highwater_http::listener", "highwater_http::connection"),
];

/// Starts writing log lines to standard error.
pub(crate) fn start_logging(filter: &str, format: LogFormat) -> Result<(), CliError> {
    let bad =
        |cause: String| CliError::Usage(format!("logging.filter = {filter:?} is not a valid log filter: {cause}"));
    let quiet = if filter.contains("openraft") { "" } else { QUIET_PARTS };
    let directives = filter.split(',').map(directive).collect::<Result<Vec<_>, _>>().map_err(bad)?;
    let directives = for_all_subjects(&for_all_crates(&directives).join(","));
    let filter = EnvFilter::try_new(format!("{directives}{quiet}")).map_err(|error| bad(error.to_string()))?;
    let builder = tracing_subscriber::fmt().with_env_filter(filter).with_writer(std::io::stderr);
    let started = match format {
        LogFormat::Human => builder.with_ansi(Page::stderr().has_colors()).fmt_fields(PrintableFields).try_init(),
        LogFormat::Json => builder.json().flatten_event(true).with_writer(|| PrintableJson).try_init(),
    };
    // This fails only if the process already has a logger, which is fine.
    started.unwrap_or_default();
    Ok(())
}

/// Translates one entry of the list: replaces its level by the name that the library knows.
fn directive(text: &str) -> Result<String, String> {
    let text = text.trim();
    // Filters on spans and fields, in brackets, are left to the library.
    if text.is_empty() || text.contains(['[', '{']) {
        return Ok(text.to_owned());
    }
    let unknown = |word: &str| format!("{word:?} is not a level; use off, error, warn, info, debug or trace");
    match text.rsplit_once('=') {
        Some((part, word)) => Ok(format!("{part}={}", level(word).ok_or_else(|| unknown(word))?)),
        None => match level(text) {
            Some(level) => Ok(level.to_owned()),
            None if text.contains(['_', ':', '-']) || LIBRARIES.contains(&text) => Ok(text.to_owned()),
            None => Err(unknown(text)),
        },
    }
}

/// Repeats what a filter says of the whole node for each of its other crates. These entries come first, so that an entry
/// for a single crate wins.
fn for_all_crates(directives: &[String]) -> Vec<String> {
    let of_node = directives.iter().filter_map(|directive| directive.strip_prefix(NODE));
    let of_node = of_node.filter(|rest| rest.is_empty() || rest.starts_with('='));
    let of_others = of_node.flat_map(|rest| OTHERS.map(|other| format!("{other}{rest}")));
    of_others.chain(directives.iter().map(|directive| by_crate(directive))).collect()
}

/// Repeats what a filter says of the service for its subjects. These entries come first, so that a subject's own entry wins.
fn for_all_subjects(filter: &str) -> String {
    let mut directives = Vec::new();
    for rest in filter.split(',').filter_map(|directive| directive.strip_prefix(SERVICE)) {
        let Some(module) = rest.strip_prefix("::") else {
            directives.push(format!("{SUBJECT_PREFIX}{rest}"));
            continue;
        };
        directives.push(format!("{SUBJECT_PREFIX}{module}"));
        directives.extend(SUBJECTS.map(|subject| format!("{SUBJECT_PREFIX}{subject}::{module}")));
    }
    directives.push(filter.to_owned());
    directives.join(",")
}

/// Names the crate of a module. Filters may call it a module of the node, which it was in an earlier release.
fn by_crate(directive: &str) -> String {
    // The streams and calls of the gRPC front run in the service.
    if let Some(rest) = directive.strip_prefix("highwater_broker::front::grpc") {
        return format!("highwater_grpc{rest},highwater_service{rest}");
    }
    let moved = MODULES.iter().find_map(|(name, path)| Some(format!("{path}{}", directive.strip_prefix(name)?)));
    moved.unwrap_or_else(|| directive.to_owned())
}

fn level(word: &str) -> Option<&'static str> {
    Some(match word.trim().to_ascii_lowercase().as_str() {
        "off" | "none" | "0" => "off",
        "error" | "err" | "fatal" | "critical" | "1" => "error",
        "warn" | "warning" | "2" => "warn",
        "info" | "information" | "notice" | "3" => "info",
        "debug" | "verbose" | "4" => "debug",
        "trace" | "all" | "5" => "trace",
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn levels_go_by_the_names_that_people_use() {
        for (typed, meant) in [
            ("warning", "warn"),
            ("WARN", "warn"),
            ("Error", "error"),
            (" info ", "info"),
            ("highwater_broker=warning", "highwater_broker=warn"),
            ("highwater_broker::raft", "highwater_broker::raft"),
            ("h2", "h2"),
            ("h2=off", "h2=off"),
            ("[request{id=7}]=debug", "[request{id=7}]=debug"),
            ("", ""),
        ] {
            assert_eq!(directive(typed).as_deref(), Ok(meant), "{typed}");
        }
    }

    #[test]
    fn a_level_for_the_node_is_that_of_its_other_crates_unless_they_have_their_own() {
        let filter = |text: &str| for_all_crates(&text.split(',').map(str::to_owned).collect::<Vec<_>>()).join(",");
        assert_eq!(filter("info,highwater_broker::raft=debug"), "info,highwater_replication::raft=debug");
        assert_eq!(filter("highwater_broker::peer::dialer"), "highwater_replication::peer::dialer");
        assert_eq!(filter("highwater_broker::service::login=debug"), "highwater_service::login=debug");
        assert_eq!(filter("highwater_broker::partition=warn"), "highwater_broker::partition=warn");
        assert_eq!(filter("highwater_broker::front::kafka=debug"), "highwater_kafka=debug");
        assert_eq!(
            filter("highwater_broker::front::grpc::queues=debug"),
            "highwater_grpc::queues=debug,highwater_service::queues=debug"
        );
        assert_eq!(
            filter("highwater_broker=debug,highwater_kafka=warn"),
            "highwater_runtime=debug,highwater_replication=debug,highwater_service=debug,highwater_kafka=debug,\
             highwater_amqp=debug,highwater_redis=debug,highwater_grpc=debug,highwater_http=debug,highwater_server=debug,\
             highwater_broker=debug,highwater_kafka=warn"
        );
    }

    #[test]
    fn a_level_for_the_service_or_one_of_its_modules_reaches_its_subjects() {
        let is_logged = |filter: &str, target: &str| {
            let targets: tracing_subscriber::filter::Targets = for_all_subjects(filter).parse().unwrap();
            targets.would_enable(target, &tracing::Level::DEBUG)
        };
        assert!(is_logged("info,highwater_service=debug", "highwater_api_mirrors::copier"));
        assert!(is_logged("info,highwater_service::login=debug", "highwater_api_core::login::users"));
        assert!(is_logged("info,highwater_service::queues::mover=debug", "highwater_api_queues::mover::task"));
        assert!(!is_logged("info,highwater_service::login=debug", "highwater_api_core::audit"));
        assert!(!is_logged("highwater_service=debug,highwater_api_queues=warn", "highwater_api_queues::mover"));
    }

    #[test]
    fn a_level_that_does_not_exist_is_refused_by_name() {
        for typed in ["warnning", "loud", "highwater_broker=loud", "6"] {
            let said = directive(typed).unwrap_err();
            assert!(said.contains(typed.rsplit('=').next().unwrap()) && said.contains("error, warn"), "{said}");
        }
    }
}
