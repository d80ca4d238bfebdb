"""SNS delivers to HTTP endpoints. The three nodes need a login, which an endpoint does not have."""

import base64
import itertools
import json
import urllib.error

import pytest

from endpoint import Endpoint, is_authentic, visit
from nodes import until
from sdk import Queue, bodies, client, refused, unique
from users import AUDITED, Key, audited, require_logins

RAW = {"RawMessageDelivery": "true"}


@pytest.fixture(scope="module")
def cluster(start):
    return require_logins(start(3, AUDITED | {"http.webhook_networks": ["127.0.0.1/32"]}))


@pytest.fixture(scope="module")
def admin(cluster):
    return Key(cluster)


@pytest.fixture(scope="module")
def service(admin):
    return admin.client("sns", 2)


@pytest.fixture
def topic(service):
    arn = service.create_topic(Name=unique())["TopicArn"]
    yield arn
    service.delete_topic(TopicArn=arn)


@pytest.fixture
def endpoint():
    with Endpoint() as server:
        yield server
        server.shutdown()


def retries(count, **more):
    return json.dumps({"healthyRetryPolicy": {"minDelayTarget": 1, "maxDelayTarget": 1, "numRetries": count}} | more)


def listed(service, topic):
    return [it["SubscriptionArn"] for it in service.list_subscriptions_by_topic(TopicArn=topic)["Subscriptions"]]


@pytest.mark.parametrize("version", ["1", "2"])
def test_an_endpoint_gets_signed_messages_once_it_has_confirmed(admin, service, topic, endpoint, version):
    service.set_topic_attributes(TopicArn=topic, AttributeName="SignatureVersion", AttributeValue=version)
    answer = service.subscribe(TopicArn=topic, Protocol="http", Endpoint=endpoint.url)
    assert (answer["SubscriptionArn"], listed(service, topic)) == ("pending confirmation", ["PendingConfirmation"])
    request = endpoint.got(1, "SubscriptionConfirmation")[0].envelope
    assert is_authentic(request)
    service.publish(TopicArn=topic, Message="too early")
    with refused("InvalidParameter", "Token"):
        service.confirm_subscription(TopicArn=topic, Token=request["Token"][:-8] + "0" * 8)
    confirmed = visit(request["SubscribeURL"])
    [arn] = listed(service, topic)
    assert arn in confirmed
    texts = json.dumps({"default": "other", "http": "grün"})
    sent = admin.client("sns", 3).publish(TopicArn=topic, Message=texts, MessageStructure="json", Subject="s")
    [call] = endpoint.got(1)
    assert (call.envelope["Message"], call.envelope["SignatureVersion"]) == ("grün", version)
    assert is_authentic(call.envelope)
    assert not is_authentic(call.envelope | {"Subject": "forged"})
    named = [call.headers[f"x-amz-sns-{name}"] for name in ("message-id", "topic-arn", "subscription-arn")]
    assert named == [sent["MessageId"], topic, arn]
    assert service.subscribe(TopicArn=topic, Protocol="http", Endpoint=endpoint.url)["SubscriptionArn"] == arn


def test_an_endpoint_can_leave_and_return_unless_a_user_has_protected_its_subscription(service, topic, endpoint):
    arn = endpoint.subscribe(service, topic)
    service.publish(TopicArn=topic, Message="a")
    leave = endpoint.got(1)[0].envelope["UnsubscribeURL"]
    visit(leave)
    assert listed(service, topic) == ["Deleted"]
    service.publish(TopicArn=topic, Message="missed")
    notice = endpoint.got(1, "UnsubscribeConfirmation")[0].envelope
    service.confirm_subscription(TopicArn=topic, Token=notice["Token"], AuthenticateOnUnsubscribe="true")
    with pytest.raises(urllib.error.HTTPError, match="403"):
        visit(leave)
    service.publish(TopicArn=topic, Message="b")
    assert [it.envelope["Message"] for it in endpoint.got(2)] == ["a", "b"]
    assert listed(service, topic) == [arn]


def test_a_filter_reads_the_body_that_its_subscription_gets(service, topic, endpoint):
    endpoint.subscribe(service, topic, FilterPolicy='{"k": ["a"]}', FilterPolicyScope="MessageBody", **RAW)
    selected, other = '{"k": "a"}', '{"k": "b"}'
    for texts in ({"default": selected, "http": other}, {"default": selected, "sqs": other}):
        service.publish(TopicArn=topic, Message=json.dumps(texts), MessageStructure="json")
    assert [it.body for it in endpoint.got(1)] == [selected]


