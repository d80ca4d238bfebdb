//! Tests of settings as a user gives them: the precedence of the sources, errors and their texts, the sample file.
#![allow(clippy::disallowed_methods, reason = "the tests write files as a user would")]

use super::*;

fn from_file(text: &str) -> Result<Config, ConfigError> {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("highwater.toml");
    std::fs::write(&path, text).unwrap();
    Config::load(&Sources { file: Some(path), ..Sources::default() })
}

fn message(result: Result<Config, ConfigError>) -> String {
    result.expect_err("it should be refused").to_string()
}

fn setting(config: &Config, key: &str) -> (String, String) {
    let setting = config.settings().find(|setting| setting.key == key).unwrap();
    (setting.value.clone(), setting.source.clone())
}

#[test]
fn defaults_are_whole_and_in_range() {
    let config = Config::load(&Sources::default()).unwrap();
    assert_eq!(config.grpc.listen, "127.0.0.1:7400".parse().unwrap());
    assert_eq!(config.http.listen, Some("127.0.0.1:7480".parse().unwrap()));
    assert_eq!(config.kafka.listen, Some("127.0.0.1:9092".parse().unwrap()));
    assert_eq!((config.topic.default_partitions, config.topic.default_replicas), (1, 3));
    let policy = highwater_metadata::Policy::default();
    assert_eq!(
        (policy.partitions_default, policy.replicas_default),
        (1, 3),
        "nodes without a configuration have them too"
    );
    let limits = &config.limits;
    let shares = limits.produce_in_flight_bytes + limits.read_decoded_bytes + limits.receive_window_bytes;
    assert!(shares <= limits.memory_bytes, "{limits:?}");
    assert_eq!(config.settings().count(), OPTIONS.len());
    assert!(config.settings().all(|setting| setting.source == "default"));
}

#[test]
fn flags_before_environment_before_file_before_defaults() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("node.toml");
    std::fs::write(&path, "[limits]\nconnections = 1\nstreams_per_connection = 1\nmessage_timeout = '1s'").unwrap();
    let variable = |name: &str, value: &str| (name.to_owned(), value.to_owned());
    let sources = Sources {
        file: Some(path.clone()),
        environment: vec![
            variable("HIGHWATER_LIMITS__STREAMS_PER_CONNECTION", "2"),
            variable("HIGHWATER_LIMITS__MESSAGE_TIMEOUT", "2s"),
            variable("HIGHWATER_SERVER", "127.0.0.1:1"),
            variable("HIGHWATER_SERVICE_HOST", "10.0.0.1"),
            variable("PATH", "/bin"),
        ],
        ..Sources::default()
    };
    let config = Config::load(&sources.with_flag("--message-timeout", "limits.message_timeout", "3s")).unwrap();
    assert_eq!(config.limits.connections, 1);
    assert_eq!(config.limits.streams_per_connection, 2);
    assert_eq!(config.limits.message_timeout, Duration::from_secs(3));
    let of = |value: &str, source: &str| (value.to_owned(), source.to_owned());
    assert_eq!(setting(&config, "limits.connections"), of("1", &format!("file {}", path.display())));
    let variable = "environment variable HIGHWATER_LIMITS__STREAMS_PER_CONNECTION";
    assert_eq!(setting(&config, "limits.streams_per_connection"), of("2", variable));
    assert_eq!(setting(&config, "limits.message_timeout"), of("\"3s\"", "flag --message-timeout"));
    assert_eq!(setting(&config, "node.shutdown_grace"), of("\"20s\"", "default"));
}

#[test]
fn an_unknown_key_is_refused_with_the_known_ones() {
    let text = message(from_file("[grpc]\nport = 7400"));
    assert!(text.contains("'grpc.port'") && text.contains("highwater.toml"), "{text}");
    assert!(OPTIONS.iter().all(|option| text.contains(option.key)), "{text}");
    assert!(message(from_file("[node]\nlisten = '127.0.0.1:1'")).contains("did you mean 'grpc.listen'?"));
    assert!(message(from_file("data = 'here'")).contains("unknown setting 'data'"));
    let flag = Sources::default().with_flag("--set", "data.segments", "3");
    assert!(message(Config::load(&flag)).contains("'data.segments' from flag --set"));
}

