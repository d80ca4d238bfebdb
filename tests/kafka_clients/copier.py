"""Copies the topic `input` to the topic with the client's name, exactly once: copier.py BOOTSTRAP CLIENT.

It aborts every fourth transaction. After any error it ends, and is started again.
"""

import asyncio
import itertools
import signal
import sys

BOOTSTRAP, NAME = sys.argv[1:]
PARTITIONS = range(3)
COMMITS = itertools.cycle([True, True, False, True])
READING = dict(group_id=NAME, enable_auto_commit=False, auto_offset_reset="earliest", isolation_level="read_committed")


def confluent():
    from confluent_kafka import Consumer, Producer, TopicPartition

    producer = Producer({"bootstrap.servers": BOOTSTRAP, "transactional.id": NAME})
    producer.init_transactions()
    consumer = Consumer({"bootstrap.servers": BOOTSTRAP} | {key.replace("_", "."): to for key, to in READING.items()})
    consumer.assign([TopicPartition("input", partition) for partition in PARTITIONS])
    while True:
        records = [record for record in consumer.consume(10, 0.05) if not record.error()]
        ends = {record.partition(): record.offset() + 1 for record in records}
        while records:
            producer.begin_transaction()
            for record in records:
                producer.produce(NAME, record.value(), record.value())
            offsets = [TopicPartition("input", partition, end) for partition, end in ends.items()]
            producer.send_offsets_to_transaction(offsets, consumer.consumer_group_metadata())
            producer.flush()
            if next(COMMITS):
                producer.commit_transaction()
                break
            producer.abort_transaction()


def kafka_python():
    from kafka import KafkaConsumer, KafkaProducer, OffsetAndMetadata, TopicPartition

    # Version 3.0 drops a request whose coordinator refuses the connection, and then waits for its answer for ever.
    signal.alarm(10)
    producer = KafkaProducer(bootstrap_servers=BOOTSTRAP.split(","), transactional_id=NAME)
    producer.init_transactions()
    consumer = KafkaConsumer(bootstrap_servers=BOOTSTRAP.split(","), **READING)
    consumer.assign([TopicPartition("input", partition) for partition in PARTITIONS])
    while True:
        signal.alarm(5)
        polled = consumer.poll(50, max_records=10)
        while polled:
            producer.begin_transaction()
            for record in itertools.chain(*polled.values()):
                producer.send(NAME, record.value, record.value)
            offsets = {at: OffsetAndMetadata(records[-1].offset + 1, "", -1) for at, records in polled.items()}
            producer.send_offsets_to_transaction(offsets, NAME)
            producer.flush()
            if next(COMMITS):
                producer.commit_transaction()
                break
            producer.abort_transaction()


async def aio():
    from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, TopicPartition

    producer = AIOKafkaProducer(bootstrap_servers=BOOTSTRAP, transactional_id=NAME)
    await producer.start()
    consumer = AIOKafkaConsumer(bootstrap_servers=BOOTSTRAP, **READING)
    await consumer.start()
    consumer.assign([TopicPartition("input", partition) for partition in PARTITIONS])
    while True:
        polled = await consumer.getmany(timeout_ms=50, max_records=10)
        while polled:
            await producer.begin_transaction()
            sent = [await producer.send(NAME, one.value, one.value) for one in itertools.chain(*polled.values())]
            await producer.send_offsets_to_transaction({at: read[-1].offset + 1 for at, read in polled.items()}, NAME)
            await asyncio.gather(*sent)
            if next(COMMITS):
                await producer.commit_transaction()
                break
            await producer.abort_transaction()


{"confluent": confluent, "kafka-python": kafka_python, "aiokafka": lambda: asyncio.run(aio())}[NAME]()
