//! Changes of topic settings, by both APIs.

use std::collections::BTreeMap;

use highwater_kafka::api::Api;
use kafka_protocol::messages::alter_configs_request::{AlterConfigsResource as Whole, AlterableConfig as Setting};
use kafka_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::incremental_alter_configs_request::{
    AlterConfigsResource as Part, AlterableConfig as Step,
};
use kafka_protocol::messages::{
    AlterConfigsRequest, CreateTopicsRequest, DescribeConfigsRequest, IncrementalAlterConfigsRequest,
};
use kafka_protocol::protocol::StrBytes;

use super::harness::{Client, Fixture, text, with_client};
use super::looks::resources;
use super::requests::name;

const TOPIC: i8 = 2;
const BROKER: i8 = 4;
const GROUP: i8 = 32;
const SET: i8 = 0;
const DELETE: i8 = 1;
const APPEND: i8 = 2;
const SUBTRACT: i8 = 3;

fn texts(value: Option<&str>) -> Option<StrBytes> {
    value.map(text)
}

fn whole(kind: i8, name: &str, settings: &[(&str, Option<&str>)]) -> Whole {
    let setting =
        |(name, value): &(&str, Option<&str>)| Setting::default().with_name(text(name)).with_value(texts(*value));
    let settings = settings.iter().map(setting).collect();
    Whole::default().with_resource_type(kind).with_resource_name(text(name)).with_configs(settings)
}

fn part(kind: i8, name: &str, steps: &[(&str, i8, Option<&str>)]) -> Part {
    let step = |(name, operation, value): &(&str, i8, Option<&str>)| {
        Step::default().with_name(text(name)).with_config_operation(*operation).with_value(texts(*value))
    };
    let steps = steps.iter().map(step).collect();
    Part::default().with_resource_type(kind).with_resource_name(text(name)).with_configs(steps)
}

/// The error code and message for a resource.
type Told = (i16, String);

fn told(code: i16, message: Option<StrBytes>) -> Told {
    (code, message.map(|message| message.to_string()).unwrap_or_default())
}

fn alter(client: &mut Client, version: i16, is_validate_only: bool, resources: Vec<Whole>) -> Vec<Told> {
    let request = AlterConfigsRequest::default().with_resources(resources).with_validate_only(is_validate_only);
    let answer = client.call(version, &request);
    answer.responses.into_iter().map(|of| told(of.error_code, of.error_message)).collect()
}

fn adjust(client: &mut Client, version: i16, is_validate_only: bool, resources: Vec<Part>) -> Vec<Told> {
    let request = IncrementalAlterConfigsRequest::default().with_resources(resources);
    let answer = client.call(version, &request.with_validate_only(is_validate_only));
    answer.responses.into_iter().map(|of| told(of.error_code, of.error_message)).collect()
}

/// Returns the settings that a topic has set itself.
fn settings(client: &mut Client, topic: &str) -> Vec<(String, String)> {
    settings_from(client, TOPIC, topic, 1)
}

/// Returns those settings of a resource whose values have this source.
fn settings_from(client: &mut Client, kind: i8, name: &str, source: i8) -> Vec<(String, String)> {
    let asked = DescribeConfigsResource::default().with_resource_type(kind).with_resource_name(text(name));
    let asked = asked.with_configuration_keys(None);
    let answer = client.call(4, &DescribeConfigsRequest::default().with_resources(vec![asked]));
    assert_eq!(answer.results[0].error_code, 0);
    let own = answer.results[0].configs.iter().filter(|config| config.config_source == source);
    own.map(|config| (config.name.to_string(), config.value.clone().unwrap().to_string())).collect()
}

fn pairs(settings: &[(&str, &str)]) -> Vec<(String, String)> {
    settings.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
}

/// Calls one API in one version, for a topic of its own.
pub(crate) fn ask(client: &mut Client, api: Api, version: i16) {
    let name = format!("{}-{version}", api.name());
    client.create(&name, 1);
    let told = match api {
        Api::AlterConfigs => {
            let topic = whole(TOPIC, &name, &[("retention.ms", Some("30d"))]);
            alter(client, version, false, vec![topic, whole(TOPIC, "absent", &[])])
        }
        Api::IncrementalAlterConfigs => {
            let topic = part(TOPIC, &name, &[("retention.ms", SET, Some("30d"))]);
            adjust(client, version, false, vec![topic, part(TOPIC, "absent", &[])])
        }
        other => panic!("{} is not about settings", other.name()),
    };
    assert_eq!(told.iter().map(|(code, _)| *code).collect::<Vec<_>>(), [0, 3], "version {version}");
    assert_eq!(settings(client, &name), pairs(&[("retention.ms", "2592000000")]));
}