#[test]
fn an_unknown_choice_is_refused_with_the_known_ones() {
    let text = message(from_file("[data]\ndirect_writes = 'sometimes'"));
    assert!(text.contains("sometimes") && text.ends_with("it must be one of followers, all, never"), "{text}");
}

#[test]
fn a_variable_that_lacks_an_underscore_is_refused() {
    let environment = vec![("HIGHWATER_GRPC_LISTEN".to_owned(), "127.0.0.1:1".to_owned())];
    let text = message(Config::load(&Sources { environment, ..Sources::default() }));
    assert!(text.contains("HIGHWATER_GRPC__LISTEN"), "{text}");
}

#[test]
fn a_refusal_names_key_value_source_and_what_is_allowed() {
    let text = message(from_file("[data]\nfree_bytes_min = '1KiB'"));
    assert!(text.starts_with("data.free_bytes_min = \"1KiB\" from file "), "{text}");
    assert!(text.ends_with("must be between 16MiB and 1024TiB"), "{text}");
    let text = message(from_file("[node]\nshutdown_grace = 5"));
    assert!(text.starts_with("node.shutdown_grace = 5 from file ") && text.contains("such as 500ms, 5s"), "{text}");
    let text = message(from_file("[logging]\nformat = 'xml'"));
    assert!(text.contains("logging.format = \"xml\"") && text.contains("human") && text.contains("json"), "{text}");
    let text = message(from_file("[limits]\nproduce_in_flight_bytes = '1MiB'"));
    assert!(text.contains("must be between 32MiB"), "{text}");
    assert!(message(from_file("[grpc\nlisten")).contains("is not valid TOML"));
    let missing = Sources { file: Some("/nowhere/h.toml".into()), ..Sources::default() };
    assert!(message(Config::load(&missing)).contains("/nowhere/h.toml"));
}

#[test]
fn a_choice_of_the_wrong_type_is_quoted_with_the_values_that_it_can_have() {
    for (key, choice) in [
        ("logging.format", "json"),
        ("data.sync_filesystem", "never"),
        ("data.direct_writes", "followers"),
        ("auth.proxy_headers", "forwarded"),
    ] {
        for (value, expected) in [("7", choice), ("{}", "invalid type")] {
            let text = message(from_file(&format!("{key} = {value}")));
            assert!(text.starts_with(&format!("{key} = {value} from file")) && text.contains(expected), "{text}");
        }
    }
}

#[test]
fn certificates_open_the_ports_that_they_protect() {
    let tls = "[tls]\ncertificate = 'a'\nkey = 'b'\nauthority = 'c'\n";
    let of = |tls: &str, section: &str| {
        let advertised = if section == "grpc" { "" } else { "advertised = 'a:1'\n" };
        from_file(&format!("[{section}]\nlisten = '0.0.0.0:1'\n{advertised}[node]\nadvertised = 'a:1'\n{tls}"))
    };
    let client = "client_authority = 'd'\n";
    assert!(of(tls, "cluster").is_ok() && of(&format!("{tls}{client}"), "grpc").is_ok());
    for (tls, section) in [
        (tls.to_owned(), "kafka"),
        (format!("{tls}{client}also_plain = ['kafka']\n"), "kafka"),
        (format!("{tls}also_plain = ['cluster']\n"), "cluster"),
    ] {
        assert!(message(of(&tls, section)).contains("nothing protects it"), "{tls}");
    }
    let text = message(from_file("[tls]\ncertificate = 'a'"));
    assert!(text.starts_with("tls.key = ") && text.contains("only valid together"), "{text}");
    assert!(message(from_file("[tls]\nalso_plain = ['grpcs']")).contains("\"cluster\", \"grpc\""));
}

#[test]
fn a_port_that_others_reach_needs_a_word() {
    let text = message(from_file("[grpc]\nlisten = '192.0.2.1:7400'"));
    assert!(text.contains("highwater cert create") && text.contains("grpc.allow_insecure_network = true"), "{text}");
    let text = message(from_file("[grpc]\nlisten = '0.0.0.0:7400'\nallow_insecure_network = true"));
    assert!(text.contains("node.advertised"), "{text}");
    let open =
        "[grpc]\nlisten = '0.0.0.0:7400'\nallow_insecure_network = true\n[node]\nadvertised = 'log1.example:7400'";
    let config = from_file(open).unwrap();
    assert_eq!(config.node.advertised.as_deref(), Some("log1.example:7400"));
    assert!(message(from_file("[node]\nadvertised = 'log1'")).contains("HOST:PORT"));
    assert!(from_file("[grpc]\nlisten = '[::1]:0'").is_ok());
}

