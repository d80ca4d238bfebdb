//! The configuration of a server in a test, shared by all tests of this folder.

use std::path::Path;

use highwater_server::config::{Config, Sources};

/// Returns a configuration with free loopback ports and these settings, of which the last one with a name counts.
pub(crate) fn config(data: impl AsRef<Path>, settings: &[(&str, &str)]) -> Config {
    let own = [
        ("data.dir", data.as_ref().to_str().unwrap()),
        ("data.free_bytes_min", "16MiB"),
        ("grpc.listen", "127.0.0.1:0"),
        ("http.listen", "127.0.0.1:0"),
        ("kafka.listen", "127.0.0.1:0"),
        ("amqp.listen", "127.0.0.1:0"),
        ("redis.listen", "127.0.0.1:0"),
        ("cluster.listen", "127.0.0.1:0"),
        ("node.shutdown_grace", "5s"),
    ];
    let all = own.iter().chain(settings);
    let sources = all.fold(Sources::default(), |sources, (key, value)| sources.with_flag("test", key, *value));
    Config::load(&sources).unwrap()
}
