"""What the gRPC and Thrift listeners do besides the happy path of each call."""

import json
import os
import socket
import ssl
import struct
import time
import urllib.request
import uuid
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import grpc
import pytest
import redis
from clients import API, PATIENCE, THRIFT, Failed, Grpc, Thrift, endpoints, grpc_failure, service
from google.protobuf import descriptor_pool
from grpc_health.v1 import health_pb2, health_pb2_grpc
from grpc_reflection.v1alpha.proto_reflection_descriptor_database import (
    ProtoReflectionDescriptorDatabase,
)

GRPC, THRIFT_AT = endpoints("GRPC")[0], endpoints("THRIFT")[0]
LEASE_MS = 600_000
STARTED = time.monotonic()


@pytest.fixture(params=["grpc", "thrift"])
def connect(request):
    client, endpoint = (Grpc, GRPC) if request.param == "grpc" else (Thrift, THRIFT_AT)
    return lambda login=None: client(endpoint, login)


@pytest.fixture
def rpc(connect):
    return connect()


@pytest.fixture
def key():
    return uuid.uuid4().hex.encode()


@pytest.fixture(scope="module")
def admin():
    client = redis.Redis.from_url(f"redis://{endpoints('REDIS')[0]}")
    for words in (["hashed", "SHARDS", "2"], ["ordered", "ORDERED"]):
        create = ["UNDERPIN.BUCKET", "CREATE", *words]
        until(lambda create=create: succeeds(lambda: client.execute_command(*create)))
    for bucket in ("", "hashed", "ordered"):
        # The first request id creates a system bucket, and new shards must elect their leaders.
        first = {"bucket": bucket, "keys": [b"none"]}
        until(lambda it=first: succeeds(lambda: Grpc(GRPC).call("Delete", **it, **fresh_id())))
    return client


def fresh_id():
    return {"request_id": {"id": uuid.uuid4().hex}}


def succeeds(attempt):
    try:
        attempt()
    except (Failed, redis.ResponseError) as error:
        print(error)
        return False
    return True


def until(condition):
    deadline = time.monotonic() + PATIENCE
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.02)


def fails(code, outcome="not-done"):
    return pytest.raises(Failed, match=rf"^{code} \({outcome}\)")


@pytest.mark.parametrize("bucket", ["", "3", "hashed", "ordered"])
def test_a_request_id_makes_writes_idempotent_in_every_kind_of_bucket(admin, rpc, key, bucket):
    increment = {"bucket": bucket, "key": key, **fresh_id()}
    assert [rpc.call("Increment", delta=5, **increment)["value"] for _ in range(3)] == [5, 5, 5]
    with fails("INVALID_ARGUMENT"):
        rpc.call("Increment", delta=6, **increment)
    swap = {
        "bucket": bucket,
        "conditions": [{"key": key, "value": b"5"}],
        "writes": [{"key": key, "value": b"x"}, {"key": key + b"2", "value": b"y"}],
        **fresh_id(),
    }
    assert [rpc.call("Transact", **swap)["committed"] for _ in range(2)] == [True, True]
    first = rpc.call("Range", bucket=bucket, prefix=key, limit=1)
    rest = rpc.call("Range", bucket=bucket, prefix=key, start_key=first["next_key"])
    assert [entry["value"] for entry in first["entries"] + rest["entries"]] == [b"x", b"y"]
    current = [{"key": entry["key"], "version": entry["version"]} for entry in rest["entries"]]
    assert rpc.call("Transact", bucket=bucket, conditions=current)["committed"]


@pytest.mark.parametrize("bucket", ["", "hashed"])
def test_concurrent_repeats_take_effect_once(admin, key, bucket):
    rpc, request = Grpc(GRPC), {"bucket": bucket, "key": key, "delta": 1, **fresh_id()}
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(lambda _: succeeds(lambda: rpc.call("Increment", **request)), range(8)))
    assert rpc.call("Get", bucket=bucket, key=key)["entry"]["value"] == b"1"


@pytest.mark.parametrize("bucket", ["", "hashed"])
def test_a_fence_guards_writes_to_any_bucket(admin, rpc, key, bucket):
    lock = {"name": key.decode(), "owner": "a"}
    fence = rpc.call("AcquireLock", lease_ms=LEASE_MS, **lock)["fence"]
    write = {"conditions": [{"key": key, "fence": fence}], "writes": [{"key": key, "value": b"1"}]}
    assert rpc.call("Transact", bucket=bucket, **write)["committed"]
    rpc.call("ReleaseLock", **lock)
    assert not rpc.call("Transact", bucket=bucket, **write)["committed"]


