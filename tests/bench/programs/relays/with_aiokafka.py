"""Copies `events` to `copies` at least once with aiokafka."""

import asyncio
import logging
import os
import signal

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, __version__
from aiokafka.errors import KafkaError


async def send(producer, records):
    """Send the records, await all results, and return the records that failed."""
    sent = [(record, await producer.send("copies", record.value, record.key)) for record in records]
    failed = []
    for record, delivery in sent:
        try:
            await delivery
        except KafkaError as error:
            logging.warning("send failed: %s", error)
            failed.append(record)
    return failed


async def main():
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(message)s")
    logging.info("relay started with aiokafka %s", __version__)
    stop = asyncio.Event()
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, stop.set)
    brokers = os.environ["KAFKA_BOOTSTRAP_SERVERS"]
    producer = AIOKafkaProducer(bootstrap_servers=brokers, acks="all")
    consumer = AIOKafkaConsumer(
        "events",
        bootstrap_servers=brokers,
        group_id="relay",
        auto_offset_reset="earliest",
        enable_auto_commit=False,
    )
    async with producer, consumer:
        while not stop.is_set():
            polled = await consumer.getmany(timeout_ms=500, max_records=500)
            if not polled:
                continue
            batch = [record for records in polled.values() for record in records]
            while batch := await send(producer, batch):
                await asyncio.sleep(1)
            try:
                await consumer.commit({tp: own[-1].offset + 1 for tp, own in polled.items()})
            except KafkaError as error:
                logging.warning("commit failed: %s", error)


if __name__ == "__main__":
    asyncio.run(main())
