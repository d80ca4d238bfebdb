//! `INFO`: the state of this node, in the fields that clients and exporters read. A field whose value is unknown is left out.

use std::collections::BTreeMap;

use highwater_service::ProcessMemory;

use super::Call;
use super::server::VERSION;
use crate::error::Result;
use crate::names;

const SECTIONS: [&str; 8] =
    ["Server", "Clients", "Memory", "Persistence", "Stats", "Replication", "Cluster", "Keyspace"];
const SECONDS_PER_DAY: u64 = 24 * 60 * 60;

pub(super) async fn info(mut call: Call<'_>) -> Result<()> {
    let is_asked = |name: &str| call.args.clone().any(|word| word.eq_ignore_ascii_case(name.as_bytes()));
    let wants_all = call.args.len() == 0 || ["all", "default", "everything"].into_iter().any(is_asked);
    let wanted: Vec<&str> = SECTIONS.into_iter().filter(|name| wants_all || is_asked(name)).collect();
    let mut texts = Vec::new();
    for section in wanted {
        let fields = match section {
            "Server" => server(&call),
            "Clients" => clients(&call),
            "Memory" => memory(),
            "Persistence" => vec!["loading:0".to_owned()],
            "Stats" => vec![format!("total_connections_received:{}", call.peer.enrolment.roster.accepted())],
            "Replication" => vec!["role:master".to_owned(), "connected_slaves:0".to_owned()],
            "Cluster" => vec!["cluster_enabled:0".to_owned()],
            _ => keyspace(&call.client.known_stream_names().await?),
        };
        let mut text = format!("# {section}\r\n");
        for field in fields {
            text.push_str(&field);
            text.push_str("\r\n");
        }
        texts.push(text);
    }
    call.reply().text(&texts.join("\r\n"));
    Ok(())
}

fn server(call: &Call<'_>) -> Vec<String> {
    let seconds = call.client.uptime().as_secs();
    vec![
        format!("redis_version:{VERSION}"),
        format!("highwater_version:{}", env!("CARGO_PKG_VERSION")),
        "redis_mode:standalone".to_owned(),
        format!("os:{} {}", std::env::consts::OS, std::env::consts::ARCH),
        format!("arch_bits:{}", usize::BITS),
        format!("uptime_in_seconds:{seconds}"),
        format!("uptime_in_days:{}", seconds / SECONDS_PER_DAY),
    ]
}

fn clients(call: &Call<'_>) -> Vec<String> {
    let connections = call.peer.enrolment.roster.all();
    let blocked = connections.iter().filter(|presence| presence.is_blocked()).count();
    let subscribers = connections.iter().filter(|presence| presence.details().is_subscriber()).count();
    vec![
        format!("connected_clients:{}", connections.len()),
        format!("blocked_clients:{blocked}"),
        format!("pubsub_clients:{subscribers}"),
    ]
}

fn memory() -> Vec<String> {
    let mut fields = Vec::new();
    if let Some(ProcessMemory { anonymous_bytes, resident_bytes }) = ProcessMemory::read() {
        fields.push(format!("used_memory:{anonymous_bytes}"));
        fields.push(format!("used_memory_human:{}", in_mebibytes(anonymous_bytes)));
        fields.push(format!("used_memory_rss:{resident_bytes}"));
        fields.push(format!("used_memory_rss_human:{}", in_mebibytes(resident_bytes)));
    }
    fields.push("maxmemory_policy:noeviction".to_owned());
    fields
}

fn in_mebibytes(bytes: u64) -> String {
    let hundredths = (bytes * 100) >> 20;
    format!("{}.{:02}M", hundredths / 100, hundredths % 100)
}

/// Only the leader of a stream knows whether it expires, so that count is missing.
fn keyspace(streams: &[String]) -> Vec<String> {
    let mut counts = BTreeMap::<i64, usize>::new();
    for database in streams.iter().filter_map(|name| names::database_of(name)) {
        *counts.entry(database).or_default() += 1;
    }
    counts.into_iter().map(|(database, count)| format!("db{database}:keys={count}")).collect()
}
