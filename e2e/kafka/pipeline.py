"""A consume-transform-produce pipeline under faults.

It feeds the topic `input` and kills its own workers until stdin ends, while the caller kills nodes.
Then every input must be in `output` exactly once, in order for each key, and nothing aborted.
"""

import os
import random
import select
import subprocess
import sys
import time

import confluent_kafka as ck
from common import DEADLINE, consumer, read_all, settings, until
from confluent_kafka.admin import AdminClient, NewTopic

PARTITIONS, KEYS, GROUP = 3, 7, "pipeline"
# A node that is frozen keeps its sockets open, so the clients must give up on it by themselves.
IMPATIENT = {"socket_timeout_ms": 5000, "socket_connection_setup_timeout_ms": 3000, "log_level": 2}
WRITER = {"transaction_timeout_ms": 15000, **IMPATIENT}
# When all brokers are down, librdkafka forgets them by default, but can then wait indefinitely for
# the forgotten coordinator, whatever the timeout. It does so with its own mock cluster too.
if "UNDERPIN_KILLS_ALL" in os.environ:
    WRITER["metadata_recovery_strategy"] = "none"
OFFSETS_TIMEOUT = 20


def work(number):
    """Runs until an error that needs a restart, as a supervised service does."""
    options = {"session_timeout_ms": 6000, "heartbeat_interval_ms": 300, **IMPATIENT}
    reader = consumer(GROUP, enable_auto_commit=False, group_instance_id=f"w{number}", **options)
    writer = ck.Producer(settings(transactional_id=f"w{number}", **WRITER))
    writer.init_transactions()
    reader.subscribe(["input"])
    while True:
        messages = [message for message in reader.consume(200, 0.1) if not message.error()]
        if not messages:
            continue
        positions = {
            m.partition(): ck.TopicPartition("input", m.partition(), m.offset() + 1)
            for m in messages
        }
        group = reader.consumer_group_metadata()
        if random.random() < 0.2:
            writer.begin_transaction()
            writer.produce("output", b"aborted", messages[0].key())
            writer.flush()
            writer.abort_transaction()
        writer.begin_transaction()
        for message in messages:
            writer.produce("output", message.value() + b"!", message.key())
        writer.send_offsets_to_transaction(list(positions.values()), group, OFFSETS_TIMEOUT)
        writer.commit_transaction()


class Workers:
    def __init__(self):
        self.processes, self.starts = [None, None], 0

    def supervise(self):
        for number, process in enumerate(self.processes):
            if process is None or process.poll() is not None:
                self.processes[number] = subprocess.Popen([sys.executable, __file__, str(number)])
                self.starts += 1

    def kill(self, processes):
        for process in processes:
            process.kill()
            process.wait()


def feed(workers):
    """Returns how many inputs were acknowledged."""
    producer = ck.Producer(settings(enable_idempotence=True, **IMPATIENT))
    count, errors, kill_at = 0, [], time.monotonic() + 3
    while not select.select([sys.stdin], [], [], 0.01)[0]:
        key = b"%d" % (count % KEYS)
        producer.produce(
            "input", b"%d" % count, key, on_delivery=lambda error, _: errors.append(error)
        )
        producer.poll(0)
        count += 1
        workers.supervise()
        if time.monotonic() > kill_at:
            workers.kill([random.choice(workers.processes)])
            kill_at = time.monotonic() + random.uniform(3, 6)
    assert producer.flush(DEADLINE) == 0 and not any(errors), set(map(str, errors))
    return count


def check(topic, count, suffix):
    by_key = {}
    for message in read_all(topic, PARTITIONS):
        by_key.setdefault(int(message.key()), []).append(message.value())
    assert by_key == {
        key: [b"%d%s" % (n, suffix) for n in range(key, count, KEYS)] for key in range(KEYS)
    }


def run():
    admin, workers = AdminClient(settings()), Workers()
    for future in admin.create_topics(
        [NewTopic(name, PARTITIONS) for name in ("input", "output")]
    ).values():
        future.result()
    try:
        count = feed(workers)

        def is_done():
            workers.supervise()
            return len(read_all("output", PARTITIONS)) >= count

        until("all outputs", is_done, pause=0.5)
        check("input", count, b"")
        check("output", count, b"!")
    finally:
        workers.kill(filter(None, workers.processes))
    everything = read_all("output", PARTITIONS, isolation_level="read_uncommitted")
    print(f"{count} inputs, {len(everything) - count} aborted, {workers.starts} starts of workers")


if not sys.argv[1:]:
    run()
else:
    try:
        work(sys.argv[1])
    except ck.KafkaException as failure:
        # Closing the clients could wait for the same coordinator.
        print(failure, file=sys.stderr, flush=True)
        os._exit(1)