#[test]
fn the_http_front_is_switched_off_by_an_empty_address() {
    assert_eq!(from_file("[http]\nlisten = ''").unwrap().http.listen, None);
    let environment = vec![("HIGHWATER_HTTP__LISTEN".to_owned(), String::new())];
    let of_variable = Config::load(&Sources { environment, ..Sources::default() }).unwrap();
    assert_eq!(of_variable.http.listen, None);
    assert_eq!(setting(&of_variable, "http.listen").0, "\"\"");
    let of_flag = Config::load(&Sources::default().with_flag("--http-listen", "http.listen", "")).unwrap();
    assert_eq!(of_flag.http.listen, None);
    let text = message(from_file("[http]\nlisten = '0.0.0.0:7480'"));
    assert!(text.contains("http.allow_insecure_network = true"), "{text}");
    assert!(from_file("[http]\nlisten = '0.0.0.0:7480'\nallow_insecure_network = true").is_ok());
    assert!(message(from_file("[http]\nlisten = '7480'")).contains("http.listen = \"7480\""));
}

#[test]
fn the_kafka_front_is_switched_off_by_an_empty_address_and_needs_one_that_can_be_told() {
    assert_eq!(from_file("[kafka]\nlisten = ''").unwrap().kafka.listen, None);
    let open = "[kafka]\nlisten = '0.0.0.0:9092'\nallow_insecure_network = true\n";
    assert!(message(from_file("[kafka]\nlisten = '0.0.0.0:9092'")).contains("kafka.allow_insecure_network = true"));
    assert!(message(from_file(open)).contains("kafka.advertised"));
    let told = from_file(&format!("{open}advertised = 'log1.example:9092'")).unwrap();
    assert_eq!(told.kafka.advertised.as_deref(), Some("log1.example:9092"));
}

#[test]
fn the_default_amqp_port_is_never_more_open_than_grpc() {
    for (grpc, is_allowed, amqp) in
        [("0.0.0.0", true, "0.0.0.0"), ("0.0.0.0", false, "127.0.0.1"), ("127.0.0.1", true, "127.0.0.1")]
    {
        let text = format!(
            "node.advertised = 'a:1'\ngrpc = {{ listen = '{grpc}:1', allow_insecure_network = true }}\n\
             amqp.allow_insecure_network = {is_allowed}"
        );
        let config = from_file(&text).unwrap().amqp;
        assert_eq!((config.listen.unwrap().to_string(), config.is_optional), (format!("{amqp}:5672"), true));
    }
}

#[test]
fn only_the_default_amqp_port_is_optional() {
    let of = |text| from_file(text).map(|config| (config.amqp.listen.map(|at| at.port()), config.amqp.is_optional));
    assert_eq!(of("").unwrap(), (Some(5672), true));
    assert_eq!(of("[amqp]\nlisten = '127.0.0.1:5672'").unwrap(), (Some(5672), false));
    assert_eq!(of("[amqp]\nlisten = ''").unwrap(), (None, false));
    assert!(message(from_file("[amqp]\nlisten = '0.0.0.0:5672'")).contains("amqp.allow_insecure_network = true"));
}

