"""Lists of a restricted user's definitions cannot stop a node or hold up another user."""

import json
from concurrent.futures import ThreadPoolExecutor
from functools import partial

import over_grpc
from over_amqp import add_consumers
from over_http import with_body
from scene import APP, EXCHANGE, authorization

# As JSON, this takes six times its size.
ESCAPED = {"a": "\1" * 15_000}


def declare(scene, count, arguments):
    def put(number):
        scene.ask("PUT", f"/api/exchanges/%2F/app{number:03}", {"type": "direct", "arguments": arguments})

    with ThreadPoolExecutor(32) as pool:
        list(pool.map(put, range(count)))


def get(scene, path):
    return scene.withstands(path, partial(with_body, scene, f"GET {path}", {}, APP, b""))


def test_a_list_beyond_its_room_is_refused_and_lookups_still_work(scene):
    declare(scene, 400, ESCAPED)
    status, text = get(scene, "/api/exchanges")
    assert status == 400
    assert b"the list takes more than" in text
    scene.nodes.command(f"acl allow {APP} describe cluster")
    with over_grpc.connect(scene) as channel:
        export = partial(over_grpc.call, channel, "/highwater.v1.RoutingService/ExportDefinitions", APP, b"")
        assert "the list takes more than" in scene.withstands("export", export)[1]
    assert scene.ask("GET", "/api/exchanges/%2F/app007")["arguments"] == ESCAPED
    for path in ("/api/overview", "/api/bindings", f"/console/amqp/exchange?vhost=%2F&name={EXCHANGE}"):
        assert get(scene, path)[0] == 200
    scene.check_writes()


def test_a_list_whose_tree_would_not_fit_is_answered(scene):
    arguments = {"a": [{"": None}] * 600}
    declare(scene, 1_000, arguments)
    path = "/api/exchanges?page=1&page_size=2&sort=name&sort_reverse=true&columns=name,name,arguments"
    page = scene.withstands("a page", partial(scene.ask, "GET", path))
    assert page["items"] == [{"name": name, "arguments": arguments} for name in ("app999", "app998")]


def test_long_lists_that_are_asked_for_together_are_all_complete(scene):
    declare(scene, 3, ESCAPED)

    def count(_):
        _, text = scene.http("GET", "/api/exchanges", b"", authorization(APP))
        return sum(exchange["arguments"] == ESCAPED for exchange in json.loads(text))

    with ThreadPoolExecutor(20) as pool:
        assert scene.withstands("lists", lambda: set(pool.map(count, range(20)))) == {3}


def test_lists_of_many_consumers_take_turns(scene):
    def count(_):
        return scene.ask("GET", "/api/consumers?page=1")["total_count"]

    with scene.connect("amqp") as link, ThreadPoolExecutor(60) as pool:
        add_consumers(link, APP, 4_000)
        assert scene.withstands("consumers", lambda: set(pool.map(count, range(60)))) == {4_000}
