"""Access keys, and the signatures that SDKs make with them."""

import datetime as dt
import itertools
import os
import subprocess
import urllib.error
from unittest import mock

import botocore
import pytest

from nodes import SECONDS_MAX
from sdk import Queue, bodies, client, refused
from users import AUDITED, Key, audited, require_logins

ADDRESSES = (f"192.0.2.{it}" for it in itertools.count(1))


@pytest.fixture(scope="module")
def node(start):
    return require_logins(start(1, AUDITED | {"auth.trusted_proxies": ["127.0.0.1"]}))


@pytest.fixture(scope="module")
def key(node):
    return Key(node)


def new_address():
    """Name another client for each request, because the delay of failed logins doubles for each address."""
    return {"X-Forwarded-For": next(ADDRESSES)}


def proxied(sdk, change=lambda _: None):
    """Change each request after it is signed, as a proxy would."""

    def pass_on(request, **_):
        request.headers.update(new_address())
        change(request)

    sdk.meta.events.register("before-send", pass_on)
    return sdk


def clock_ahead(minutes):
    now = dt.datetime.now(dt.UTC) + dt.timedelta(minutes=minutes)
    return mock.patch("botocore.auth.get_current_datetime", return_value=now)


def refusal_of(node, path):
    with pytest.raises(urllib.error.HTTPError) as caught:
        node.http(path, headers=new_address())
    with caught.value as answer:
        assert answer.code == 403
        return answer.read().decode()


def test_an_open_node_takes_any_key_or_none(nodes, create):
    queue = create()
    queue.via(client("sqs", nodes.url(), "a/b, c", "x")).send("odd")
    queue.via(client("sqs", nodes.url(), signature_version=botocore.UNSIGNED)).send("unsigned")
    with clock_ahead(-600):
        queue.send("late")
    assert sorted(bodies(queue.take(3))) == ["late", "odd", "unsigned"]


def test_a_key_signs_for_every_protocol_and_region(key):
    queue = Queue.create(key.client(region_name="eu-west-1"))
    queue.via(key.client(query=True)).send("a + b & ü")
    assert bodies(queue.take(1)) == ["a + b & ü"]
    assert ":eu-west-1:" in queue.arn
    assert key.client("sns").create_topic(Name="signed")["TopicArn"].endswith(":signed")
    assert key.client("sts").get_caller_identity()["Arn"].endswith("/admin")


@pytest.mark.skipif("NODE_PATH" not in os.environ, reason="the SDK for JavaScript is not installed")
def test_the_sdk_for_javascript_signs_with_the_printed_variables_and_corrects_its_clock(node, key):
    printed = node.command("access-key create javascript admin").splitlines()
    variables = dict(line.split("=") for line in printed if not line.startswith("#"))
    queue = Queue.create(key.client())
    program = f"""const {{ SQS }} = require("@aws-sdk/client-sqs");
        const now = Date.now;
        Date.now = () => now() - 3600000;
        new SQS({{ endpoint: "{node.url()}" }}).sendMessage({{ QueueUrl: "{queue.url}", MessageBody: "signed" }});"""
    subprocess.run(["node", "-e", program], env=os.environ | variables, check=True, timeout=SECONDS_MAX)
    assert bodies(queue.take(1)) == ["signed"]


def test_wrong_logins_are_refused_and_no_secret_is_shown(node, key):
    with refused("MissingAuthenticationToken"):
        key.client(signature_version=botocore.UNSIGNED).list_queues()
    with refused("IncompleteSignature"):
        client("sqs", node.url(), "a/b").list_queues()
    with refused("InvalidClientTokenId", "The security token included in the request is invalid."):
        proxied(client("sns", node.url(), key.secret, key.id)).list_topics()
    with refused("SignatureDoesNotMatch", "Check your AWS Secret Access Key"):
        proxied(client("sqs", node.url(), key.id, "wrong")).list_queues()
    audited(node, action="create_access_key", about=f"access-key:{key.name} user:admin", outcome="ok")
    events = audited(node, action="login", resource="user:admin", outcome="denied")
    listed = node.command("access-key list") + node.command("access-key list -o json")
    assert key.id in listed
    assert key.secret not in f"{events}{listed}{node.log()}"