#[test]
fn kafka_listeners_have_names_of_their_own_and_an_address_that_can_be_told() {
    let of = |lists: &str| from_file(&format!("[kafka]\nallow_insecure_network = true\n{lists}"));
    let both = "listeners = ['out://0.0.0.0:9094', 'in://127.0.0.1:9095']\nadvertised_listeners = ['out://log1.example:19094']";
    let listener = |name: &str, listen: &str, advertised: Option<&str>| NamedListener {
        name: name.to_owned(),
        listen: listen.parse().unwrap(),
        advertised: advertised.map(str::to_owned),
    };
    let due = [listener("in", "127.0.0.1:9095", None), listener("out", "0.0.0.0:9094", Some("log1.example:19094"))];
    assert_eq!(of(both).unwrap().kafka.listeners, due);
    let key = "kafka.listeners";
    for wrong in
        ["'9094'", "'out://9094'", "'://127.0.0.1:9094'", "'o/t://127.0.0.1:1'", "'a://[::1]:1', 'a://[::1]:2'"]
    {
        let text = message(of(&format!("listeners = [{wrong}]")));
        assert!(text.contains(key) && text.contains("NAME://IP:PORT"), "{text}");
    }
    let text = message(of("listeners = ['out://0.0.0.0:9094']"));
    assert!(text.contains("kafka.advertised_listeners") && text.contains("names each listener"), "{text}");
    let text = message(of("advertised_listeners = ['out://log1.example:9094']"));
    assert!(text.contains("kafka.advertised_listeners") && text.contains("each one of kafka.listeners"), "{text}");
    let text = message(from_file("[kafka]\nlisteners = ['out://10.0.0.1:9094']"));
    assert!(
        text.contains("kafka.listeners = 10.0.0.1:9094") && text.contains("kafka.allow_insecure_network"),
        "{text}"
    );
    let text = message(from_file("[kafka]\nlisten = ''\nlisteners = ['out://127.0.0.1:9094']"));
    assert!(text.contains("empty while kafka.listen is"), "{text}");
}

#[test]
fn grpc_listeners_are_like_those_of_kafka() {
    let of = |lists: &str| from_file(&format!("[grpc]\nallow_insecure_network = true\n{lists}"));
    let out = "listeners = ['out://0.0.0.0:7402']";
    let config = of(&format!("{out}\nadvertised_listeners = ['out://127.0.0.1:7410']")).unwrap();
    let listen = "0.0.0.0:7402".parse().unwrap();
    let due = NamedListener { name: "out".to_owned(), listen, advertised: Some("127.0.0.1:7410".to_owned()) };
    assert_eq!((config.grpc.listeners, config.kafka.listeners), (vec![due], Vec::new()));
    assert!(message(of(out)).contains("grpc.advertised_listeners = []"));
    assert!(message(of("listeners = ['7402']")).contains("grpc.listeners = [\"7402\"]"));
    let text = message(of("advertised_listeners = ['out://a:1']"));
    assert!(text.contains("each one of grpc.listeners"), "{text}");
    let text = message(from_file("[grpc]\nlisteners = ['out://10.0.0.1:7402']"));
    assert!(text.contains("grpc.allow_insecure_network = true"), "{text}");
}

#[test]
fn a_part_of_the_file_is_for_a_node_on_its_own() {
    let text = "[grpc]\nlisten = '0.0.0.0:7400'\n[alone.grpc]\nallow_insecure_network = true\n\
                [alone.node]\nadvertised = 'a:1'\n[alone.topic]\ndefault_partitions = 3";
    let config = from_file(text).unwrap();
    assert_eq!((config.node.advertised.as_deref(), config.topic.default_partitions), (Some("a:1"), 3));
    assert!(setting(&config, "node.advertised").1.ends_with("highwater.toml, [alone]"));

    let folder = tempfile::tempdir().unwrap();
    let file = Some(folder.path().join("highwater.toml"));
    std::fs::write(file.as_ref().unwrap(), text).unwrap();
    let with = |key: &str, value: &str| {
        Config::load(&Sources { file: file.clone(), ..Sources::default() }.with_flag("--set", key, value))
    };
    assert_eq!(with("topic.default_partitions", "5").unwrap().topic.default_partitions, 5);
    for company in ["cluster.first_voters", "cluster.join"] {
        assert!(message(with(company, "b:7401")).contains("grpc.allow_insecure_network = true"), "{company}");
        assert!(with(company, "").is_ok(), "{company}");
    }
    assert!(message(from_file("[alone.grpc]\nport = 1")).contains("'grpc.port' from file "));
    assert!(message(from_file("alone = 1")).contains("unknown setting 'alone'"));
}

