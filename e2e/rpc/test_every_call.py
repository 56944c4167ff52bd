"""Uses every call of the API before and after the leader's death, and writes during it."""

import contextlib
import functools
import itertools
import os
import signal
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from clients import DIALECTS, PATIENCE, Failed, Failover, Grpc, Thrift, endpoints, service
from grpc_health.v1 import health_pb2, health_pb2_grpc

LEASE_MS = 600_000
LIBRARY = """#!lua name=shop
redis.register_function('sell', function(keys, args)
  return {redis.call('INCRBY', keys[1], args[1]), 'VERSION', {false}}
end)"""


def test_grpcio():
    through_a_kill([Grpc], endpoints("GRPC"))


def test_thriftpy2():
    clients = [functools.partial(Thrift, dialect=dialect) for dialect in DIALECTS]
    through_a_kill(clients, endpoints("THRIFT"))


def test_a_node_without_a_majority():
    """The other nodes are dead. A balancer must turn away, and a retry must be safe."""
    node = Grpc(endpoints("GRPC")[0])
    health = health_pb2_grpc.HealthStub(node.channel).Watch(
        health_pb2.HealthCheckRequest(), PATIENCE
    )
    assert any(response.status == response.NOT_SERVING for response in health)
    with pytest.raises(Failed, match=r"UNAVAILABLE \(not-done\)"):
        node.call("Get", key=b"key")
    with pytest.raises(Failed, match=r"UNAVAILABLE \(not-done\)|UNKNOWN \(unknown\)"):
        node.call("Put", key=b"key")


def through_a_kill(clients, nodes):
    every_call(Failover(clients[0], nodes), "before")
    writes_take_effect_once_and_are_watched_once(clients, nodes)
    for number, connect in enumerate(clients):
        every_call(Failover(connect, nodes), f"after{number}")


def writes_take_effect_once_and_are_watched_once(clients, nodes, writers=4):
    watcher = Failover(clients[0], nodes)
    first, responses = watcher.stream("Watch", key=b"count")
    busy, killed = threading.Semaphore(0), threading.Event()

    def write(number):
        rpc, values, after_kill = Failover(clients[number % len(clients)], nodes), [], 0
        while after_kill < 10:
            values.append(rpc.write("Increment", key=b"count", delta=1)["value"])
            after_kill += killed.is_set()
            if len(values) == 10:
                busy.release()
        return values

    with ThreadPoolExecutor(writers) as pool:
        results = pool.map(write, range(writers))
        try:
            assert all(busy.acquire(timeout=PATIENCE) for _ in range(writers))
            os.kill(int(os.environ["UNDERPIN_LEADER_PID"]), signal.SIGKILL)
        finally:
            killed.set()
        values = sorted(value for result in results for value in result)
    assert values == list(range(1, len(values) + 1))

    seen, cursor = [], first["cursor"]
    while len(seen) < len(values):
        try:
            response = next(responses)
        except Failed:
            response, responses = watcher.stream("Watch", key=b"count", cursor=cursor)
        assert not response["missed"]
        seen += [int(event["value"]) for event in response["events"]]
        cursor = response["cursor"]
    assert seen == values


def every_call(rpc, name):
    for part in (keys, transactions, collections, locks, elections, messages, functions):
        part(rpc, f"{name}/{part.__name__}/")
    ids = rpc.call("NextIds", count=3)["ids"] + rpc.call("NextIds")["ids"]
    assert len(set(ids)) == 4
    assert rpc.used == set(service().methods_by_name)


def keys(rpc, name):
    a, b, c = (name.encode() + last for last in (b"a", b"b\x00\xff", b"c"))
    _, changes = rpc.stream("Watch", key=name.encode(), prefix=True)
    assert rpc.call("Get", key=a) == {"entry": None}
    assert rpc.write("Put", key=a, value=b"\xff\x00") == {"written": True, "version": None}
    entry = rpc.call("Get", key=a)["entry"]
    assert (entry["key"], entry["value"]) == (a, b"\xff\x00")
    refused = rpc.write("Put", key=a, value=b"2", expected_version=0)
    assert refused == {"written": False, "version": entry["version"]}
    written = rpc.write("Put", key=a, value=b"", expected_version=entry["version"], ttl_ms=LEASE_MS)
    assert written == {"written": True, "version": rpc.call("Get", key=a)["entry"]["version"]}
    assert rpc.write("Increment", key=b, delta=-(2**62)) == {"value": -(2**62)}
    rpc.write("Put", key=c, value=b"3")

    page = rpc.call("Range", prefix=name.encode(), limit=2)
    assert ([entry["key"] for entry in page["entries"]], page["next_key"]) == ([a, b], c)
    page = rpc.call("Range", prefix=name.encode(), start_key=c)
    assert ([entry["value"] for entry in page["entries"]], page["next_key"]) == ([b"3"], None)
    assert rpc.write("Delete", keys=[a, b"missing"]) == {"deleted": 1}

    events = []
    while len(events) < 5:
        events += [(it["key"], it["value"], it["deleted"]) for it in next(changes)["events"]]
    assert events[:2] == [(a, b"\xff\x00", False), (a, b"", False)]
    assert events[4] == (a, None, True)