def test_failures_are_retried_by_the_policy_and_end_in_the_dead_letter_queue(admin, service, topic, endpoint):
    dead = Queue.create(admin.client())
    policy = retries(2, requestPolicy={"headerContentType": "text/csv"})
    redrive = json.dumps({"deadLetterTargetArn": dead.arn})
    endpoint.subscribe(service, topic, DeliveryPolicy=policy, RedrivePolicy=redrive, **RAW)
    endpoint.status = lambda call: int(call.body)
    for status in ("503", "404", "200"):
        service.publish(TopicArn=topic, Message=status)
    letters = dead.take(2)
    assert sorted(bodies(letters)) == ["404", "503"]
    assert letters[0]["Attributes"]["ApproximateReceiveCount"] == "1"
    assert sorted(it.body for it in endpoint.got(5)) == ["200", "404", "503", "503", "503"]
    assert {it.headers["content-type"] for it in endpoint.got(5)} == {"text/csv"}
    assert all(
        later - at >= 0.9 for at, later in itertools.pairwise(it.at for it in endpoint.calls if it.body == "503")
    )


def test_calls_keep_to_their_rate_and_their_filter(service, topic, endpoint):
    policy, odd = retries(0, throttlePolicy={"maxReceivesPerSecond": 4}), json.dumps({"odd": [1]})
    endpoint.subscribe(service, topic, DeliveryPolicy=policy, FilterPolicy=odd, FilterPolicyScope="MessageBody", **RAW)
    batch = [{"Id": str(number), "Message": json.dumps({"odd": number % 2})} for number in range(10)]
    service.publish_batch(TopicArn=topic, PublishBatchRequestEntries=batch)
    calls = endpoint.got(5)
    assert [it.envelope for it in calls] == [{"odd": 1}] * 5
    assert calls[-1].at - calls[0].at >= 0.7


def test_a_password_is_sent_and_never_shown(cluster, service, topic, endpoint):
    url = endpoint.url.replace("//", "//shop:s%40cret@")
    arn = service.subscribe(TopicArn=topic, Protocol="http", Endpoint=url, ReturnSubscriptionArn=True)[
        "SubscriptionArn"
    ]
    [call] = endpoint.got(1, "SubscriptionConfirmation")
    assert call.headers["authorization"] == "Basic " + base64.b64encode(b"shop:s@cret").decode()
    shown = service.get_subscription_attributes(SubscriptionArn=arn)["Attributes"]
    assert (shown["Endpoint"], shown["PendingConfirmation"]) == (url.replace("s%40cret", "****"), "true")
    assert "cret" not in cluster.command("webhook list").lower().replace("secret", "") + cluster.command(
        "exchange bindings"
    )


def test_lists_have_only_the_server_of_an_endpoint(cluster, service, topic, endpoint):
    service.subscribe(TopicArn=topic, Protocol="http", Endpoint=endpoint.url + "/hush?key=hush")
    shown = cluster.command("exchange bindings") + cluster.command("webhook list")
    assert "x-endpoint" in shown
    assert "hush" not in shown


def test_the_limits_and_the_permission_of_webhooks_apply(cluster, admin, service, topic, endpoint):
    for protocol, url, text in [
        ("http", "http://127.0.0.2:9/", "http.webhook_networks"),
        ("https", endpoint.url, "must match the specified protocol"),
    ]:
        with refused("InvalidParameter", text):
            service.subscribe(TopicArn=topic, Protocol=protocol, Endpoint=url)
    with refused("InvalidParameter", "numRetries"):
        endpoint.subscribe(service, topic, DeliveryPolicy=retries(101))
    arn, user = endpoint.subscribe(service, topic), Key.of_new_user(cluster, "all topic:*")
    with refused("AuthorizationError"):
        user.client("sns").subscribe(TopicArn=topic, Protocol="http", Endpoint=endpoint.url + "/other")
    with refused("AuthorizationError"):
        user.client("sns").unsubscribe(SubscriptionArn=arn)
    assert listed(user.client("sns"), topic) == []
    assert "/sns." not in str(admin.client().list_queues())
    audited(cluster, user=user.user, action="bind", outcome="denied")


