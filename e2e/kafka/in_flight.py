"""Producers with five requests in flight to one partition, whose leader is killed meanwhile.

UNDERPIN_PIDS lists the processes of the nodes 1, 2 and 3.
"""

import os
import signal
import time
from concurrent.futures import ThreadPoolExecutor

import confluent_kafka as ck
import kafka
from common import BROKERS, DEADLINE, AdminClient, read_all, settings, topic, until

PIDS = [int(pid) for pid in os.environ["UNDERPIN_PIDS"].split(",")]
# So many records of each producer are acknowledged before the kill, and so many after it.
RECORDS = 200
# Enough to fill five requests.
UNANSWERED_MAX = 60


class Sender:
    """Sends numbered records. Without idempotence it repeats none, since that may reorder them."""

    def __init__(self, name, is_idempotent):
        self.key, self.is_idempotent = f"{type(self).__name__} {is_idempotent}", is_idempotent
        self.topic, self.offsets, self.errors = name, {}, []
        self.wanted, self.acknowledged_at = float("inf"), time.monotonic()

    def note_offset(self, number, offset):
        self.offsets[number], self.acknowledged_at = offset, time.monotonic()

    def run(self):
        number = 0
        while len(self.offsets) < self.wanted:
            silence = time.monotonic() - self.acknowledged_at
            assert silence < DEADLINE, (self.key, len(self.offsets), self.errors[-3:])
            if number - len(self.offsets) - len(self.errors) < UNANSWERED_MAX:
                self.send(number)
                number += 1
            else:
                self.wait()
        self.producer.flush(DEADLINE)

    def check(self, messages):
        own = [message for message in messages if message.key() == self.key.encode()]
        stored = [(int(message.value()), message.offset()) for message in own]
        numbers = [number for number, _ in stored]
        assert numbers == sorted(set(numbers)), f"{self.key}: out of order, or stored twice"
        lost = self.offsets.items() - set(stored)
        assert not lost, f"{self.key}: {sorted(lost)[:10]} are not at their offsets"
        if self.is_idempotent:
            assert not self.errors and numbers == list(range(len(numbers))), self.errors[:3]
        print(f"{self.key}: {len(numbers)} stored, {len(self.errors)} failed")


class Confluent(Sender):
    def __init__(self, name, is_idempotent):
        super().__init__(name, is_idempotent)
        more = {"enable_idempotence": True} if is_idempotent else {"retries": 0}
        self.producer = ck.Producer(
            settings(max_in_flight=5, batch_num_messages=5, linger_ms=0, log_level=0, **more)
        )

    def send(self, number):
        def note(error, message):
            if error:
                self.errors.append(error)
            else:
                self.note_offset(number, message.offset())

        self.producer.produce(self.topic, str(number), self.key, on_delivery=note)

    def wait(self):
        self.producer.poll(0.1)


class KafkaPython(Sender):
    def __init__(self, name, is_idempotent):
        super().__init__(name, is_idempotent)
        self.producer = kafka.KafkaProducer(
            bootstrap_servers=BROKERS,
            acks="all",
            enable_idempotence=is_idempotent,
            max_in_flight_requests_per_connection=5,
            batch_size=200,
            **({} if is_idempotent else {"retries": 0}),
        )

    def send(self, number):
        sent = self.producer.send(self.topic, str(number).encode(), self.key.encode())
        sent.add_callback(lambda record: self.note_offset(number, record.offset))
        sent.add_errback(self.errors.append)

    def wait(self):
        time.sleep(0.01)


def main():
    name = topic()
    senders = [kind(name, it) for kind in (Confluent, KafkaPython) for it in (True, False)]
    with ThreadPoolExecutor(len(senders)) as pool:
        running = [pool.submit(sender.run) for sender in senders]

        def have_begun():
            assert not [task.result() for task in running if task.done()]
            return all(len(sender.offsets) >= RECORDS for sender in senders)

        try:
            until("the first records", have_begun)
            leader = AdminClient(settings()).list_topics(name).topics[name].partitions[0].leader
            os.kill(PIDS[leader - 1], signal.SIGKILL)
        finally:
            for sender in senders:
                sender.wanted = len(sender.offsets) + RECORDS
        for task in running:
            task.result()
    messages = read_all(name, log_level=0)
    for sender in senders:
        sender.check(messages)


main()
