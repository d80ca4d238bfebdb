"""Kafka's clients, which stamp their records with the real time and keep sessions."""

from contextlib import closing

from confluent_kafka import Consumer, Producer, ShareConsumer
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource

from api import DAY, HOUR, ask, create_queue, receive
from nodes import SECONDS_MAX, until


def produce(node, **fields):
    producer = Producer({"bootstrap.servers": node.kafka_address, "compression.type": "gzip"})
    producer.produce("orders", b"order" * 100, **fields)
    assert producer.flush(SECONDS_MAX) == 0


def test_the_delay_and_the_ttl_of_a_new_record_count_from_the_time_of_the_node(node):
    create_queue(node)
    produce(node, headers={"delay": "2h", "ttl": "3h"})
    node.advance(HOUR)
    assert receive(node) == []
    node.advance(HOUR)
    assert len(receive(node)) == 1


def test_a_chosen_timestamp_is_kept(node):
    create_queue(node)
    produce(node, timestamp=1_600_000_000_000)
    assert receive(node)[0]["time"].startswith("2020-09-13T12:26:40")


def test_the_lock_of_a_share_group_ends(node):
    ask(node, "POST topics", {"name": "orders"})
    server = {"bootstrap.servers": node.kafka_address}
    admin = AdminClient(server)
    entry = ConfigEntry("share.auto.offset.reset", "earliest", incremental_operation=AlterConfigOpType.SET)
    group = ConfigResource("group", "billing", incremental_configs=[entry])
    admin.incremental_alter_configs([group])[group].result()
    produce(node)
    with closing(ShareConsumer(server | {"group.id": "billing", "share.acknowledgement.mode": "explicit"})) as worker:
        worker.subscribe(["orders"])
        until("the record", lambda: list(worker.poll(0.2)))
        assert receive(node) == []
        node.advance(HOUR)
        assert [message["attempt"] for message in receive(node)] == [2]


def test_a_member_and_an_open_transaction_outlast_an_advance(node):
    ask(node, "POST topics", {"name": "orders"})
    server = {"bootstrap.servers": node.kafka_address}
    producer = Producer(server | {"transactional.id": "shop"})
    producer.init_transactions(SECONDS_MAX)
    settings = {"group.id": "statistics", "auto.offset.reset": "earliest", "check.crcs": True}
    with closing(Consumer(server | settings)) as consumer:
        assignments = []
        consumer.subscribe(["orders"], on_assign=lambda _, partitions: assignments.append(partitions))
        until("the assignment", lambda: consumer.poll(0.1) or assignments)
        producer.begin_transaction()
        producer.produce("orders", b"order")
        producer.flush(SECONDS_MAX)
        node.advance(3 * DAY)
        # The node looks for expired transactions once a second.
        assert consumer.poll(1.5) is None
        producer.commit_transaction(SECONDS_MAX)
        record = consumer.poll(SECONDS_MAX)
        assert record.value() == b"order"
        consumer.commit(record, asynchronous=False)
        assert len(assignments) == 1