def test_a_dead_letter_queue_needs_the_permission_to_write_there(cluster, admin, service, topic):
    own, other = Queue.create(admin.client()), Queue.create(admin.client())
    user = Key.of_new_user(cluster, "read topic:amq.sns.*", f"write topic:{own.name}").client("sns")
    policy = json.dumps({"deadLetterTargetArn": other.arn})
    with refused("AuthorizationError", other.name):
        user.subscribe(TopicArn=topic, Protocol="sqs", Endpoint=own.arn, Attributes={"RedrivePolicy": policy})
    arn = user.subscribe(TopicArn=topic, Protocol="sqs", Endpoint=own.arn)["SubscriptionArn"]
    with refused("AuthorizationError", other.name):
        user.set_subscription_attributes(SubscriptionArn=arn, AttributeName="RedrivePolicy", AttributeValue=policy)
    assert listed(service, topic) == [arn]


@pytest.mark.parametrize("end", ["unsubscribe", "delete_topic", "webhook"])
def test_nothing_remains_of_a_subscription(cluster, service, topic, endpoint, end):
    arn = endpoint.subscribe(service, topic)
    [name] = [it["webhook"] for it in cluster.rows("webhook list")[0] if it["url"] == endpoint.url]
    if end == "webhook":
        cluster.command(f"webhook delete {name} --yes")
    else:
        getattr(service, end)(**{"SubscriptionArn": arn} if end == "unsubscribe" else {"TopicArn": topic})
    until("it is gone", lambda: name not in cluster.command("webhook list") + cluster.command("topic list"))
    with refused("NotFound"):
        service.get_subscription_attributes(SubscriptionArn=arn)


def test_waiting_messages_and_the_key_survive_a_kill_of_all_nodes(cluster, service, topic, endpoint):
    endpoint.subscribe(service, topic, DeliveryPolicy=retries(100))
    endpoint.status = lambda _: 503
    sent = {service.publish(TopicArn=topic, Message="a")["MessageId"] for _ in range(20)}
    endpoint.got(20)
    cluster.restart()
    delivered = set()
    endpoint.status = lambda call: delivered.add(call.envelope["MessageId"]) or 200
    until("all messages arrive", lambda: delivered == sent)
    assert is_authentic(endpoint.got(1)[0].envelope)


def test_many_refused_messages_hold_up_no_other_and_wait_for_their_dead_letter_queue(admin, service, topic, endpoint):
    sqs, count = admin.client(), 1_100
    dead = Queue.create(sqs)
    endpoint.subscribe(service, topic, RedrivePolicy=json.dumps({"deadLetterTargetArn": dead.arn}), **RAW)
    endpoint.status = lambda _: 400
    dead.delete_queue()
    for _ in range(count // 10):
        service.publish_batch(
            TopicArn=topic, PublishBatchRequestEntries=[{"Id": it, "Message": it} for it in "0123456789"]
        )
    endpoint.got(count)
    sqs.create_queue(QueueName=dead.name)
    until("all dead letters have moved", lambda: dead.counts()[0] == count)


def test_the_tools_of_operators_know_a_subscription_from_other_webhooks(cluster, service, topic, endpoint):
    endpoint.subscribe(service, topic)
    [found] = [it for it in cluster.rows("webhook list")[0] if it["url"] == endpoint.url]
    name = found["webhook"]
    assert topic.endswith(f":{found['sns_topic']}")
    assert name not in cluster.command("amqp export")
    replace = f"webhook create {name} --replace --topic {name} --url {endpoint.url}"
    assert "belongs to a subscription" in cluster.command(replace, fails=True)
    cluster.command(f"queue purge {name} --yes")


def test_a_link_does_not_end_a_protected_subscription_on_a_cluster_without_users(start, endpoint):
    sns = client("sns", start(1, {"http.webhook_networks": ["127.0.0.1/32"]}).url())
    topic = sns.create_topic(Name=unique())["TopicArn"]
    arn, token = endpoint.subscribe(sns, topic), endpoint.calls[0].envelope["Token"]
    sns.confirm_subscription(TopicArn=topic, Token=token, AuthenticateOnUnsubscribe="true")
    with pytest.raises(urllib.error.HTTPError, match="403"):
        visit(f"{sns.meta.endpoint_url}/?Action=Unsubscribe&SubscriptionArn={arn}")
    assert listed(sns, topic) == [arn]
