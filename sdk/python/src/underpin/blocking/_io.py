"""Channels, timers and background work on threads. `aio/_io.py` has the same for asyncio."""

from __future__ import annotations

import queue
import threading
from collections.abc import Callable
from time import sleep
from typing import Any

import grpc

from underpin._protocol import CHANNEL_OPTIONS, SERVICE, CallFailed, Metadata, find

__all__ = ["Channel", "Repeater", "Stream", "sleep"]


class Channel:
    """A connection to one node."""

    def __init__(self, endpoint: str, tls: grpc.ChannelCredentials | None) -> None:
        if tls is None:
            self._channel = grpc.insecure_channel(endpoint, CHANNEL_OPTIONS)
        else:
            self._channel = grpc.secure_channel(endpoint, tls, CHANNEL_OPTIONS)

    def call(
        self, method: str, request: bytes, metadata: Metadata, timeout: float
    ) -> tuple[bytes, str | None]:
        """Returns the response and its token."""
        stub: grpc.UnaryUnaryMultiCallable[bytes, bytes]
        stub = self._channel.unary_unary(SERVICE + method)
        try:
            response, call = stub.with_call(request, metadata=metadata, timeout=timeout)
        except grpc.RpcError as error:
            raise _failure(error) from None
        return response, find(call.initial_metadata(), "underpin-token")

    def stream(self, method: str, request: bytes, metadata: Metadata) -> Stream:
        stub: grpc.UnaryStreamMultiCallable[bytes, bytes]
        stub = self._channel.unary_stream(SERVICE + method)
        return Stream(stub(request, metadata=metadata))

    def close(self) -> None:
        self._channel.close()


class Stream:
    """The responses of a streaming call."""

    def __init__(self, call: Any) -> None:
        self._call = call
        self._responses: queue.SimpleQueue[bytes | CallFailed] = queue.SimpleQueue()
        # The reading thread stays one response ahead, so that flow control reaches the server.
        self._room = threading.Semaphore(1)
        # gRPC's read has no timeout, so it runs in a thread of its own.
        threading.Thread(target=self._receive, name="underpin-stream", daemon=True).start()

    def read(self, timeout: float | None) -> bytes | None:
        """Returns the next response, or None after the timeout."""
        try:
            response = self._responses.get(timeout=timeout)
        except queue.Empty:
            return None
        if isinstance(response, CallFailed):
            raise response
        self._room.release()
        return response

    def cancel(self) -> None:
        self._call.cancel()
        self._room.release()

    def _receive(self) -> None:
        failure = CallFailed(grpc.StatusCode.UNAVAILABLE, "the node ended the stream", None)
        try:
            for response in self._call:
                self._room.acquire()
                self._responses.put(response)
        except grpc.RpcError as error:
            failure = _failure(error)
        finally:
            self._responses.put(failure)


class Repeater:
    """Runs `step` in the background. Each step returns the pause before the next one, or None."""

    def __init__(self, pause: float, step: Callable[[], float | None]) -> None:
        self._stopped = threading.Event()
        name = "underpin-renewal"
        threading.Thread(target=self._run, args=(pause, step), name=name, daemon=True).start()

    def stop(self) -> None:
        self._stopped.set()

    def _run(self, pause: float | None, step: Callable[[], float | None]) -> None:
        while pause is not None and not self._stopped.wait(pause):
            pause = step()


def _failure(error: grpc.RpcError) -> CallFailed:
    return CallFailed(error.code(), error.details(), error.trailing_metadata())