def test_a_watch_covers_all_shards_of_a_bucket(admin, rpc, key):
    responses = rpc.stream("Watch", bucket="hashed", key=key, prefix=True)
    next(responses)
    waiting = {key + b"%d" % number for number in range(8)}
    rpc.call("Transact", bucket="hashed", writes=[{"key": it, "value": b"1"} for it in waiting])
    while waiting:
        waiting -= {event["key"] for event in next(responses)["events"]}


def test_a_repeat_that_cannot_be_answered_says_what_is_known(admin, rpc, key):
    rpc.call("QueuePush", key=key, items=[b"x" * 2000, b"next"])
    pop = {"key": key, **fresh_id()}
    assert len(rpc.call("QueuePop", **pop)["item"]) == 2000
    with fails("ALREADY_EXISTS", "done"):
        rpc.call("QueuePop", **pop)
    rpc.call("Delete", keys=[b"none"], request_id={**pop["request_id"], "sequence": 1000})
    with fails("UNKNOWN", "unknown"):
        rpc.call("QueuePop", **pop)
    assert rpc.call("QueueSize", key=key)["size"] == 1


def test_the_users_rules_apply(admin, connect, key):
    user, mine = key.decode(), key + b":1"
    admin.execute_command("ACL", "SETUSER", user, "on", ">secret", f"~{user}:*", "+@all", "-del")
    until(lambda: succeeds(lambda: connect((user, "secret")).call("Put", key=mine, value=b"1")))
    rpc = connect((user, "secret"))
    with fails("UNAUTHENTICATED"):
        connect((user, "wrong")).call("Get", key=mine)
    with fails("PERMISSION_DENIED"):
        rpc.call("Get", key=b"other")
    with fails("PERMISSION_DENIED"):
        next(rpc.stream("Watch", key=b"", prefix=True))
    with fails("PERMISSION_DENIED"):
        next(rpc.stream("Subscribe", channels=["news"]))
    for forbidden in ({"key": b"other", "value": b"2"}, {"key": mine}):
        with fails("PERMISSION_DENIED"):
            rpc.call("Transact", writes=[{"key": mine, "value": b"2"}, forbidden])
    assert [entry["value"] for entry in rpc.call("Range", prefix=key + b":")["entries"]] == [b"1"]

    increment = {"key": mine, "delta": 1, **fresh_id()}
    assert rpc.call("Increment", **increment)["value"] == 2
    assert connect().call("Increment", **increment)["value"] == 3, "each user has its own ids"
    admin.execute_command("ACL", "DELUSER", user)
    until(lambda: not succeeds(lambda: rpc.call("Get", key=mine)))


def test_refusals_have_specific_codes(admin, rpc, key):
    rpc.call("QueuePush", key=key, items=[b"1"])
    for code, method, fields in [
        ("FAILED_PRECONDITION", "Get", {"key": key}),
        ("FAILED_PRECONDITION", "Transact", {"reads": [key], "writes": [{"key": key}]}),
        ("NOT_FOUND", "Get", {"bucket": "nowhere"}),
        ("NOT_FOUND", "Get", {"bucket": "_rpc"}),
        ("NOT_FOUND", "NextIds", {"name": "nowhere"}),
        ("INVALID_ARGUMENT", "Put", {"ttl_ms": -1}),
        ("INVALID_ARGUMENT", "Put", {"value": b"x" * ((4 << 20) + 1)}),
        ("INVALID_ARGUMENT", "Put", {"request_id": {"sequence": 1}}),
        ("INVALID_ARGUMENT", "Transact", {"conditions": [{"key": key}]}),
        ("INVALID_ARGUMENT", "Transact", {"writes": [{"key": key}, {"key": b"k" * 20_000}]}),
        ("INVALID_ARGUMENT", "AcquireLock", {"name": "lock", "lease_ms": 1}),
        ("INVALID_ARGUMENT", "NextIds", {"count": 10**9}),
        ("INVALID_ARGUMENT", "DeployLibrary", {"source": "not Lua"}),
    ]:
        with fails(code):
            rpc.call(method, **fields)
    assert rpc.call("QueueSize", key=key)["size"] == 1
    assert rpc.call("Range", prefix=key)["entries"] == []


def test_a_failed_function_is_not_reported_as_safe_to_retry(rpc, key):
    source = """#!lua name=failing
    redis.register_function('fail', function(keys, args)
      redis.call('INCR', keys[1])
      return redis.error_reply(args[1])
    end)"""
    rpc.call("DeployLibrary", source=source, replace=True)
    with fails("ABORTED", "unknown"):
        rpc.call("CallFunction", name="fail", keys=[key], arguments=[b"SOLDOUT " + b"%" * 50_000])
    assert rpc.call("Get", key=key)["entry"]["value"] == b"1"


