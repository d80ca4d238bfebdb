//! Declarations, their refusals, and routing by example. `model` compares routing with a naive implementation.

mod model;
mod shares;
mod subscriptions;

use super::*;
use crate::table::{Table, Value};

/// Reads `name=value name=value`. A value is a number if it can be, and a name alone has none.
fn table(text: &str) -> Table {
    let entry = |pair: &str| match pair.split_once('=') {
        Some((name, value)) => (name.to_owned(), value.parse().map_or(value.into(), Value::I32)),
        None => (pair.to_owned(), Value::Void),
    };
    text.split_whitespace().map(entry).collect()
}

fn queue(name: &str, arguments: &str) -> Result<Queue, Refusal> {
    let id = QueueId::from_bytes(format!("{name:16}").as_bytes()[..16].try_into().unwrap());
    let declare =
        DeclareQueue { name: name.into(), is_durable: true, arguments: table(arguments), ..Default::default() };
    declare.into_queue("/", id, ConnectionId::default())
}

fn exchange(name: &str, kind: &str, arguments: &str) -> DeclareExchange {
    DeclareExchange { name: name.into(), kind: kind.into(), arguments: table(arguments), ..Default::default() }
}

/// The names of exchanges begin with `x`.
fn binding(source: &str, to: &str, key: &str) -> Binding {
    let destination = if to.starts_with('x') { Destination::Exchange } else { Destination::Queue }(to.into());
    Binding {
        source: source.into(),
        destination,
        key: key.into(),
        arguments: Table::default(),
        creator: Creator::default(),
    }
}

impl Topology {
    fn run(&mut self, request: &Request) -> Result<usize, Refusal> {
        let changes = self.decide(request)?;
        changes.iter().chain(&changes).for_each(|change| self.apply(change));
        Ok(changes.len())
    }

    fn put_queue(&mut self, name: &str, arguments: &str) -> Result<usize, Refusal> {
        self.run(&Request::DeclareQueue { queue: queue(name, arguments)?.into(), may_adopt: false })
    }

    fn put_exchange(&mut self, declare: DeclareExchange) -> Result<usize, Refusal> {
        self.run(&Request::DeclareExchange { vhost: "/".into(), exchange: declare.into_exchange("/")? })
    }

    fn set(&mut self, binding: Binding, is_bound: bool) -> Result<usize, Refusal> {
        self.run(&Request::SetBinding { vhost: "/".into(), binding, is_bound })
    }

    fn reached(&self, exchange: &str, key: &str, headers: &Table) -> Vec<String> {
        let name = |target| match target {
            Target::Queue(queue) => queue.name.clone(),
            Target::Topic(name) => name.to_string(),
        };
        self.route("/", exchange, key, Some(headers)).unwrap().targets.into_iter().map(name).collect()
    }
}

fn with_queue() -> Topology {
    let mut topology = Topology::default();
    topology.put_queue("q", "x-message-ttl=5").unwrap();
    topology
}

#[track_caller]
fn assert_refused<T: std::fmt::Debug>(result: Result<T, Refusal>, end: &str) {
    let text = result.unwrap_err().text;
    assert!(text.ends_with(end), "{text}");
}

#[test]
fn invalid_declarations_of_queues_are_refused() {
    for (arguments, end) in [
        ("x-message-ttl=-1", "invalid arg 'x-message-ttl' for queue 'q' in vhost '/': {value_negative,-1}"),
        ("x-message-ttl=soon", "\"expected integer, got longstr\""),
        ("x-expires=0", "{value_zero,0}"),
        ("x-overflow=1", "{unacceptable_type,signedint}"),
        ("x-overflow=wait", "invalid_overflow"),
        ("x-max-priority=256", "use at most 255"),
        ("x-dead-letter-routing-key=k", "routing_key_but_no_dlx_defined"),
        ("x-delivery-limit=1", "of queue type rabbit_classic_queue"),
        ("x-queue-type=stream x-max-age=99999999999Y", "invalid_max_age"),
        ("x-queue-type=stream x-consumer-timeout=1", "of queue type rabbit_stream_queue"),
        (&format!("note={}", "a".repeat(limits::ARGUMENTS_BYTES_MAX)), "the limit is 16384"),
    ] {
        assert_refused(queue("q", arguments), end);
    }
    assert_refused(queue(&"q".repeat(256), ""), "the limit is 255");
    assert_refused(queue("amq.q", ""), "reserved prefix 'amq.*'");
}

#[test]
fn a_key_reaches_the_same_queue_in_every_release() {
    let mut topology = Topology::default();
    for (kind, expected) in
        [("x-consistent-hash", "bbaacabccccccaccacccbbca"), ("x-modulus-hash", "bcbacbbbacabbbcbabcbaccb")]
    {
        topology.put_exchange(exchange(kind, kind, "")).unwrap();
        for (queue, weight) in [("a", "1"), ("b", "1"), ("c", "2")] {
            topology.put_queue(queue, "").unwrap();
            topology.set(binding(kind, queue, weight), true).unwrap();
        }
        let reached = (0..24).flat_map(|key| topology.reached(kind, &key.to_string(), &Table::default()));
        assert_eq!(reached.collect::<String>(), expected, "{kind}");
    }
}

#[test]
fn a_quorum_queue_limits_deliveries_unless_told_otherwise() {
    let limit = |arguments| queue("q", arguments).unwrap().options.delivery_limit;
    assert_eq!(
        ["", "x-queue-type=quorum", "x-queue-type=quorum x-delivery-limit=-1"].map(limit),
        [None, Some(20), None]
    );
}

