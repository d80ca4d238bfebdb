"""The times of Redis's streams."""

import pytest
from redis import Redis

from api import HOUR, HOUR_MS, ask


@pytest.fixture
def redis(node):
    with Redis.from_url(node.redis_url) as client:
        client.xadd("orders", {"cents": 250})
        yield client


def test_a_pending_entry_becomes_idle(node, redis):
    redis.xgroup_create("orders", "billing", "0")
    redis.xreadgroup("billing", "first", {"orders": ">"})
    node.advance(HOUR)
    assert HOUR_MS <= redis.xinfo_consumers("orders", "billing")[0]["idle"] < 2 * HOUR_MS
    assert redis.xautoclaim("orders", "billing", "second", 2 * HOUR_MS)[1] == []
    node.advance(HOUR)
    assert len(redis.xautoclaim("orders", "billing", "second", 2 * HOUR_MS)[1]) == 1


def test_a_key_expires_with_its_topic(node, redis):
    redis.expire("orders", 2 * HOUR)
    node.advance(HOUR)
    assert 0 < redis.ttl("orders") <= HOUR
    node.advance(HOUR)
    assert ask(node, "GET topics")["topics"] == []
    assert not redis.exists("orders")