@pytest.mark.parametrize(
    "change",
    [
        lambda it: setattr(it, "body", it.body.replace(b"one", b"two")),
        lambda it: setattr(it, "url", f"{it.url}?more=1"),
        lambda it: it.headers.update({"X-Amz-Target": "AmazonSQS.DeleteQueue"}),
        lambda it: it.headers.update({"Host": "localhost"}),
    ],
    ids=["body", "query", "action", "host"],
)
def test_a_changed_request_is_refused(key, change):
    with refused("SignatureDoesNotMatch"):
        proxied(key.client(), change).list_queues(QueueNamePrefix="one")


def test_a_trusted_proxy_may_change_the_host_and_remove_a_prefix(node, key):
    def change(request):
        request.url = request.url.replace("/broker", "")
        original = {"X-Forwarded-Host": node.address("http"), "X-Forwarded-Prefix": "/broker"}
        request.headers.update({"Host": "localhost"} | original)

    for endpoint in ("/broker/", "/broker"):
        queue = Queue.create(proxied(client("sqs", node.url() + endpoint, key.id, key.secret), change))
        assert queue.url.startswith(f"{node.url()}/broker/")


def test_clocks_may_differ_by_a_quarter_of_an_hour(key):
    sqs = proxied(key.client())
    for sign, text in [(-1, "Signature expired"), (1, "Signature not yet current")]:
        with clock_ahead(sign * 13):
            sqs.list_queues()
        with clock_ahead(sign * 17), refused("SignatureDoesNotMatch", text):
            sqs.list_queues()


def test_a_presigned_url_works_unchanged_until_it_expires(node, key):
    queue = Queue.create(key.client(query=True))

    def path(seconds):
        message = {"QueueUrl": queue.url, "MessageBody": "one + ü/~*"}
        with clock_ahead(-30):
            return queue.sqs.generate_presigned_url("send_message", message, seconds, "GET").removeprefix(node.url())

    assert "Signature expired" in refusal_of(node, path(1200))
    assert "does not match" in refusal_of(node, path(1200).replace("Expires=1200", "Expires=3600"))
    node.http(path(3600))
    assert bodies(queue.take(1)) == ["one + ü/~*"]


def test_a_token_logs_in_without_a_signature(node):
    [token] = node.rows("token create unsigned admin")
    form = b"Action=GetCallerIdentity&Version=2011-06-15"
    assert "/admin<" in node.http("/", form, {"Authorization": f"Bearer {token['secret']}"})


def test_keys_end_by_deletion_by_time_and_with_their_user_and_others_survive_a_restart(node):
    expired, lasting = Key(node, options="--expires 1ms"), Key(node, options="--expires 1d")
    deleted, orphan = Key(node), Key.of_new_user(node)
    assert "--yes" in node.command(f"access-key delete {lasting.name}", fails=True)
    deleted.delete()
    node.command(f"user delete {orphan.user} --yes")
    node.command(f"user create {orphan.user}")
    node.restart()
    lasting.client().list_queues()
    for ended in (expired, deleted, orphan):
        with refused("InvalidClientTokenId"):
            proxied(ended.client()).list_queues()


def test_while_anonymous_clients_are_allowed_a_known_key_is_verified_and_stands_for_its_user(start):
    node = require_logins(start(1, {"auth.allow_anonymous": True}))
    queue, key = Queue.create(client("sqs", node.url())), Key.of_new_user(node)
    with refused("AccessDenied"):
        queue.via(key.client()).send("no")
    with refused("SignatureDoesNotMatch"):
        queue.via(client("sqs", node.url(), key.id, "wrong")).send("no")
