"""What the RocketMQ tests share. Addresses of servers come from the environment."""

import os
import subprocess
import sys
import time
import traceback
from concurrent.futures import ThreadPoolExecutor

import rocketmq as mq

GRPC = os.environ["UNDERPIN_GRPC"].split(",")
HTTP = os.environ["UNDERPIN_HTTP"].split(",")
PATIENCE = 180


def underpin(*words):
    command = [os.environ["UNDERPIN_BIN"], *words]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done
    return done.stdout


def create(topic, kind, partitions=1):
    underpin("topic", "create", topic, "--type", kind, "--partitions", str(partitions))


def until(what, look):
    deadline = time.monotonic() + PATIENCE
    while not (found := look()):
        assert time.monotonic() < deadline, f"waited in vain for {what}"
        time.sleep(0.1)
    return found


def settings(node, key=("", "")):
    return mq.ClientConfiguration(GRPC[node], mq.Credentials(*key), request_timeout=60)


def started(client):
    client.startup()
    return client


def producer(topic, check=None, node=0, key=("", "")):
    class Checker(mq.TransactionChecker):
        def check(self, message):
            return check(message)

    return started(mq.Producer(settings(node, key), (topic,), Checker() if check else None))


def consumer(topic, group, expression=None, node=1):
    wanted = {topic: expression or mq.FilterExpression()}
    return started(mq.SimpleConsumer(settings(node), group, wanted, await_duration=1))


def message(topic, body, properties=None, **fields):
    made = mq.Message()
    made.topic, made.body = topic, body.encode()
    for name, value in fields.items():
        setattr(made, name, value)
    for name, value in (properties or {}).items():
        made.add_property(name, value)
    return made


def take(client, count, acknowledge=True):
    """Receives until there are that many messages."""
    found = []

    def more():
        for one in client.receive(16, 600) or []:
            found.append(one)
            if acknowledge:
                client.ack(one)
        return len(found) >= count

    until(f"{count} messages for {client.consumer_group}", more)
    return found


def bodies(messages):
    return [one.body.decode() for one in messages]


def refused(code, call, *arguments):
    """Returns the error's text."""
    try:
        call(*arguments)
    except mq.v5.exception.ClientException as error:
        assert error.code == code, error
        return str(error)
    raise AssertionError(f"expected the status {code}")


def run(checks):
    """Runs checks side by side, and exits without waiting for the clients' threads."""
    runs = [ThreadPoolExecutor().submit(check) for check in checks]
    errors = [error for one in runs if (error := one.exception())]
    for error in errors:
        traceback.print_exception(error)
    sys.stdout.flush()
    sys.stderr.flush()
    os._exit(1 if errors else 0)