def transactions(rpc, name):
    a, b = name.encode() + b"a", name.encode() + b"b"
    create = {"conditions": [{"key": a, "version": 0}], "writes": [{"key": a, "value": b"1"}]}
    assert rpc.write("Transact", **create)["committed"]
    again = rpc.write("Transact", reads=[a, b], **create)
    assert (again["committed"], again["failed_condition"]) == (False, 0)
    found, missing = again["entries"]
    assert (found["value"], missing) == (b"1", {"key": b, "value": b"", "version": 0})
    conditions = [{"key": a, "version": found["version"]}, {"key": a, "value": b"1"}]
    move = [{"key": a}, {"key": b, "value": b"1", "ttl_ms": LEASE_MS}]
    assert rpc.write("Transact", conditions=conditions, writes=move)["failed_condition"] is None
    assert [it["value"] for it in rpc.call("Transact", reads=[a, b])["entries"]] == [b"", b"1"]


def collections(rpc, name):
    key, fields = name.encode() + b"map", [{"name": b"%d" % n, "value": b"v"} for n in range(600)]
    assert rpc.write("MapPut", key=key, fields=fields) == {"added": 600}
    assert rpc.write("MapDelete", key=key, names=[b"0", b"x"]) == {"deleted": 1}
    assert [rpc.call("MapGet", key=key, name=it)["value"] for it in (b"0", b"1")] == [None, b"v"]
    assert rpc.call("MapSize", key=key) == {"size": 599}
    pages = [rpc.call("MapScan", key=key)]
    while cursor := pages[-1]["cursor"]:
        pages.append(rpc.call("MapScan", key=key, cursor=cursor))
    assert sorted(int(it["name"]) for page in pages for it in page["fields"]) == [*range(1, 600)]

    key = name.encode() + b"queue"
    assert rpc.write("QueuePush", key=key, items=[b"1", b"2"]) == {"size": 2}
    assert rpc.write("QueuePop", key=key, wait_ms=1000) == {"item": b"1"}
    assert rpc.call("QueueSize", key=key) == {"size": 1}
    assert rpc.write("QueuePop", key=key) == {"item": b"2"}
    assert rpc.call("QueuePop", key=key, wait_ms=10) == {"item": None}


def locks(rpc, name):
    grant = rpc.call("AcquireLock", name=name, owner="a", lease_ms=LEASE_MS)
    assert grant["acquired"]
    assert rpc.call("AcquireLock", name=name, owner="a", lease_ms=LEASE_MS) == grant
    assert not rpc.call("AcquireLock", name=name, owner="b", lease_ms=1, wait_ms=10)["acquired"]
    assert rpc.call("RenewLock", name=name, owner="a")["renewed"]
    lock = rpc.call("DescribeLock", name=name)
    assert [(it["owner"], it["fence"]) for it in lock["holders"]] == [("a", grant["fence"])]
    assert lock["waiting"] == []
    fenced = {
        "conditions": [{"key": name.encode(), "fence": grant["fence"]}],
        "writes": [{"key": name.encode(), "value": b"1"}],
    }
    assert rpc.write("Transact", **fenced)["committed"]
    assert rpc.write("ReleaseLock", name=name, owner="a")["released"]
    assert not rpc.write("Transact", **fenced)["committed"]
    assert not rpc.call("RenewLock", name=name, owner="a")["renewed"]
    assert rpc.call("AcquireLock", name=name, owner="b", lease_ms=1)["fence"] > grant["fence"]


def elections(rpc, name):
    def observe():
        last = None
        while True:
            first, others = rpc.stream("ObserveLeader", election=name)
            # The stream ends with UNAVAILABLE if the cluster happens to be electing its own leader.
            with contextlib.suppress(Failed):
                for response in itertools.chain([first] if first != last else [], others):
                    yield (last := response)

    leaders = observe()
    assert next(leaders) == {"leader": None}
    won = rpc.call("Campaign", election=name, candidate="a", lease_ms=LEASE_MS)
    assert won["elected"]
    assert not rpc.call("Campaign", election=name, candidate="b", lease_ms=LEASE_MS)["elected"]
    leader = {"leader": {"candidate": "a", "term": won["term"]}}
    assert rpc.call("GetLeader", election=name) == next(leaders) == leader
    assert rpc.call("RenewLeadership", election=name, candidate="a")["renewed"]
    assert rpc.write("Resign", election=name, candidate="a")["released"]
    assert next(leaders) == {"leader": None}


def messages(rpc, name):
    first, responses = rpc.stream("Subscribe", channels=[name], patterns=[name + "?"])
    assert first == {"messages": []}
    assert rpc.call("Publish", channel=name, payload=b"\xff") == {"receivers": 1}
    assert next(responses)["messages"] == [{"channel": name, "payload": b"\xff", "pattern": ""}]
    assert rpc.write("Publish", channel=name + "x", payload=b"2") == {"receivers": None}
    assert [it["pattern"] for it in next(responses)["messages"]] == [name + "?"]


def functions(rpc, name):
    sell = {"name": "sell", "keys": [name.encode()], "arguments": [b"2"]}
    assert rpc.write("DeployLibrary", source=LIBRARY) == {"name": "shop"}
    with pytest.raises(Failed, match="ALREADY_EXISTS"):
        rpc.write("DeployLibrary", source=LIBRARY)
    second = LIBRARY.replace("VERSION", "two")
    rpc.write("DeployLibrary", source=second, replace=True)
    [library] = rpc.call("ListLibraries", with_source=True)["libraries"]
    assert (library["source"], library["functions"][0]["name"]) == (second, "sell")
    number, text, nested = rpc.write("CallFunction", **sell)["result"]["array"]["values"]
    assert (number["integer"], text["data"]) == (2, b"two")
    assert set(nested["array"]["values"][0].values()) == {None}
    assert rpc.write("DeleteLibrary", name="shop") == {"deleted": True}
    with pytest.raises(Failed, match="NOT_FOUND"):
        rpc.write("CallFunction", **sell)
