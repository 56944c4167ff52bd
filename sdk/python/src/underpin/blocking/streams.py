# Generated from aio/streams.py by scripts/generate.py. Do not edit.
"""Watches, subscriptions and observers. They reconnect to another node when theirs fails."""

from __future__ import annotations

import time
from abc import ABC, abstractmethod
from collections import deque
from collections.abc import Iterable
from typing import Any, Generic, TypeVar

from google.protobuf.message import Message as Request

from underpin._protocol import Backoff, CallFailed
from underpin.blocking._io import Stream, sleep
from underpin.blocking._transport import Transport
from underpin.v1 import underpin_pb2 as pb
from underpin.values import Change, Gap, Leader, Message, to_leader

Item = TypeVar("Item")
AnyEvents = TypeVar("AnyEvents", bound="Events[Any]")


class Events(ABC, Generic[Item]):
    """A stream of events for one consumer. Enter it as a context manager, then iterate over it."""

    def __init__(self, transport: Transport, method: str, request: Request) -> None:
        self._transport = transport
        self._method = method
        self._request = request
        self._stream: Stream | None = None
        self._items: deque[Item] = deque()
        self._closed = False

    def __enter__(self: AnyEvents) -> AnyEvents:
        self._connect()
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    def __iter__(self) -> Events[Item]:
        return self

    def __next__(self) -> Item:
        try:
            return self.next()
        except EOFError:
            raise StopIteration from None

    def next(self, timeout: float | None = None) -> Item:
        """Returns the next event. Raises TimeoutError, or EOFError once the stream is closed."""
        deadline = None if timeout is None else time.monotonic() + timeout
        backoff = Backoff()
        while not self._items:
            if self._closed or self._transport.closed:
                raise EOFError("the stream is closed")
            if self._stream is None:
                self._connect()
                continue
            left = None if deadline is None else max(0.0, deadline - time.monotonic())
            try:
                response = self._stream.read(left)
            except CallFailed:
                # If the cause is permanent, the next connection attempt reports it.
                self._stream = None
                sleep(backoff.next())
                continue
            if response is None:
                raise TimeoutError(f"no event arrived in {timeout} seconds")
            self._items.extend(self._parse(response))
        return self._items.popleft()

    def close(self) -> None:
        """Ends the stream, and with it a loop that waits for the next event."""
        self._closed = True
        if self._stream is not None:
            self._stream.cancel()

    def _connect(self) -> None:
        self._stream, first = self._transport.open(self._method, self._request)
        self._items.extend(self._parse(first))
        if self._closed:
            self.close()

    @abstractmethod
    def _parse(self, response: bytes) -> Iterable[Item]: ...


class Watch(Events[Change | Gap]):
    """The changes of a key or a prefix, each one once, also across a failover."""

    def __init__(self, transport: Transport, request: pb.WatchRequest) -> None:
        super().__init__(transport, "Watch", request)
        self._position = request

    def _parse(self, response: bytes) -> Iterable[Change | Gap]:
        batch = pb.WatchResponse.FromString(response)
        self._position.cursor = batch.cursor
        if batch.missed:
            yield Gap()
        for event in batch.events:
            value = event.value if event.HasField("value") else None
            yield Change(event.key, value, event.deleted)


class Subscription(Events[Message | Gap]):
    """Published messages. A `Gap` follows a failover, during which messages may be lost."""

    def __init__(self, transport: Transport, request: pb.SubscribeRequest) -> None:
        super().__init__(transport, "Subscribe", request)
        self._subscribed = False

    def _parse(self, response: bytes) -> Iterable[Message | Gap]:
        messages = pb.SubscribeResponse.FromString(response).messages
        # Only the confirmation of a subscription has no messages.
        if not messages and self._subscribed:
            yield Gap()
        self._subscribed = True
        for message in messages:
            yield Message(message.channel, message.payload, message.pattern or None)


class Observer(Events[Leader | None]):
    """The current leader of an election, and then each new one. None means that there is none."""

    def __init__(self, transport: Transport, request: pb.LeaderRequest) -> None:
        super().__init__(transport, "ObserveLeader", request)
        self._last: bytes | None = None

    def _parse(self, response: bytes) -> Iterable[Leader | None]:
        if response != self._last:
            self._last = response
            yield to_leader(pb.LeaderResponse.FromString(response))
