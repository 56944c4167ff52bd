"""What the blocking and the asyncio client share: metadata, request ids and the retry policy."""

from __future__ import annotations

import base64
import contextlib
import os
import random
import threading
import time
import uuid
from collections.abc import Iterable, Iterator
from typing import Any

import grpc

from underpin import errors
from underpin.v1 import underpin_pb2 as pb

SERVICE = "/underpin.v1.Underpin/"

# The longest time, in seconds, that the server waits for a lock or a queue in one call.
WAIT_MAX = 3600.0

CHANNEL_OPTIONS = (
    # Pings detect a dead node during a stream or a long wait.
    ("grpc.keepalive_time_ms", 5000),
    ("grpc.keepalive_timeout_ms", 5000),
    ("grpc.http2.ping_timeout_ms", 5000),
    ("grpc.http2.max_pings_without_data", 0),
    # By default gRPC waits up to two minutes before it tries a restarted node again.
    ("grpc.initial_reconnect_backoff_ms", 100),
    ("grpc.max_reconnect_backoff_ms", 1000),
    ("grpc.max_receive_message_length", -1),
)

Metadata = tuple[tuple[str, str], ...]

_RETRYABLE = (
    grpc.StatusCode.UNAVAILABLE,
    grpc.StatusCode.DEADLINE_EXCEEDED,
    grpc.StatusCode.CANCELLED,
)

_ERRORS: dict[grpc.StatusCode, type[errors.UnderpinError]] = {
    grpc.StatusCode.NOT_FOUND: errors.NotFound,
    grpc.StatusCode.PERMISSION_DENIED: errors.PermissionDenied,
    grpc.StatusCode.UNAUTHENTICATED: errors.PermissionDenied,
    grpc.StatusCode.ABORTED: errors.FunctionError,
    grpc.StatusCode.UNKNOWN: errors.OutcomeUnknown,
    grpc.StatusCode.INTERNAL: errors.OutcomeUnknown,
}


def find(metadata: Iterable[Any] | None, name: str) -> str | None:
    """Returns the value of an entry of gRPC's metadata."""
    return next((str(value) for key, value in metadata or () if key == name), None)


class CallFailed(Exception):
    """One attempt of a call failed."""

    def __init__(self, code: grpc.StatusCode, details: str | None, trailers: Any) -> None:
        super().__init__(details or code.name)
        self.code = code
        self.retryable = code in _RETRYABLE
        self.outcome = find(trailers, "underpin-outcome")
        # gRPC has no status of its own for a request that was never sent.
        if self.outcome is None and "failed to connect to all addresses" in str(self):
            self.outcome = "not-done"


class Retries:
    """Decides whether a failed call is tried again. All writes carry a request id."""

    def __init__(self, timeout: float, *, writes: bool) -> None:
        self._deadline = time.monotonic() + timeout
        self._writes = writes
        self._maybe_done = False
        self._backoff = Backoff()
        self._failures: dict[str, str] = {}

    def remaining(self) -> float:
        return self._deadline - time.monotonic()

    def after(self, endpoint: str, failure: CallFailed) -> float:
        """Returns how long to pause before the next attempt, or raises the call's error."""
        if failure.outcome == "done":
            raise errors.ResultLost(str(failure)) from None
        if not failure.retryable:
            error = _ERRORS.get(failure.code, errors.Refused)
            if self._maybe_done and error is errors.PermissionDenied:
                error = errors.OutcomeUnknown
            raise error(str(failure)) from None
        self._maybe_done |= self._writes and failure.outcome != "not-done"
        self._failures[endpoint] = str(failure)
        pause = self._backoff.next()
        if pause < self.remaining():
            return pause
        tried = "; ".join(f"{endpoint}: {why}" for endpoint, why in self._failures.items())
        if self._maybe_done:
            raise errors.OutcomeUnknown(f"the write may have taken effect. {tried}") from None
        raise errors.Unavailable(f"no node carried out the call in time. {tried}") from None


class Backoff:
    """Pauses that grow to a quarter of a second, with jitter."""

    def __init__(self) -> None:
        self._longest = 0.002

    def next(self) -> float:
        self._longest = min(self._longest * 2, 0.25)
        return random.uniform(self._longest / 2, self._longest)


class RequestIds:
    """Hands out request ids. Each id is used by one call at a time, with a growing sequence."""

    def __init__(self) -> None:
        self._idle: list[tuple[str, int]] = []
        self._pid = os.getpid()

    @contextlib.contextmanager
    def take(self) -> Iterator[pb.RequestId]:
        if self._pid != os.getpid():
            # A forked process must not reuse its parent's ids.
            self._idle, self._pid = [], os.getpid()
        try:
            name, sequence = self._idle.pop()
        except IndexError:
            name, sequence = uuid.uuid4().hex, 0
        try:
            yield pb.RequestId(id=name, sequence=sequence)
        finally:
            self._idle.append((name, sequence + 1))


class Headers:
    """The metadata of each call: the login, the consistency level and the newest token."""

    def __init__(self, user: str | None, password: str | None, consistency: str | None) -> None:
        fixed = []
        if user is not None or password is not None:
            login = f"{user or 'default'}:{password or ''}".encode()
            fixed.append(("authorization", "Basic " + base64.b64encode(login).decode()))
        if consistency is not None:
            fixed.append(("underpin-consistency", consistency))
        self._fixed = tuple(fixed)
        self._lock = threading.Lock()
        self.token: str | None = None

    def metadata(self) -> Metadata:
        token = self.token
        return self._fixed if token is None else (*self._fixed, ("underpin-token", token))

    def follow(self, token: str) -> None:
        """Keeps the newer token, since concurrent calls may finish in any order."""
        position = _position(token)
        with self._lock:
            if self.token is None or position > _position(self.token):
                self.token = token


def _position(token: str) -> int:
    """A token is "u", a log position in hexadecimal, "-" and a checksum."""
    try:
        return int(token.removeprefix("u").partition("-")[0], 16)
    except ValueError:
        raise ValueError(f"{token!r} is not a token; use the value of Client.token") from None
