"""A file in the node's folder `panics` makes the listener or the task with its name panic once."""

import time

import heavy
import node
import pytest
from confluent_kafka import Consumer, TopicPartition

ROLES = [
    *["sql-writer", "sql-collector", "sql-expiry", "sql-heartbeat", "sql-changefeeds"],
    *["kafka-transactions", "kafka-groups", "kafka-group", "topics-tidying", "topics-timers"],
    *["files-polling", "files-lifecycle", "coordinator", "monitor", "history", "overview"],
    *["kafka-presence", "kafka-outages"],
]


def inject(name):
    path = node.HOME / "panics" / name
    path.touch()
    return path


@pytest.mark.parametrize("listener", ["http", "mysql", "kafka", "s3", "grpc", "thrift"])
def test_a_panic_ends_one_request(listener, quiet):
    panics, path = node.metric("underpin_panics_total"), inject(listener)
    with pytest.raises(heavy.REFUSALS):
        quiet[listener]()
    assert not path.exists()
    node.ask_all(node.quiet_clients())
    node.until("the count", lambda: node.metric("underpin_panics_total") > panics)


def test_roles_go_on_after_a_panic():
    node.prepare()
    node.sql().execute("CREATE CHANGEFEED 'feed' FOR d.t")
    settings = {"bootstrap.servers": node.endpoint("kafka"), "enable.metrics.push": False}
    member = Consumer({**settings, "group.id": "g", "auto.offset.reset": "earliest"})
    member.subscribe(["feed"])
    acknowledged = 0

    def work():
        nonlocal acknowledged
        acknowledged += heavy.attempt(heavy.statement("UPDATE d.t SET n = n + 1")) is None
        return member.poll(0.1)

    node.until("the first change", work)
    # The second panic of a task shows that it was restarted after the first.
    left = dict.fromkeys(ROLES, 2)
    deadline = time.monotonic() + node.PATIENCE
    while left:
        assert time.monotonic() < deadline, f"these tasks do not run: {list(left)}"
        for role in [role for role in left if not (node.HOME / "panics" / role).exists()]:
            left[role] -= 1
            inject(role) if left[role] >= 0 else left.pop(role)
        work()

    cursor = node.sql()
    cursor.execute("SELECT n FROM d.t")
    assert cursor.fetchone()[0] >= acknowledged
    node.until("a commit", lambda: not heavy.attempt(heavy.statement("UPDATE d.t SET n = -7")))
    node.until("its change", lambda: (it := member.poll(0.1)) and b"-7" in (it.value() or b""))
    member.commit(offsets=[TopicPartition("feed", 0, 1)], asynchronous=False)
    member.close()