#[test]
fn the_nodes_of_a_cluster_are_lists() {
    let of_file = from_file("[cluster]\nfirst_voters = ['a:7401', 'b:7401', 'c:7401']").unwrap();
    let environment = vec![("HIGHWATER_CLUSTER__FIRST_VOTERS".to_owned(), "a:7401, b:7401,c:7401".to_owned())];
    let of_variable = Config::load(&Sources { environment, ..Sources::default() }).unwrap();
    assert_eq!(of_file.cluster.first_voters, ["a:7401", "b:7401", "c:7401"]);
    assert_eq!(of_variable.cluster.first_voters, of_file.cluster.first_voters);
    let one = Config::load(&Sources::default().with_flag("--join", "cluster.join", "127.0.0.1:7401")).unwrap();
    assert_eq!(one.cluster.join, ["127.0.0.1:7401"]);
    assert!(Config::load(&Sources::default()).unwrap().cluster.first_voters.is_empty());
    let text = message(from_file("[cluster]\nfirst_voters = ['a:1', 'b:1']"));
    assert!(text.contains("1, 3 or 5") && text.contains("[\"a:1\", \"b:1\"]"), "{text}");
    assert!(message(from_file("[cluster]\nfirst_voters = ['a:1', 'b:1', 'a:1']")).contains("different"));
    assert_eq!(from_file("[cluster]\naddresses = '1=a:1, 4=[::1]:2'").unwrap().cluster.addresses.len(), 2);
    for wrong in ["a:1", "0=a:1", "1=a", "1=a:1,1=b:1", "1=a:1,2=a:1"] {
        assert!(message(from_file(&format!("[cluster]\naddresses = '{wrong}'"))).contains("ID=HOST:PORT"), "{wrong}");
    }
    assert!(message(from_file("[cluster]\njoin = ['a']")).contains("HOST:PORT"));
    assert!(message(from_file("[cluster]\njoin = 'a:1'\nfirst_voters = 'b:1'")).contains("unset one of them"));
    let open = "[cluster]\nlisten = '0.0.0.0:7401'";
    assert!(message(from_file(open)).contains("cluster.allow_insecure_network = true"));
    let text = message(from_file(&format!("{open}\nallow_insecure_network = true")));
    assert!(text.contains("cluster.advertised"), "{text}");
}

#[test]
fn a_verb_may_have_another_default() {
    let preset = || Sources::default().with_preset("dev", "cluster.listen", "127.0.0.1:0");
    let config = Config::load(&preset()).unwrap();
    assert_eq!(config.cluster.listen.port(), 0);
    assert_eq!(setting(&config, "cluster.listen").1, "default of dev");
    let environment = vec![("HIGHWATER_CLUSTER__LISTEN".to_owned(), "127.0.0.1:7411".to_owned())];
    assert_eq!(Config::load(&Sources { environment, ..preset() }).unwrap().cluster.listen.port(), 7_411);
}

/// Returns a generated file of the source tree, after writing it if `HIGHWATER_UPDATE` is set.
fn kept(path: &str, generated: &str) -> String {
    let path = format!("{}/../../../{path}", env!("CARGO_MANIFEST_DIR"));
    if std::env::var_os("HIGHWATER_UPDATE").is_some() {
        std::fs::write(&path, generated).unwrap();
    }
    std::fs::read_to_string(path).unwrap()
}

#[test]
fn the_reference_page_is_the_table() {
    let page = reference::page();
    let advice = "update it with HIGHWATER_UPDATE=1 cargo test --workspace the_reference_page";
    assert_eq!(kept("docs/reference/settings.md", &page), page, "{advice}");
    assert!(OPTIONS.iter().all(|option| page.contains(&format!("\n| `{}` | `", option.key))));
}

#[test]
fn the_sample_file_is_the_table() {
    let kept = kept("deploy/highwater.toml", &sample());
    assert_eq!(kept, sample(), "update it with HIGHWATER_UPDATE=1 cargo test --workspace the_sample_file");
    // With every setting uncommented, the file is valid and changes nothing.
    let is_setting = |line: &str| OPTIONS.iter().any(|option| line.starts_with(&format!("# {} = ", option.name)));
    let lines = kept.lines().map(|line| if is_setting(line) { line.trim_start_matches("# ") } else { line });
    let config = from_file(&lines.collect::<Vec<_>>().join("\n")).unwrap();
    let default = Config::load(&Sources::default()).unwrap();
    let values = |config: &Config| config.settings().map(|setting| setting.value.clone()).collect::<Vec<_>>();
    assert_eq!(values(&config), values(&default));
    assert!(config.settings().all(|setting| setting.source.starts_with("file ")));
}

