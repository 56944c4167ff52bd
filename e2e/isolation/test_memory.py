"""The node's budget for requests is 256 MiB, and its caches take about as much again."""

import contextlib
import json
import struct
import time
from concurrent.futures import ThreadPoolExecutor

import clients
import heavy
import node
import pytest
import requests
from node import MIB

PEAK_MAX = 1200 * MIB


def http_head(path, kind, length):
    lines = [f"POST {path} HTTP/1.1", "Host: localhost", f"Content-Type: {kind}"]
    return "\r\n".join([*lines, f"Content-Length: {length}", "", ""]).encode()


FORM = http_head("/quiet", "multipart/form-data; boundary=b", 64 * MIB)
# A call of Put whose first argument is a string of 8 MiB.
THRIFT = struct.pack(">Ii3siBhi", 0x80010001, 3, b"Put", 1, 11, 1, 8 * MIB)
# The listener, the beginning of a request, and how much of its rest is sent.
UNFINISHED = {
    "an S3 document": ("s3", http_head("/quiet?delete", "text/xml", 4 * MIB), 3),
    "a Kafka request": ("kafka", struct.pack(">i", 32 * MIB), 31),
    "a Thrift call": ("thrift", THRIFT, 7),
    "SQL over HTTP": ("http", http_head("/v1/sql/bytes", "text/plain", 64 * MIB), 60),
}


@pytest.fixture(autouse=True)
def within_the_budget():
    yield
    node.until("all memory to be free", lambda: node.metric("underpin_request_memory_bytes") == 0)
    assert node.peak_memory() < PEAK_MAX
    assert node.metric("underpin_panics_total") == 0


def begin(listener, head, mebibytes):
    stream = node.connect(listener)
    with contextlib.suppress(ConnectionError):
        stream.sendall(head)
        for _ in range(mebibytes):
            stream.sendall(bytes(MIB))
    return stream


def upload_form(size):
    form = node.s3().generate_presigned_post("quiet", "form")
    return requests.post(form["url"], form["fields"], files={"file": bytes(size)}).status_code


def test_announced_sizes_hold_no_memory(quiet):
    with contextlib.ExitStack() as streams:
        for listener, head, _ in [("s3", FORM, 0), *UNFINISHED.values()] * 20:
            streams.enter_context(begin(listener, head, 0))
        assert upload_form(1000) == 204
        assert heavy.attempt(heavy.LOADS["Kafka: large batches"]) is None
        node.ask_all(quiet)


def send_unfinished(name, total_mebibytes, quiet):
    listener, head, mebibytes = UNFINISHED[name]
    refusals = node.metric("underpin_request_memory_refusals_total")
    with ThreadPoolExecutor(100) as pool, contextlib.ExitStack() as streams:
        count = min(total_mebibytes // mebibytes, 300)
        for stream in pool.map(lambda _: begin(listener, head, mebibytes), range(count)):
            streams.enter_context(stream)
        node.until(
            "a refusal", lambda: node.metric("underpin_request_memory_refusals_total") > refusals
        )
        node.ask_all(quiet)


@pytest.mark.parametrize("name", ["an S3 document", "a Kafka request"])
def test_unfinished_requests_are_refused_beyond_the_budget(name, quiet):
    send_unfinished(name, 400, quiet)


def test_only_the_fields_of_a_form_are_kept_in_memory():
    assert b"MaxPostPreDataLengthExceeded" in node.exchange("s3", FORM + bytes(65 << 10))


def test_a_session_that_keeps_too_much_is_closed(quiet):
    assert heavy.attempt(heavy.sql_variables).args[0] in (1041, 4081)
    node.ask_all(quiet)


def test_a_kill_frees_the_answer_of_a_client_that_does_not_read(quiet):
    node.s3().put_object(Bucket="quiet", Key="unread", Body=bytes(20 * MIB))
    link = node.s3().generate_presigned_url("get_object", {"Bucket": "quiet", "Key": "unread"})
    request = f"GET /{link.split('/', 3)[3]} HTTP/1.1\r\nHost: {node.endpoint('s3')}\r\n\r\n"
    reader = node.sql().connection
    reader._execute_command(3, "SELECT REPEAT('a', 20000000)")
    heavy.keys().set("unread", b"a" * 4 * MIB)
    gets = json.dumps([["GET", "unread"]] * 6).encode()
    with node.connect("s3") as stream, node.connect("http") as http:
        stream.sendall(request.encode())
        http.sendall(http_head("/v1/redis", "application/json", len(gets)) + gets)
        assert stream.recv(1) and http.recv(1) and reader._sock.recv(1)
        listed = json.loads(node.get("/v1/requests"))["requests"]
        for path in ["/quiet/unread", "/v1/redis"]:
            node.underpin("top", "--kill", next(it["id"] for it in listed if path in it["text"]))
        node.sql().execute(f"KILL {reader.thread_id()}")
        node.until("free memory", lambda: node.metric("underpin_request_memory_bytes") == 0)


def test_a_large_answer_is_not_charged_twice():
    for _ in range(4):
        heavy.keys().rpush("zeros", *[bytes(MIB)] * 3)
    answer = requests.post(f"http://{node.endpoint('http')}/v1/redis", json=["LPOP", "zeros", 12])
    assert answer.json() == {"answer": ["\0" * MIB] * 12}


def test_carriage_returns_in_a_value_are_not_charged_as_values():
    """If each line counted as a value, these 8 MiB would exceed the budget."""
    for _ in range(8):
        heavy.keys().rpush("lines", "\r\n-\r" * (MIB // 4))
    answer = requests.post(f"http://{node.endpoint('http')}/v1/redis", json=["LPOP", "lines", 8])
    assert answer.json() == {"answer": ["\r\n-\r" * (MIB // 4)] * 8}


def test_subscribers_that_do_not_read_are_ended_beyond_the_budget(quiet):
    refusals = node.metric("underpin_request_memory_refusals_total")
    subscribers = [clients.Thrift(node.endpoint("thrift")) for _ in range(16)]
    for subscriber in subscribers:
        subscriber.call("Subscribe", channels=["news"])
    for _ in range(24):
        heavy.keys().publish("news", bytes(MIB))
        node.ask_all(quiet)
    node.until(
        "a refusal", lambda: node.metric("underpin_request_memory_refusals_total") > refusals
    )
    for subscriber in subscribers:
        subscriber.client.close()


@pytest.mark.parametrize("name", UNFINISHED)
def test_heavy_unfinished(name, quiet):
    send_unfinished(name, 2000, quiet)


def test_heavy_anonymous_clients_have_a_deadline():
    assert b"RequestTimeout" in node.exchange("s3", FORM + b"--b")


def test_heavy_answers_that_nobody_reads(quiet):
    connections = [node.sql().connection for _ in range(60)]
    for connection in connections:
        connection._execute_command(3, "SELECT REPEAT('a', 40000000)")
        node.ask_all(quiet)
    for connection in connections:
        connection._force_close()


@pytest.mark.parametrize("name", heavy.LOADS)
def test_heavy(name, quiet):
    with ThreadPoolExecutor(8) as pool:
        ends = [pool.submit(heavy.attempt, heavy.LOADS[name]) for _ in range(8)]
        while not all(end.done() for end in ends):
            node.ask_all(quiet)
            time.sleep(0.1)
    print({str(end.result())[:100] for end in ends})
    node.ask_all(quiet)