def test_the_largest_values_fit_and_pages_stay_small(admin, rpc, key):
    for name, size in ((b"1", 4 << 20), (b"2", 2 << 20)):
        rpc.call("Put", key=key + name, value=b"v" * size, **fresh_id())
    page = rpc.call("Range", prefix=key)
    assert [len(entry["value"]) for entry in page["entries"]] == [4 << 20]
    assert page["next_key"] == key + b"2"


def test_a_deadline_ends_a_wait_and_gives_up_the_place_in_line(key):
    lock = {"name": key.decode(), "lease_ms": LEASE_MS, "wait_ms": LEASE_MS}
    rpc, by_grpc, by_thrift = Grpc(GRPC), Grpc(GRPC), Thrift(THRIFT_AT)
    rpc.call("AcquireLock", owner="holder", **lock)
    # For its first three seconds, a leader keeps the places of owners that may yet reconnect.
    time.sleep(max(0, STARTED + 3.5 - time.monotonic()))
    by_grpc.timeout = 0.2
    by_thrift.send("Configure", THRIFT.ConnectionOptions(timeout_ms=200))
    for client in (by_grpc, by_thrift):
        with pytest.raises(Failed, match="DEADLINE_EXCEEDED"):
            client.call("AcquireLock", owner=type(client).__name__, **lock)
    with ThreadPoolExecutor(1) as pool:
        patient = pool.submit(Thrift(THRIFT_AT).call, "AcquireLock", owner="patient", **lock)
        until(lambda: rpc.call("DescribeLock", name=lock["name"])["waiting"] == ["patient"])
        rpc.call("ReleaseLock", name=lock["name"], owner="holder")
        assert patient.result()["acquired"]


def test_a_token_passes_between_the_protocols(key):
    writer, reader = Grpc(GRPC), Thrift(THRIFT_AT)
    writer.metadata = [("underpin-consistency", "session")]
    writer.call("Put", key=key, value=b"1")
    reader.send("Configure", THRIFT.ConnectionOptions(consistency="causal", token=writer.token))
    assert reader.send("GetToken") == writer.token
    reader.call("Put", key=key, value=b"2")
    assert reader.send("GetToken") != writer.token
    writer.metadata = [("underpin-consistency", "bounded 500")]
    assert writer.call("Get", key=b"none") == {"entry": None}
    for wrong in (("underpin-consistency", "fast"), ("underpin-token", "u1-1")):
        writer.metadata = [wrong]
        with fails("INVALID_ARGUMENT"):
            writer.call("Put", key=key, value=b"3")
    assert reader.call("Get", key=key)["entry"]["value"] == b"2"


def test_a_subscriber_that_does_not_read_is_disconnected(key):
    rpc, channel = Grpc(GRPC), key.decode()
    responses = Thrift(THRIFT_AT).stream("Subscribe", channels=[channel])
    next(responses)
    for _ in range(12):
        rpc.call("Publish", channel=channel, payload=b"x" * (3 << 20))
    until(lambda: rpc.call("Publish", channel=channel)["receivers"] == 0)
    with fails("RESOURCE_EXHAUSTED"):
        list(responses)


def test_health_and_reflection():
    channel = grpc.insecure_channel(GRPC)
    health, serving = health_pb2_grpc.HealthStub(channel), health_pb2.HealthCheckResponse.SERVING
    for name in ("", service().full_name):
        request = health_pb2.HealthCheckRequest(service=name)
        until(lambda request=request: health.Check(request).status == serving)
        assert any(response.status == serving for response in health.Watch(request, PATIENCE))
    with pytest.raises(grpc.RpcError, match="NOT_FOUND"):
        health.Check(health_pb2.HealthCheckRequest(service="nothing"))

    database = ProtoReflectionDescriptorDatabase(channel)
    assert {service().full_name, "grpc.health.v1.Health"} <= set(database.get_services())
    pool = descriptor_pool.DescriptorPool(database)
    for name in database.get_services():
        assert pool.FindServiceByName(name).methods
    reflected = pool.FindServiceByName(service().full_name)
    assert set(reflected.methods_by_name) == set(service().methods_by_name)
    # Version 1 has the same messages. This one asks for the list of services.
    v1 = channel.stream_stream("/grpc.reflection.v1.ServerReflection/ServerReflectionInfo")
    assert service().full_name.encode() in next(v1(iter([b"\x3a\x00"])))