#[test]
fn all_settings_are_given_at_once() {
    with_client(|mut client| {
        client.create("t", 1);
        let both = [("segment.bytes", Some("1048576")), ("retention.ms", Some("1h"))];
        assert_eq!(alter(&mut client, 2, true, vec![whole(TOPIC, "t", &both)])[0].0, 0);
        assert_eq!(settings(&mut client, "t"), [], "the change was only checked");
        assert_eq!(alter(&mut client, 2, false, vec![whole(TOPIC, "t", &both)])[0].0, 0);
        assert_eq!(settings(&mut client, "t"), pairs(&[("retention.ms", "3600000"), ("segment.bytes", "1048576")]));
        // A setting that the request does not name returns to its default.
        assert_eq!(alter(&mut client, 0, false, vec![whole(TOPIC, "t", &[("retention.ms", Some("-1"))])])[0].0, 0);
        assert_eq!(settings(&mut client, "t"), pairs(&[("retention.ms", "-1")]));
        assert_eq!(alter(&mut client, 1, false, vec![whole(TOPIC, "t", &[])])[0].0, 0);
        assert_eq!(settings(&mut client, "t"), []);
        let refused = [
            (whole(TOPIC, "t", &[("cleanup.policy", Some("shred"))]), 40, "compact,delete"),
            (whole(TOPIC, "t", &[("retention.ms", Some("soon"))]), 40, "'soon'"),
            (whole(TOPIC, "t", &[("segment.bytes", Some("1"))]), 40, "segment.bytes"),
            (whole(TOPIC, "t", &[("retention.ms", None)]), 42, "'retention.ms'"),
            (whole(TOPIC, "t", &[("segment.ms", Some("1d")), ("segment.ms", Some("2d"))]), 42, "'segment.ms'"),
            (whole(TOPIC, "absent", &[]), 3, "'absent'"),
            (whole(TOPIC, "__groups", &[]), 17, "__groups"),
            (whole(TOPIC, "no/name", &[]), 17, ""),
            (whole(BROKER, "1", &[]), 42, "file"),
            (whole(BROKER, "2", &[]), 42, "node 1"),
            (whole(64, "other", &[]), 42, "type 64"),
        ];
        for (resource, code, words) in refused {
            for is_validate_only in [true, false] {
                let told = alter(&mut client, 2, is_validate_only, vec![resource.clone()]);
                assert_eq!(told[0].0, code, "{told:?}");
                assert!(told[0].1.contains(words), "{told:?}");
            }
        }
        let twice = vec![whole(TOPIC, "t", &both), whole(TOPIC, "t", &[])];
        assert!(alter(&mut client, 2, false, twice).iter().all(|(code, _)| *code == 42));
        assert_eq!(settings(&mut client, "t"), []);
    });
}

#[test]
fn some_settings_are_changed_and_the_others_stay() {
    with_client(|mut client| {
        client.create("t", 1);
        client.create("u", 1);
        let first = [("segment.bytes", SET, Some("2MiB")), ("retention.ms", SET, Some("1h"))];
        assert_eq!(adjust(&mut client, 1, true, vec![part(TOPIC, "t", &first)])[0].0, 0);
        assert_eq!(settings(&mut client, "t"), [], "it was only checked");
        // A rejected resource does not prevent changes to others.
        let resources = vec![
            part(TOPIC, "u", &[("retention.ms", SET, Some("1h")), ("no.such", SET, Some("1"))]),
            part(TOPIC, "t", &first),
        ];
        let told = adjust(&mut client, 1, false, resources);
        assert_eq!((told[0].0, told[1].0), (40, 0));
        assert!(told[0].1.contains("'no.such'"), "{told:?}");
        assert_eq!(settings(&mut client, "u"), [], "a resource is changed completely or not at all");
        let second = [("segment.bytes", DELETE, None), ("retention.bytes", SET, Some("1GiB"))];
        assert_eq!(adjust(&mut client, 0, false, vec![part(TOPIC, "t", &second)])[0].0, 0);
        let left = pairs(&[("retention.bytes", "1073741824"), ("retention.ms", "3600000")]);
        assert_eq!(settings(&mut client, "t"), left);
        let refused = [
            (part(TOPIC, "t", &[("retention.ms", APPEND, Some("1"))]), 40, "'retention.ms'"),
            (part(TOPIC, "t", &[("retention.ms", SUBTRACT, Some("1"))]), 40, "'retention.ms'"),
            (part(TOPIC, "t", &[("retention.ms", 9, Some("1"))]), 42, "operation 9"),
            (part(TOPIC, "t", &[("retention.ms", SET, None)]), 42, "'retention.ms'"),
            (part(TOPIC, "t", &[("no.such", DELETE, None)]), 40, "'no.such'"),
            (part(TOPIC, "t", &[("retention.ms", DELETE, None), ("retention.ms", SET, Some("1"))]), 42, "once"),
            (part(BROKER, "", &[("retention.ms", SET, Some("1"))]), 42, "file"),
        ];
        for (resource, code, words) in refused {
            let told = adjust(&mut client, 1, false, vec![resource]);
            assert_eq!(told[0].0, code, "{told:?}");
            assert!(told[0].1.contains(words), "{told:?}");
        }
        assert_eq!(settings(&mut client, "t"), left);
    });
}

