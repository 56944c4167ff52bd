"""What the clients of the services share, and how they talk to the harness.

A client prints "ready" once it works. The harness then injects faults, mends them, and closes the
client's input. The client finishes, checks what it saw, and prints its report as one line of JSON.
"""

import json
import os
import sys
import threading
import time
import traceback
from collections.abc import Callable
from typing import Any, NoReturn

import boto3
import botocore.config
import pymysql

HOSTS = os.environ["CHAOS_HOSTS"].split(",")
USER, PASSWORD = os.environ["CHAOS_USER"], os.environ["CHAOS_PASSWORD"]
KEY = os.environ["AWS_ACCESS_KEY_ID"], os.environ["AWS_SECRET_ACCESS_KEY"]
# How long anything may take that must succeed once the faults are over.
PATIENCE = 120

peace = threading.Event()
_lock = threading.Lock()
_report: dict[str, Any] = {
    "answered": {},
    "not_done": 0,
    "unknown": 0,
    "errors": {},
    "checked": {},
    "violations": [],
}


def answered() -> None:
    """Notes that the current thread's request has succeeded."""
    with _lock:
        _report["answered"].setdefault(threading.current_thread().name, []).append(time.time())


def failed(what: object, *, unknown: bool) -> None:
    """Notes an error. `unknown` says that the request may have had its effect."""
    with _lock:
        _report["unknown" if unknown else "not_done"] += 1
        _report["errors"][str(what)] = _report["errors"].get(str(what), 0) + 1


def check(what: str, holds: bool, violation: str, count: int = 1) -> None:
    with _lock:
        _report["checked"][what] = _report["checked"].get(what, 0) + count
        if not holds:
            _report["violations"].append(violation)


def eventually(action: Callable[[], Any]) -> Any:
    """Repeats an action until it raises nothing."""
    deadline = time.monotonic() + PATIENCE
    while True:
        try:
            return action()
        except Exception:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.1)


def run(workers: list[Callable[[], None]], finish: Callable[[], None] = lambda: None) -> NoReturn:
    """Runs each worker in a thread until it returns, which it does soon after `peace` is set."""

    def guarded(work: Callable[[], None]) -> None:
        try:
            work()
        except Exception:
            check("clients", False, f"a client has failed: {traceback.format_exc()}")

    threads = [threading.Thread(target=guarded, args=(work,), daemon=True) for work in workers]
    for thread in threads:
        thread.start()
    deadline = time.monotonic() + PATIENCE
    while len(_report["answered"]) < len(threads) and not _report["violations"]:
        check("clients", time.monotonic() < deadline, "a client was never answered", count=0)
        time.sleep(0.05)
    print("ready", flush=True)
    sys.stdin.read()
    peace.set()
    deadline = time.monotonic() + PATIENCE
    for thread in threads:
        thread.join(max(0, deadline - time.monotonic()))
        check("clients", not thread.is_alive(), "a client cannot finish what it began")
    guarded(finish)
    with _lock:
        print(json.dumps(_report), flush=True)
    # Some libraries keep threads that never end.
    os._exit(0)


def mysql(node: int, **options: Any) -> pymysql.Connection:
    host = HOSTS[node % len(HOSTS)]
    return pymysql.connect(host=host, user=USER, password=PASSWORD, autocommit=True, **options)


def s3(node: int, **config: Any) -> Any:
    return boto3.session.Session().client(
        "s3",
        endpoint_url=f"http://{HOSTS[node % len(HOSTS)]}:9000",
        aws_access_key_id=KEY[0],
        aws_secret_access_key=KEY[1],
        region_name="us-east-1",
        config=botocore.config.Config(**config),
    )


def kafka(more: dict[str, Any] | None = None) -> dict[str, Any]:
    """The settings of a librdkafka client."""
    return {
        "bootstrap.servers": ",".join(f"{host}:9092" for host in HOSTS),
        "security.protocol": "SASL_PLAINTEXT",
        "sasl.mechanism": "PLAIN",
        "sasl.username": USER,
        "sasl.password": PASSWORD,
    } | (more or {})


def create_topic(name: str, partitions: int) -> None:
    from confluent_kafka.admin import AdminClient, NewTopic

    admin = AdminClient(kafka())

    def create() -> None:
        if name not in admin.list_topics(timeout=10).topics:
            admin.create_topics([NewTopic(name, partitions)])[name].result()

    eventually(create)
