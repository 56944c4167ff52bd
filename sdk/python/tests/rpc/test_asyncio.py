"""The blocking client is generated from this one, so these tests cover what differs."""

import asyncio
import runpy
import socket
import time
from pathlib import Path

import pytest
from google.protobuf import descriptor_pb2
from grpc_tools import protoc

import underpin.aio
from underpin.v1 import underpin_pb2

PROJECT = Path(__file__).resolve().parents[2]


def run(endpoints, work):
    async def main():
        async with underpin.aio.Client(endpoints, timeout=120) as client:
            await work(client)

    asyncio.run(main())


def test_concurrent_transactions_and_locks_lose_no_update(endpoints, name):
    async def increment(transaction):
        transaction.put(name, str(int(await transaction.get(name) or 0) + 1))

    async def guarded(client):
        async with client.lock(name, lease=600) as lock:
            await client.put(name, str(int(await client.get(name)) + 1), guard=lock)

    async def work(client):
        await asyncio.gather(*(client.transact(increment) for _ in range(6)))
        await asyncio.gather(*(guarded(client) for _ in range(6)))
        assert [entry.value async for entry in client.range(name)] == [b"12"]

    run(endpoints, work)


def test_a_cancelled_read_loses_no_message(endpoints, name):
    async def work(client):
        async with client.subscribe(patterns=[name + "*"]) as messages:
            with pytest.raises(asyncio.TimeoutError):
                await asyncio.wait_for(anext(messages), 0.05)
            await client.publish(name, "hello")
            assert await messages.next(120) == underpin.Message(name, b"hello", name + "*")
            asyncio.get_running_loop().call_later(0.05, messages.close)
            assert [message async for message in messages] == []

    run(endpoints, work)


def test_a_blocked_event_loop_loses_its_lock(endpoints, name):
    async def work(client):
        lock = client.lock(name, lease=0.2)
        with pytest.raises(underpin.LeaseLost):
            async with lock:
                # The blocking client gets the lock only after the lease has ended.
                with underpin.Client(endpoints, timeout=120) as other:
                    assert other.lock(name, lease=600).acquire()
                time.sleep(0.2)
                assert not lock.held

    run(endpoints, work)


def test_a_dead_endpoint_is_skipped(endpoints, name):
    async def work(client):
        async with client.watch(name) as changes:
            assert await client.counter(name).add() == 1
            assert (await changes.next(120)).value == b"1"

    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        run(f"127.0.0.1:{closed.getsockname()[1]},{endpoints}", work)


def test_the_blocking_client_is_up_to_date():
    generator = runpy.run_path(str(PROJECT / "scripts/generate.py"))
    for path, text in generator["blocking_modules"]().items():
        assert path.read_text() == text, "run scripts/generate.py blocking"


def test_the_messages_are_up_to_date(tmp_path):
    words = [
        "protoc",
        f"-I{PROJECT.parents[1] / 'api'}",
        f"--descriptor_set_out={tmp_path / 'set'}",
    ]
    assert protoc.main([*words, "underpin/v1/underpin.proto"]) == 0
    [file] = descriptor_pb2.FileDescriptorSet.FromString((tmp_path / "set").read_bytes()).file
    for message in file.message_type:
        for field in message.field:
            field.ClearField("json_name")
    generated = descriptor_pb2.FileDescriptorProto.FromString(underpin_pb2.DESCRIPTOR.serialized_pb)
    assert file == generated, "run scripts/generate.py messages"