#[test]
fn a_second_declaration_has_to_agree_in_what_is_known() {
    let mut topology = with_queue();
    assert_eq!(topology.put_queue("q", "x-queue-type=classic x-unknown=1 x-message-ttl=5"), Ok(0));
    assert_refused(topology.put_queue("q", "x-message-ttl=6"), "received '6' but current is '5'");
    assert_refused(topology.put_queue("q", ""), "received none but current is the value '5' of type 'signedint'");
    assert_eq!(
        topology.put_exchange(DeclareExchange { is_durable: true, ..exchange("amq.topic", "topic", "") }),
        Ok(0)
    );
    assert_refused(
        topology.put_exchange(exchange("amq.topic", "direct", "")),
        "received 'direct' but current is 'topic'",
    );
    let with = |arguments| Binding { arguments: table(arguments), ..binding("amq.match", "q", "") };
    assert_eq!(["a=1 b=2", "b=2 a=1", "a=1"].map(|text| topology.set(with(text), true)), [Ok(1), Ok(0), Ok(1)]);
}

#[test]
fn a_headers_exchange_compares_arguments() {
    for (arguments, headers, copies) in [
        ("a=1 b=two", "b=two a=1 c=3", 1),
        ("a=1 b=two", "a=1", 0),
        ("x-match=any a=1 b=two", "a=1", 1),
        ("x-match=any", "a=1", 0),
        ("a", "a=7", 1),
        ("a", "", 0),
        ("x-a=1", "", 1),
        ("x-match=all-with-x x-a=1", "", 0),
        ("x-match=any-with-x x-a=1", "x-a=1", 1),
    ] {
        let mut topology = with_queue();
        topology.set(Binding { arguments: table(arguments), ..binding("amq.match", "q", "") }, true).unwrap();
        assert_eq!(topology.reached("amq.match", "", &table(headers)).len(), copies, "{arguments}: {headers}");
    }
}

#[test]
fn the_default_exchange_reaches_the_queues_in_all_keys() {
    let listing = |count| Table::from([("BCC", Value::Array(vec!["q".into(); count]))]);
    assert_eq!(with_queue().reached("", "other", &listing(2)), ["q"]);
    assert_refused(with_queue().route("/", "", "", Some(&listing(1_001))), "more than 1000 keys");
    assert_refused(with_queue().route("/", "", "", Some(&table("CC=q"))), "\"CC\",longstr}");
}

#[test]
fn a_delayed_exchange_routes_by_its_inner_type() {
    let mut topology = with_queue();
    assert_refused(topology.put_exchange(exchange("x", "x-delayed-message", "")), "existing exchange type");
    topology.put_exchange(exchange("x", "x-delayed-message", "x-delayed-type=topic")).unwrap();
    topology.set(binding("x", "q", "a.*"), true).unwrap();
    let routed = topology.route("/", "x", "a.b", None).unwrap();
    assert_eq!((routed.targets.len(), routed.is_delayed), (1, true));
}

/// Backtracking would not end.
#[test]
fn the_longest_patterns_match_the_longest_keys() {
    let mut topology = with_queue();
    for key in ["#.".repeat(127) + "z", "#.*.".repeat(63) + "z", ".".repeat(255)] {
        topology.set(binding("amq.topic", "q", &key), true).unwrap();
    }
    let copies = |end| topology.reached("amq.topic", &(".".repeat(254) + end), &Table::default()).len();
    assert_eq!(["y", "z", "."].map(copies), [0, 1, 1]);
}

#[test]
fn definitions_end_at_their_size_limit_and_free_it_again() {
    let (mut topology, note) = (Topology::default(), Table::from([("note", Value::from(&*"a".repeat(16_000)))]));
    let large = |number| DeclareExchange { arguments: note.clone(), ..exchange(&format!("x{number}"), "direct", "") };
    let count = (0..3_000).take_while(|number| topology.put_exchange(large(*number)).is_ok()).count();
    // Without a creator, they may take the 40 MiB of the whole cluster.
    assert!((2_600..2_700).contains(&count), "{count}");
    assert_refused(topology.put_queue("q", ""), "delete unused ones");
    topology.run(&Request::DeleteExchange { vhost: "/".into(), name: "x1000".into(), if_unused: true }).unwrap();
    assert_eq!(topology.put_queue("q", ""), Ok(1));
}

#[test]
fn a_brief_effort_ends_before_costly_matching_and_suffices_without_its_binding() {
    let many: Table = (0..500).map(|number| (format!("h{number}"), Value::Void)).collect();
    let like = format!("{{'like',{{'ident',<<\"a\">>}},<<\"%{}%\">>,no_escape}}.", "_".repeat(100));
    let keys = Table::from([("CC", Value::Array(vec![".".repeat(99).as_str().into(); 9]))]);
    let text = Table::from([("a", "a".repeat(9_000).as_str().into())]);
    let cases = [
        ("topic", Table::default(), keys),
        ("headers", many.clone(), many),
        ("x-jms-topic", Table::from([("rjms_erlang_selector", like.as_str().into())]), text),
    ];
    for (kind, arguments, headers) in cases {
        let mut topology = with_queue();
        topology.put_exchange(exchange("x", kind, "")).unwrap();
        let costly = Binding { arguments, ..binding("x", "q", &"#.*.".repeat(40)) };
        let envelope = Envelope { vhost: "/", exchange: "x", key: "", headers: Some(&headers), properties: None };
        for is_bound in [true, false] {
            topology.set(costly.clone(), is_bound).unwrap();
            assert_eq!(topology.route_by(&envelope, &mut Effort::brief()).unwrap().is_none(), is_bound, "{kind}");
            assert_eq!(topology.reached("x", "", &headers).len(), usize::from(is_bound), "{kind}");
        }
    }
}
