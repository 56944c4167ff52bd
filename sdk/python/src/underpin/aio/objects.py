"""Remote objects. Each one lives in a key, and Redis clients see it as a hash, number or list."""

from __future__ import annotations

import math
import time
from collections.abc import AsyncIterator, Mapping
from typing import TypeVar

from underpin._protocol import WAIT_MAX
from underpin.aio._transport import Transport
from underpin.v1 import underpin_pb2 as pb
from underpin.values import Data, to_bytes

# Lets a dict[str, str] pass for a mapping of Data, whose key type is invariant.
Name = TypeVar("Name", bound=Data)


class RemoteObject:
    """An object in the cluster. All clients that name the same key share it."""

    def __init__(self, transport: Transport, bucket: str, key: Data) -> None:
        self._transport = transport
        self._bucket = bucket
        self._key = to_bytes(key)

    async def clear(self) -> None:
        """Deletes the object's contents."""
        request = pb.DeleteRequest(bucket=self._bucket, keys=[self._key])
        await self._transport.write("Delete", request, pb.DeleteResponse)

    async def _size(self, method: str) -> int:
        request = pb.SizeRequest(bucket=self._bucket, key=self._key)
        return (await self._transport.call(method, request, pb.SizeResponse)).size


class Counter(RemoteObject):
    """A signed 64-bit counter that starts at 0."""

    async def add(self, delta: int = 1) -> int:
        """Adds exactly once and returns the new value."""
        request = pb.IncrementRequest(bucket=self._bucket, key=self._key, delta=delta)
        return (await self._transport.write("Increment", request, pb.IncrementResponse)).value

    async def get(self) -> int:
        request = pb.GetRequest(bucket=self._bucket, key=self._key)
        return int((await self._transport.call("Get", request, pb.GetResponse)).entry.value or 0)


class Map(RemoteObject):
    """A map from names to values."""

    async def get(self, name: Data) -> bytes | None:
        request = pb.MapGetRequest(bucket=self._bucket, key=self._key, name=to_bytes(name))
        response = await self._transport.call("MapGet", request, pb.MapGetResponse)
        return response.value if response.HasField("value") else None

    async def put(self, name: Data, value: Data) -> None:
        await self.update({name: value})

    async def update(self, fields: Mapping[Name, Data]) -> None:
        """Writes several fields atomically."""
        request = pb.MapPutRequest(bucket=self._bucket, key=self._key)
        for name, value in fields.items():
            request.fields.add(name=to_bytes(name), value=to_bytes(value))
        await self._transport.write("MapPut", request, pb.MapPutResponse)

    async def delete(self, *names: Data) -> int:
        """Deletes fields atomically and returns how many of them existed."""
        request = pb.MapDeleteRequest(
            bucket=self._bucket, key=self._key, names=map(to_bytes, names)
        )
        return (await self._transport.write("MapDelete", request, pb.DeleteResponse)).deleted

    async def size(self) -> int:
        return await self._size("MapSize")

    async def items(self) -> AsyncIterator[tuple[bytes, bytes]]:
        """Yields the fields in no particular order. It reads a large map in several calls."""
        request = pb.MapScanRequest(bucket=self._bucket, key=self._key)
        while True:
            page = await self._transport.call("MapScan", request, pb.MapScanResponse)
            for field in page.fields:
                yield field.name, field.value
            if not page.cursor:
                return
            request.cursor = page.cursor


class Queue(RemoteObject):
    """A first-in, first-out queue. Each item goes to one consumer."""

    async def push(self, *items: Data) -> int:
        """Appends items exactly once and returns the new size."""
        request = pb.QueuePushRequest(
            bucket=self._bucket, key=self._key, items=map(to_bytes, items)
        )
        return (await self._transport.write("QueuePush", request, pb.SizeResponse)).size

    async def pop(self, wait: float | None = 0) -> bytes | None:
        """Removes the oldest item. It waits up to `wait` seconds for one, or for ever if None."""
        deadline = time.monotonic() + (math.inf if wait is None else wait)
        while True:
            left = min(max(0.0, deadline - time.monotonic()), WAIT_MAX)
            request = pb.QueuePopRequest(bucket=self._bucket, key=self._key)
            popped = await self._transport.write(
                "QueuePop", request, pb.QueuePopResponse, wait=left
            )
            if popped.HasField("item"):
                return popped.item
            if time.monotonic() >= deadline:
                return None

    async def size(self) -> int:
        return await self._size("QueueSize")