#[test]
fn a_comma_in_a_mapping_rule_does_not_split_it() {
    let rules = |text: &str| {
        let environment = vec![("HIGHWATER_AUTH__CERTIFICATE_USERS".to_owned(), text.to_owned())];
        Config::load(&Sources { environment, ..Sources::default() }).map(|config| config.auth.certificate_users.len())
    };
    assert_eq!(rules("RULE:^CN=([^,]+).*$/$1/").unwrap(), 1);
    assert_eq!(rules("RULE:^CN=(.*), OU=a{1,2}$/$1/L, RULE:^CN=([^,]+)$/$1/,DEFAULT,").unwrap(), 3);
    assert_eq!(rules("").unwrap(), 0);
    assert!(rules("DEFAULT,other").is_err());
}

#[test]
fn a_string_may_look_like_a_number() {
    let sources = Sources::default().with_flag("--set", "auth.oidc_issuer", "https://login.example");
    let config = Config::load(&sources.with_flag("--set", "auth.oidc_audience", "0123456789")).unwrap();
    assert_eq!(config.auth.oidc.unwrap().audience, "0123456789");
}

#[test]
fn settings_for_proxies_and_providers_that_cannot_work_are_refused() {
    let provider = "auth.oidc_issuer = 'https://login.example'\nauth.oidc_audience = 'a'\n";
    for (text, key) in [
        ("http.path_prefix = 'highwater'", "http.path_prefix"),
        ("http.path_prefix = '/console/a'", "http.path_prefix"),
        ("http.allowed_origins = ['*']", "http.allowed_origins"),
        ("http.allowed_origins = ['https://shop.example/app']", "http.allowed_origins"),
        ("auth.trusted_proxies = ['ingress']", "auth.trusted_proxies"),
        ("auth.proxy_headers = 'x-real-ip'", "auth.proxy_headers"),
        ("auth.oidc_jwks = 'keys.json'", "auth.oidc_issuer"),
        (&format!("{provider}auth.oidc_jwks = 'http://login.example/keys'"), "auth.oidc_jwks"),
        (&format!("{provider}auth.oidc_proxy = 'proxy:3128'"), "auth.oidc_proxy"),
        ("tls.node_names = ['node']", "tls.certificate"),
        ("[tls]\ncertificate = 'a'\nkey = 'b'\nauthority = 'c'\ncluster_key = 'd'", "tls.cluster_certificate"),
    ] {
        let refusal = message(from_file(text));
        assert!(refusal.contains(key), "{text}: {refusal}");
    }
}

#[test]
fn an_account_of_sqs_has_twelve_digits_and_keeps_its_zeros() {
    let load = |key, value: &str| Config::load(&Sources::default().with_flag("--set", key, value));
    assert_eq!(&*load("sqs.account", "000000000000").unwrap().sqs.account.id, "000000000000");
    assert!(message(load("sqs.account", "123")).contains("twelve digits"));
    assert!(message(load("sqs.region", "a:b")).contains("letters, digits and hyphens"));
}

#[test]
fn the_settings_of_a_bucket_are_checked_without_repeating_a_key() {
    assert!(Config::load(&Sources::default()).unwrap().bucket.open().unwrap().is_none());
    let bucket = from_file("[bucket]\nurl = 's3://history/shop'\nendpoint = 'http://127.0.0.1:1'").unwrap().bucket;
    assert_eq!(bucket.options, highwater_bucket::BucketOptions::default());
    assert_eq!(bucket.location.unwrap().to_string(), "s3://history/shop");
    for (text, words) in [
        ("url = 's3://key:hidden@history'", "s3://BUCKET/PREFIX"),
        ("endpoint = 'https://key:hidden@s3.example'", "https://HOST:PORT"),
        ("url = 'history'\nregion = 'eu-west-1'", "because bucket.endpoint"),
        ("cache_bytes = '1MiB'", "64MiB"),
        ("interval = '0s'", "100ms"),
        ("replaces = 'old'", "cluster health"),
        ("[topic]\ndefault_remote_storage = true", "while bucket.url is empty"),
    ] {
        let message = message(from_file(&format!("[bucket]\n{text}")));
        assert!(message.contains(words) && !message.contains("hidden"), "{message}");
    }
}
