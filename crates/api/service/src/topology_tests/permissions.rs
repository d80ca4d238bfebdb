//! A user with rules for one prefix finds no way to other topics.

use highwater_api_amqp::messaging::{Consume, Peer, Publish};
use highwater_proto::v1;
use highwater_routing::message::Message;
use highwater_routing::table::Value;
use highwater_routing::topology::Request;
use highwater_types::Operation::{All, Create, Read};
use highwater_types::{AccessRule, Operation, ResourceKind};

use super::*;
use crate::RequestHead;

fn rule(operation: Operation, name: &str) -> AccessRule {
    AccessRule::allow("team", operation, ResourceKind::Topic, name)
}

/// Runs a test with the clients of an administrator and of a user with these rules, at a node that does not lead.
fn with_user(rules: &[AccessRule], test: impl AsyncFnOnce(&Client, &Client)) {
    with_cluster(async |[_controller, entry, _third], _| {
        for (name, admin) in [("admin", true), ("team", false)] {
            let user = v1::CreateUserRequest { name: name.into(), password: "pencil".into(), admin };
            entry.client.create_user(user).await.unwrap();
        }
        entry.client.add_access_rules(Ok(rules.to_vec())).await.unwrap();
        let guest = entry.host.guest(&INTERNAL, None, [127, 0, 0, 1].into());
        let session = guest.login_with_password("team", "pencil").await.unwrap();
        test(&entry.client, &session.request(RequestHead::default()).await.unwrap()).await;
    });
}

fn table(texts: &[(&str, &str)]) -> Table {
    texts.iter().map(|(name, text)| ((*name).to_owned(), Value::from(*text))).collect()
}

fn durable(name: &str, arguments: &[(&str, &str)]) -> DeclareQueue {
    DeclareQueue { name: name.into(), is_durable: true, arguments: table(arguments), ..Default::default() }
}

fn fanout(name: &str, arguments: &[(&str, &str)]) -> DeclareExchange {
    DeclareExchange { name: name.into(), kind: "fanout".into(), arguments: table(arguments), ..Default::default() }
}

#[track_caller]
fn assert_needs<T>(result: Result<T>, permission: &str) {
    let text = result.map(drop).unwrap_err().text;
    assert!(text.contains("refused for user 'team'") && text.contains(permission), "{text}");
}

#[test]
fn no_declaration_leads_to_a_queue_without_a_rule() {
    with_user(&[rule(All, "team*")], async |admin, user| {
        let service = user.service().clone();
        let (admin, user) = (connect(admin), connect(user));
        let (secret, _) = admin.declare_queue(durable("secret", &[])).await.unwrap();
        let (exchange, key) = ("x-dead-letter-exchange", "x-dead-letter-routing-key");
        user.declare_queue(durable("team: jobs", &[(exchange, ""), (key, "team.dead")])).await.unwrap();
        user.declare_exchange(fanout("team", &[])).await.unwrap();
        user.bind(binding("team", "team: jobs", "")).await.unwrap();
        user.check_publish("team", "any", None).unwrap();

        for name in ["secret", "missing"] {
            let (write, copy) =
                (&format!("'write' for topic '{name}'"), Table::from([("CC", Value::Array(vec![name.into()]))]));
            assert_needs(user.check_publish("", name, None), write);
            assert_needs(user.check_publish("", "team: jobs", Some(&copy)), write);
            assert_needs(user.bind(binding("team", name, "")).await, write);
            assert_needs(
                user.bind(Binding { destination: Destination::Topic(name.into()), ..binding("team", "", "") }).await,
                write,
            );
            assert_needs(user.declare_queue(durable("team.2", &[(exchange, ""), (key, name)])).await, write);
            assert_needs(user.declare_queue(durable(name, &[])).await, "'create'");
            assert_needs(user.queue_for("get", Read, name), "'read'");
        }
        for (name, permission) in
            [("", "'write' for all of 'topic:/*'"), ("amq.topic", "'write' for topic 'amq.topic:exchange'")]
        {
            assert_needs(user.declare_queue(durable("team.2", &[(exchange, name)])).await, permission);
            assert_needs(user.declare_exchange(fanout("team.2", &[("alternate-exchange", name)])).await, permission);
        }
        assert_needs(user.check_publish("amq.topic", "", None), "'write'");
        assert_needs(user.bind(binding("amq.topic", "team: jobs", "#")).await, "'read'");
        assert_needs(user.change(Request::DeleteQueues { ids: vec![secret.id] }).await, "'delete'");
        assert_needs(user.delete_exchange("other", false).await, "'delete'");

        admin.bind(binding("team", "secret", "")).await.unwrap();
        let seen = format!(
            "{:?}",
            (
                user.queues(),
                Vec::from_iter(user.exchanges(&service.router.image()).cloned()),
                Vec::from_iter(user.bindings(&service.router.image()).cloned()),
                user.route("team", "", None).await.unwrap()
            )
        );
        assert!(seen.contains("team: jobs") && !seen.contains("secret") && !seen.contains("amq."), "{seen}");
    });
}