/// Returns the error code and the settings with their values.
fn describe(client: &mut Client, kind: i8, name: &str, keys: Option<&[&str]>) -> (i16, BTreeMap<String, String>) {
    let keys = keys.map(|keys| keys.iter().map(|key| text(key)).collect());
    let asked = DescribeConfigsResource::default().with_resource_type(kind).with_resource_name(text(name));
    let asked = asked.with_configuration_keys(keys);
    let mut answer = client.call(4, &DescribeConfigsRequest::default().with_resources(vec![asked]));
    let told = answer.results.remove(0);
    let pair = |(name, value): (StrBytes, Option<StrBytes>)| (name.to_string(), value.unwrap().to_string());
    let settings = told.configs.into_iter().map(|config| pair((config.name, config.value)));
    (told.error_code, settings.collect())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn settings_are_told_by_name_and_an_empty_list_names_all() {
    let fixture = Fixture::with(&[("topic.default_partitions", "5")]).await;
    let run = |mut client: Client| {
        client.create("t", 1);
        let all = describe(&mut client, TOPIC, "t", None);
        assert!(all.0 == 0 && all.1.len() > 3);
        assert_eq!(describe(&mut client, TOPIC, "t", Some(&[])), all);
        let (code, one) = describe(&mut client, TOPIC, "t", Some(&["retention.ms", "no.such"]));
        assert_eq!((code, one.into_iter().collect::<Vec<_>>()), (0, pairs(&[("retention.ms", "604800000")])));
        // Each node returns only its own settings, and none that apply to all nodes.
        let (code, node) = describe(&mut client, BROKER, "1", None);
        let of = |name: &str| node.get(name).map(String::as_str);
        assert_eq!((code, of("node.id"), of("num.partitions")), (0, Some("1"), Some("5")));
        // The default is limited to the number of nodes.
        assert_eq!((of("default.replication.factor"), of("log.retention.ms")), (Some("1"), Some("604800000")));
        assert!(of("advertised.listeners").unwrap().starts_with("PLAINTEXT://127.0.0.1:"));
        assert!(of("log.dirs").unwrap().starts_with('/'));
        assert_eq!(describe(&mut client, BROKER, "", None), (0, BTreeMap::new()));
        for other in ["2", "-1", "one"] {
            assert_eq!(describe(&mut client, BROKER, other, None), (42, BTreeMap::new()), "{other}");
        }
    };
    fixture.client(run).await;
}

#[test]
fn settings_are_reported_as_given_and_impossible_ones_are_refused() {
    with_client(|mut client| {
        let anyway = [
            ("cleanup.policy", "delete"),
            ("compression.type", "producer"),
            ("flush.messages", "1"),
            ("min.insync.replicas", "1"),
            ("unclean.leader.election.enable", "false"),
        ];
        let config = |(name, value): &(&str, &str)| {
            CreatableTopicConfig::default().with_name(text(name)).with_value(texts(Some(*value)))
        };
        let topic = CreatableTopic::default().with_name(name("t")).with_num_partitions(1);
        let topic = topic.with_replication_factor(1).with_configs(anyway.iter().map(config).collect());
        let made = client.call(7, &CreateTopicsRequest::default().with_topics(vec![topic]));
        assert_eq!(made.topics[0].error_code, 0, "{made:?}");
        assert_eq!(settings(&mut client, "t"), pairs(&anyway));
        // These values also apply to a topic that does not set them.
        client.create("u", 1);
        let names = anyway.map(|(name, _)| name);
        let (code, told) = describe(&mut client, TOPIC, "u", Some(&names));
        // An unset policy is not reported, because Kafka Connect would reject the topic.
        assert_eq!((code, told.into_iter().collect::<Vec<_>>()), (0, pairs(&anyway[1..])));
        let others = [
            ("cleanup.policy", "shred"),
            ("compression.type", "rar"),
            ("min.cleanable.dirty.ratio", "1.5"),
            ("remote.storage.enable", "true"),
            ("flush.ms", "-1"),
            ("flush.messages", "0"),
            ("min.insync.replicas", "2"),
            ("unclean.leader.election.enable", "true"),
        ];
        for (name, value) in others {
            let told = adjust(&mut client, 1, false, vec![part(TOPIC, "u", &[(name, SET, Some(value))])]);
            assert!(told[0].0 == 40 && told[0].1.contains(name), "{name}={value}: {told:?}");
        }
        assert_eq!(settings(&mut client, "u"), []);
        let given = [
            ("cleanup.policy", "compact,delete"),
            ("compression.type", "gzip"),
            ("flush.messages", "9223372036854775807"),
            ("flush.ms", "10"),
            ("min.cleanable.dirty.ratio", "0.01"),
            ("segment.jitter.ms", "5"),
        ];
        let steps = given.map(|(name, value)| (name, SET, Some(value)));
        assert_eq!(adjust(&mut client, 1, false, vec![part(TOPIC, "u", &steps)])[0].0, 0);
        assert_eq!(settings(&mut client, "u"), pairs(&given));
    });
}

#[test]
fn every_setting_of_kafka_can_be_reset() {
    with_client(|mut client| {
        client.create("t", 1);
        let mut step = |name: &str, operation, value| {
            adjust(&mut client, 1, false, vec![part(TOPIC, "t", &[(name, operation, value)])])[0].0
        };
        for name in ["flush.ms", "min.cleanable.dirty.ratio", "remote.storage.enable", "cleanup.policy", "retention.ms"]
        {
            assert_eq!(step(name, DELETE, None), 0, "{name}");
        }
        assert_eq!(step("no.such", DELETE, None), 40);
        // The only list among the settings.
        assert_eq!(
            (step("cleanup.policy", APPEND, Some("delete")), step("cleanup.policy", SUBTRACT, Some("compact"))),
            (0, 0)
        );
        assert_eq!(
            (step("cleanup.policy", APPEND, Some("compact")), step("cleanup.policy", SUBTRACT, Some("delete"))),
            (0, 0)
        );
        assert_eq!(step("cleanup.policy", SUBTRACT, Some("compact")), 40, "a topic needs some policy");
        assert_eq!(settings(&mut client, "t"), pairs(&[("cleanup.policy", "compact")]));
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_group_keeps_its_settings_until_they_are_reset() {
    const RESET: &str = "share.auto.offset.reset";
    const LIMIT: &str = "share.delivery.count.limit";
    let own = |client: &mut Client| settings_from(client, GROUP, "mail", 8);
    let set = move |mut client: Client| {
        assert!(settings_from(&mut client, GROUP, "mail", 5).contains(&(RESET.to_owned(), "latest".to_owned())));
        for (group, step, code, words) in [
            ("mail", (LIMIT, SET, Some("1")), 40, "between 2 and 25"),
            ("mail", ("retention.ms", SET, Some("1")), 40, "no group setting"),
            ("mail", ("cleanup.policy", APPEND, Some("delete")), 40, "list"),
            ("mail", ("streams.num.standby.replicas", SET, Some("1")), 40, "not supported"),
            ("", (LIMIT, SET, Some("2")), 42, "must not be empty"),
        ] {
            let told = adjust(&mut client, 1, false, vec![part(GROUP, group, &[step])]);
            assert!(told[0].0 == code && told[0].1.contains(words), "{told:?}");
        }
        for is_validate_only in [true, false] {
            assert_eq!(own(&mut client), []);
            let both = vec![part(GROUP, "mail", &[(RESET, SET, Some("earliest"))]), part(TOPIC, "absent", &[])];
            let told = adjust(&mut client, 1, is_validate_only, both);
            assert_eq!((told[0].0, told[1].0), (0, 3));
        }
    };
    let reset = move |mut client: Client| {
        assert_eq!(own(&mut client), pairs(&[(RESET, "earliest")]));
        assert_eq!(resources(&mut client, 1, vec![GROUP]).1, [("mail".to_owned(), GROUP)]);
        alter(&mut client, 2, false, vec![whole(GROUP, "mail", &[(LIMIT, Some("2"))])]);
        assert_eq!(own(&mut client), pairs(&[(LIMIT, "2")]));
        adjust(&mut client, 1, false, vec![part(GROUP, "mail", &[(LIMIT, DELETE, None)])]);
        assert_eq!(resources(&mut client, 1, vec![GROUP]).1, []);
    };
    let fixture = Fixture::new().await;
    fixture.client(set).await;
    fixture.again().await.client(reset).await;
}
