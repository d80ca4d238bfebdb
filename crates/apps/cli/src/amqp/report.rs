//! The lists of virtual hosts, policies, exchanges, bindings, named queues, connections and consumers.

use highwater_client::{
    AmqpConnection, AmqpConsumer, Binding, Exchange, NamedQueue, NodeId, Policy, Timestamp, VirtualHost,
};
use serde_json::Value;

use crate::output::{Page, Report, Table, row};
use crate::text::time;

row! {
    pub(super) struct VhostRow(host: VirtualHost) {
        vhost: String = host.name,
        exchanges: u64 = host.exchanges,
        queues: u64 = host.queues,
        bindings: u64 = host.bindings,
    }
}

impl Report for Vec<VhostRow> {
    fn table(&self, page: Page) -> String {
        let rows = self.iter().map(|it| (&it.vhost, it.exchanges, it.queues, it.bindings));
        Table::new(["VHOST", "EXCHANGES", "QUEUES", "BINDINGS"]).rows(rows).render(page)
    }
}

row! {
    pub(super) struct PolicyRow(policy: Policy) {
        vhost: String = policy.vhost,
        policy: String = policy.name,
        operator: bool = policy.operator,
        pattern: String = policy.pattern,
        apply_to: String = policy.apply_to,
        priority: i64 = policy.priority,
        definition: Value = parsed(&policy.definition),
    }
}

impl Report for Vec<PolicyRow> {
    fn table(&self, page: Page) -> String {
        let rows = self.iter().map(|it| {
            let settings = features(&[("operator", it.operator)], &it.definition);
            (&it.vhost, &it.policy, &it.pattern, &it.apply_to, it.priority, settings)
        });
        let table = Table::new(["VHOST", "POLICY", "PATTERN", "FOR", "PRIORITY", "SETTINGS"]);
        table.keys(2).wrap(["SETTINGS"]).rows(rows).render(page)
    }
}

row! {
    pub(super) struct ExchangeRow(exchange: Exchange) {
        vhost: String = exchange.vhost,
        exchange: String = exchange.name,
        r#type: String = exchange.kind,
        durable: bool = exchange.durable,
        auto_delete: bool = exchange.auto_delete,
        internal: bool = exchange.internal,
        arguments: Value = parsed(&exchange.arguments),
    }
}

