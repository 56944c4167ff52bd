"""Serializable transactions with optimistic concurrency control."""

from __future__ import annotations

import time
from collections.abc import Awaitable, Callable
from typing import TypeVar

from underpin._protocol import Backoff
from underpin.aio._io import sleep
from underpin.aio._transport import Transport
from underpin.errors import Conflict, LeaseLost, UnderpinError
from underpin.v1 import underpin_pb2 as pb
from underpin.values import Data, Guard, to_bytes, to_ttl_ms

Result = TypeVar("Result")


class Transaction:
    """Reads keys at once and collects writes until the commit. See `Client.transact`."""

    def __init__(self, transport: Transport, bucket: str, guard: Guard | None) -> None:
        self._transport = transport
        self._bucket = bucket
        self._guard = guard
        self._reads: dict[bytes, pb.Entry] = {}
        self._writes: dict[bytes, pb.Write] = {}

    async def get(self, key: Data) -> bytes | None:
        """Returns a key's value, as this transaction's own writes have left it."""
        key = to_bytes(key)
        if write := self._writes.get(key):
            return write.value if write.HasField("value") else None
        if key not in self._reads:
            request = pb.GetRequest(bucket=self._bucket, key=key)
            self._reads[key] = (await self._transport.call("Get", request, pb.GetResponse)).entry
        entry = self._reads[key]
        return entry.value if entry.version else None

    def put(self, key: Data, value: Data, *, ttl: float | None = None) -> None:
        """Writes a key at the commit."""
        key = to_bytes(key)
        self._writes[key] = pb.Write(key=key, value=to_bytes(value), ttl_ms=to_ttl_ms(ttl))

    def delete(self, key: Data) -> None:
        """Deletes a key at the commit."""
        key = to_bytes(key)
        self._writes[key] = pb.Write(key=key)

    async def _commit(self) -> bool:
        """Applies the writes if no key that was read has changed."""
        request = pb.TransactRequest(bucket=self._bucket, writes=self._writes.values())
        if self._guard is not None:
            request.conditions.add(key=self._guard.name.encode(), fence=self._guard.fence)
        for key, entry in self._reads.items():
            request.conditions.add(key=key, version=entry.version)
        if self._writes:
            response = await self._transport.write("Transact", request, pb.TransactResponse)
        elif request.conditions:
            response = await self._transport.call("Transact", request, pb.TransactResponse)
        else:
            return True
        if not response.committed and self._guard is not None and response.failed_condition == 0:
            raise LeaseLost(f"the lease on {self._guard.name!r} has ended; nothing was written")
        return response.committed


async def run_transaction(
    transport: Transport,
    bucket: str,
    guard: Guard | None,
    work: Callable[[Transaction], Awaitable[Result]],
) -> Result:
    deadline = time.monotonic() + transport.timeout
    backoff = Backoff()
    while True:
        transaction = Transaction(transport, bucket, guard)
        try:
            result = await work(transaction)
        except UnderpinError:
            raise
        except Exception:
            # The exception counts only if the values that led to it were all true at one time.
            transaction._writes.clear()
            if await transaction._commit():
                raise
        else:
            if await transaction._commit():
                return result
        if time.monotonic() >= deadline:
            raise Conflict(f"the keys that it read kept changing for {transport.timeout} seconds")
        await sleep(backoff.next())