def test_tls(key):
    ca, port = os.environ["UNDERPIN_CA"], int(os.environ["UNDERPIN_TLS_PORT"])
    credentials = grpc.ssl_channel_credentials(Path(ca).read_bytes())
    Grpc(f"127.0.0.1:{port}", credentials=credentials).call("Put", key=key, value=b"1")
    thrift = Thrift(f"127.0.0.1:{port + 1}", ssl_context=ssl.create_default_context(cafile=ca))
    assert thrift.call("Get", key=key)["entry"]["value"] == b"1"


@pytest.mark.parametrize(
    ("method", "message", "code"),
    [
        ("Nothing", b"", "UNIMPLEMENTED"),
        ("Get", b"\x12\xff", "INVALID_ARGUMENT"),
        ("Get", b"\x7b" * 100_000, "INVALID_ARGUMENT"),
        ("Transact", b"\x12\x00" * 500_000, "INVALID_ARGUMENT"),
        ("Put", b"\x00" * (10 << 20), "OUT_OF_RANGE"),
    ],
    ids=["unknown method", "truncated", "deeply nested", "too many items", "too large"],
)
def test_bad_grpc_messages_are_refused(method, message, code):
    stub = grpc.insecure_channel(GRPC).unary_unary(f"/{service().full_name}/{method}")
    with pytest.raises(grpc.RpcError) as raised:
        stub(message, timeout=PATIENCE)
    assert grpc_failure(raised.value).code == code


@pytest.mark.parametrize(
    ("message", "kind", "text"),
    [
        (b"\x07Nothing\x00", 3, b"no method named Nothing"),
        (b"\x03Get" + b"\x1c" * 100_000, 3, b"nested more than 32 deep"),
        (b"\x03Put\x1c\x38\xff\xff\xff\xff\x07", 3, b"a size is 2147483647"),
        (b"\x03Put\x1c\x55\x02\x00\x00", 2, b"expected_version has the type I32"),
    ],
    ids=["unknown method", "deeply nested", "too large", "wrong type"],
)
def test_bad_thrift_messages_are_refused(message, kind, text):
    host, port = THRIFT_AT.split(":")
    with socket.create_connection((host, int(port)), PATIENCE) as connection:
        # A call in the compact protocol with the sequence number 9.
        connection.sendall(b"\x82\x21\x09" + message)
        reply = connection.recv(1000)
    assert reply[:3] == bytes([0x82, kind << 5 | 1, 9])
    assert text in reply


def test_pipelined_thrift_replies_do_not_wait_for_a_later_call(key):
    def call(name, sequence, fields):
        head = struct.pack(">Ii", 0x8001_0001, len(name)) + name + struct.pack(">i", sequence)
        return head + b"\x0c\0\1\x0b\0\2" + struct.pack(">i", len(key)) + key + fields + b"\0\0"

    def read_until(ending):
        received = b""
        while ending not in received:
            received += (piece := connection.recv(1 << 16))
            assert piece, "the connection was closed"
        return received

    sizes = b"".join(call(b"QueueSize", sequence, b"") for sequence in range(1_000))
    pop = call(b"QueuePop", 1_000, b"\x0a\0\3" + struct.pack(">q", 3_600_000))
    host, port = THRIFT_AT.split(":")
    with socket.create_connection((host, int(port)), PATIENCE) as connection:
        # The pop waits, and half a call follows it.
        connection.sendall(sizes + pop + pop[:9])
        replies = read_until(b"QueueSize" + struct.pack(">i", 999)).split(b"QueueSize")[1:]
        assert [struct.unpack(">i", reply[:4])[0] for reply in replies] == list(range(1_000))
        Grpc(GRPC).call("QueuePush", key=key, items=[b"the item"])
        read_until(b"the item")


def test_the_node_serves_its_idl_files_and_counts_calls():
    def get(path):
        return urllib.request.urlopen(f"http://{os.environ['UNDERPIN_HTTP']}{path}").read()

    def calls():
        methods = json.loads(get("/v1/rpc"))["methods"]
        return next(it["thrift_calls"] for it in methods if it["name"] == "MapSize")

    assert get("/v1/rpc/underpin.thrift") == (API / "underpin.thrift").read_bytes()
    assert get("/v1/rpc/underpin.proto") == (API / "underpin/v1/underpin.proto").read_bytes()
    assert calls() == 0
    Thrift(THRIFT_AT).call("MapSize")
    assert calls() == 1
    series = b'underpin_rpc_calls_total{protocol="thrift",method="MapSize",node="1"} 1\n'
    assert series in get("/metrics")