impl Report for Vec<ExchangeRow> {
    fn table(&self, page: Page) -> String {
        let rows = self.iter().map(|it| {
            let name = if it.exchange.is_empty() { "(default)" } else { &it.exchange };
            let flags = [("durable", it.durable), ("auto-delete", it.auto_delete), ("internal", it.internal)];
            (&it.vhost, name, &it.r#type, features(&flags, &it.arguments))
        });
        Table::new(["VHOST", "EXCHANGE", "TYPE", "FEATURES"]).keys(2).wrap(["FEATURES"]).rows(rows).render(page)
    }
}

row! {
    pub(crate) struct BindingRow(binding: Binding) {
        vhost: String = binding.vhost,
        source: String = binding.source,
        destination_type: String = binding.destination_kind,
        destination: String = binding.destination,
        routing_key: String = binding.routing_key,
        arguments: Value = parsed(&binding.arguments),
    }
}

impl Report for Vec<BindingRow> {
    fn table(&self, page: Page) -> String {
        let rows = self.iter().map(|it| {
            (
                &it.vhost,
                &it.source,
                &it.routing_key,
                &it.destination_type,
                &it.destination,
                features(&[], &it.arguments),
            )
        });
        Table::new(["VHOST", "EXCHANGE", "KEY", "TO", "NAME", "ARGUMENTS"])
            .keys(2)
            .wrap(["ARGUMENTS"])
            .rows(rows)
            .render(page)
    }
}

row! {
    pub(super) struct TargetRow(queue: Option<String>, topic: Option<String>) {
        queue: Option<String> = queue,
        topic: Option<String> = topic,
    }
}

impl Report for Vec<TargetRow> {
    fn table(&self, page: Page) -> String {
        if self.is_empty() {
            return "the message would reach no queue or topic that you may see\n".to_owned();
        }
        let rows = self.iter().map(|it| (&it.queue, &it.topic));
        Table::new(["QUEUE", "TOPIC"]).rows(rows).render(page)
    }
}

row! {
    pub(super) struct QueueRow(queue: NamedQueue) {
        vhost: String = queue.vhost,
        queue: String = queue.name,
        r#type: String = queue.kind,
        durable: bool = queue.durable,
        auto_delete: bool = queue.auto_delete,
        exclusive: bool = queue.exclusive,
        arguments: Value = parsed(&queue.arguments),
        policy: Option<String> = queue.policy,
        operator_policy: Option<String> = queue.operator_policy,
        topic: Option<String> = queue.topic,
        node: Option<u64> = queue.node.map(NodeId::get),
        ready: Option<u64> = queue.counts.as_ref().map(|counts| counts.ready),
        unacked: Option<u64> = queue.counts.as_ref().map(|counts| counts.unacked),
        consumers: Option<u32> = queue.counts.as_ref().map(|counts| counts.consumers),
    }
}

impl Report for Vec<QueueRow> {
    fn table(&self, page: Page) -> String {
        let rows = self.iter().map(|it| {
            let home = it.node.map(|node| format!("(memory of node {node})")).or_else(|| it.topic.clone());
            let flags = [("durable", it.durable), ("auto-delete", it.auto_delete), ("exclusive", it.exclusive)];
            let policies = [("policy", &it.policy), ("operator-policy", &it.operator_policy)];
            let policies = policies.into_iter().filter_map(|(kind, name)| Some(format!("{kind}={}", name.as_ref()?)));
            let all = features(&flags, &it.arguments).into_iter().chain(policies).reduce(|all, next| all + " " + &next);
            (&it.vhost, &it.queue, it.ready, it.unacked, it.consumers, home, all)
        });
        Table::new(["VHOST", "QUEUE", "READY", "UNACKED", "CONSUMERS", "TOPIC", "FEATURES"])
            .keys(2)
            .wrap(["FEATURES"])
            .rows(rows)
            .render(page)
    }
}

row! {
    pub(super) struct ConnectionRow(connection: AmqpConnection) {
        address: String = connection.address,
        node: u64 = connection.node.get(),
        vhost: String = connection.vhost,
        user: Option<String> = connection.user,
        name: Option<String> = connection.name,
        product: Option<String> = connection.product,
        encrypted: bool = connection.encrypted,
        connected_at_ms: i64 = connection.connected_at.as_ms(),
        channels: u64 = connection.channels,
        consumers: usize = connection.consumers.len(),
        blocked_by: Option<String> = connection.blocked_by,
    }
}

impl Report for Vec<ConnectionRow> {
    fn table(&self, page: Page) -> String {
        let rows = self.iter().map(|it| {
            let since = time(Timestamp::from_ms(it.connected_at_ms));
            (&it.address, it.node, &it.vhost, &it.user, it.channels, it.consumers, since, &it.name, &it.product)
        });
        let all = Table::new(["CLIENT", "NODE", "VHOST", "USER", "CHANNELS", "CONSUMERS", "SINCE", "NAME", "LIBRARY"])
            .cut(["NAME", "LIBRARY"])
            .rows(rows)
            .render(page);
        let blocked: Vec<_> = self.iter().filter_map(|it| Some((&it.address, it.blocked_by.as_ref()?))).collect();
        match blocked.is_empty() {
            true => all,
            false => format!("{all}\n{}", Table::new(["BLOCKED", "REASON"]).rows(blocked).render(page)),
        }
    }
}

row! {
    pub(super) struct ConsumerRow(consumer: &AmqpConsumer, connection: &AmqpConnection) {
        vhost: String = connection.vhost.clone(),
        queue: String = consumer.queue.clone(),
        tag: String = consumer.tag.clone(),
        address: String = connection.address.clone(),
        node: u64 = connection.node.get(),
        channel: u32 = consumer.channel,
        prefetch: u32 = consumer.prefetch,
        needs_ack: bool = consumer.needs_ack,
        exclusive: bool = consumer.exclusive,
        unacked: Option<u64> = consumer.unacked,
    }
}

impl Report for Vec<ConsumerRow> {
    fn table(&self, page: Page) -> String {
        let rows = self.iter().map(|it| {
            let flags = features(&[("auto-ack", !it.needs_ack), ("exclusive", it.exclusive)], &Value::Null);
            (&it.vhost, &it.queue, &it.address, it.node, it.channel, it.prefetch, it.unacked, flags, &it.tag)
        });
        Table::new(["VHOST", "QUEUE", "CLIENT", "NODE", "CHANNEL", "PREFETCH", "UNACKED", "FEATURES", "TAG"])
            .keys(2)
            .cut(["TAG"])
            .rows(rows)
            .render(page)
    }
}

pub(crate) fn parsed(arguments: &str) -> Value {
    serde_json::from_str(arguments).unwrap_or_default()
}

/// Returns the flags that are set and the arguments, for one cell.
pub(crate) fn features(flags: &[(&str, bool)], arguments: &Value) -> Option<String> {
    let flags = flags.iter().filter(|(_, is_set)| *is_set).map(|(name, _)| (*name).to_owned());
    let arguments = arguments.as_object().into_iter().flatten().map(|(name, value)| format!("{name}={value}"));
    flags.chain(arguments).reduce(|all, next| all + " " + &next)
}