#[test]
fn adoption_and_virtual_hosts_need_rules_of_their_own() {
    with_user(&[rule(Create, "old*"), rule(Read, "old.open"), rule(Read, "amq.shop.*")], async |admin, client| {
        for name in ["old", "old.open"] {
            admin.create_topic(v1::CreateTopicRequest { name: name.into(), ..Default::default() }).await.unwrap();
        }
        let (user, stream) = (connect(client), [("x-queue-type", "stream")]);
        assert_needs(user.declare_queue(durable("old", &stream)).await, "'read'");
        assert_needs(user.declare_queue(durable("old.open", &[])).await, "'alter'");
        assert!(user.declare_queue(durable("old.open", &stream)).await.unwrap().0.is_adopted());

        for name in ["shop", "shop.eu"] {
            admin.create_virtual_host(name).await.unwrap();
        }
        assert_eq!(client.virtual_hosts(), ["/", "shop"]);
        assert_needs(client.virtual_host("shop.eu"), "'describe'");
        let shop = client.virtual_host("shop").unwrap();
        assert_needs(shop.declare_queue(durable("old", &[])).await, "'create' for topic 'amq.shop.old'");
        admin.virtual_host("shop").unwrap().declare_queue(durable("old", &[])).await.unwrap();
        shop.declare_queue(durable("old", &[])).await.unwrap();
    });
}

#[test]
fn an_exclusive_queue_with_a_generated_name_needs_no_rule() {
    with_user(&[rule(Read, "amq.fanout:exchange")], async |admin, client| {
        let (owner, other) = (connect(client), connect(client));
        let (queue, _) = owner.declare_queue(exclusive("")).await.unwrap();
        owner.bind(binding("amq.fanout", &queue.name, "")).await.unwrap();
        owner.queue_for("get", Read, &queue.name).unwrap();
        other.check_publish("", &queue.name, None).unwrap();
        assert_needs(other.queue_for("get", Read, &queue.name), "'read'");
        assert_eq!(other.unbind(binding("amq.fanout", &queue.name, "")).await.unwrap_err().kind, RefusalKind::Locked);
        owner.change(Request::DeleteQueues { ids: vec![queue.id] }).await.unwrap();
        other.check_publish("", &queue.name, None).unwrap();

        let (with_topic, _) = connect(admin).declare_queue(durable("", &[])).await.unwrap();
        assert_needs(owner.check_publish("", &with_topic.name, None), "'write'");
        assert_needs(owner.declare_queue(durable("", &[])).await, "'create'");
        assert_needs(owner.declare_queue(exclusive("named")).await, "'create'");
        admin.add_access_rules(Ok(vec![rule(All, "amq.gen-*").denied()])).await.unwrap();
        assert_needs(owner.declare_queue(exclusive("")).await, "'create'");
    });
}

#[test]
fn a_user_whom_no_rule_allows_anything_gets_no_queue_and_sends_no_reply() {
    with_user(&[rule(All, "other").denied()], async |admin, client| {
        let (user, (queue, _)) = (connect(client), connect(admin).declare_queue(exclusive("")).await.unwrap());
        assert_needs(user.declare_queue(exclusive("")).await, "'create'");
        assert_needs(user.check_publish("", &queue.name, None), "'write'");

        let connection = client.virtual_host("/").unwrap().connect(Peer::default());
        let reply = async || {
            let mut channel = connection.open_channel(1).unwrap();
            channel.select_transactions().unwrap();
            let message = Message { routing_key: "amq.rabbitmq.reply-to.1.0".into(), ..Message::default() };
            let consume = Consume { queue: "amq.rabbitmq.reply-to".into(), ..Consume::default() };
            let published = channel.publish(Publish { message, ..Publish::default() }).await;
            (published, channel.consume(consume).await)
        };
        let (published, consumed) = reply().await;
        assert_needs(published, "'write'");
        assert_needs(consumed, "'read'");
        admin.add_access_rules(Ok(vec![rule(Read, "requests")])).await.unwrap();
        assert!(matches!(reply().await, (Ok(()), Ok(_))));
        admin.add_access_rules(Ok(vec![rule(All, "amq.rabbitmq.reply-to*").denied()])).await.unwrap();
        assert_needs(reply().await.0, "'write'");
    });
}
