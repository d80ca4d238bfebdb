"""The exchanges of RabbitMQ's plugins: by hash, and by JMS selector."""

from peer import texts

KEYS = [f"key-{number}" for number in range(200)]


def spread(peer, exchange, queues):
    """Send one message with each key, and return the keys that each queue has got."""
    for key in KEYS:
        peer.send(key, key, exchange=exchange)
    return [set(texts(peer.drain(queue))) for queue in queues]


def test_keys_are_spread_by_weight_alike_on_every_node_and_a_new_queue_takes_only_its_share(here, there):
    exchange = here.exchange("x-consistent-hash")
    queues = [here.bound(exchange, "1"), here.bound(exchange, "4")]
    light, heavy = spread(here, exchange, queues)
    assert sorted([*light, *heavy]) == sorted(KEYS)
    assert 0 < len(light) < len(heavy)
    kept_light, kept_heavy, taken = spread(there, exchange, [*queues, there.bound(exchange, "2")])
    assert taken
    assert (kept_light, kept_heavy) == (light - taken, heavy - taken)
    with here.refused(406, "must be an integer"):
        here.bound(exchange, "heavy")


def test_a_header_can_be_hashed_in_place_of_the_key(here):
    exchange = here.exchange("x-consistent-hash", {"hash-header": "tenant"})
    queues = [here.bound(exchange, "1") for _ in range(3)]
    for key in KEYS[:20]:
        here.send(key, key, exchange=exchange, headers={"tenant": "shop"})
    assert sorted(here.ready(queue) for queue in queues) == [0, 0, 20]


def test_a_selector_picks_messages_by_their_headers_and_has_a_bounded_depth(here, there):
    exchange = here.exchange("x-jms-topic")
    selector = """{'and',{'=',{'ident',<<"colour">>},<<"red">>},{'>',{'ident',<<"size">>},2}}."""
    queue = here.bound(exchange, "", {"rjms_erlang_selector": selector})
    for body, headers in [("a", {"colour": "red", "size": 3}), ("b", {"colour": "red", "size": 2}), ("c", {"size": 3})]:
        there.send("", body, exchange=exchange, headers=headers)
    assert texts(here.drain(queue)) == ["a"]
    with here.refused(406, "selector"):
        here.bound(exchange, "", {"rjms_erlang_selector": "{'not'," * 100 + "'true'" + "}" * 100 + "."})
