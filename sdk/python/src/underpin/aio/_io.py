"""Channels, timers and background work on asyncio. `blocking/_io.py` has the same for threads."""

from __future__ import annotations

import asyncio
from asyncio import sleep
from collections.abc import Awaitable, Callable

import grpc

from underpin._protocol import CHANNEL_OPTIONS, SERVICE, CallFailed, Metadata, find

__all__ = ["Channel", "Repeater", "Stream", "sleep"]


class Channel:
    """A connection to one node."""

    def __init__(self, endpoint: str, tls: grpc.ChannelCredentials | None) -> None:
        if tls is None:
            self._channel = grpc.aio.insecure_channel(endpoint, CHANNEL_OPTIONS)
        else:
            self._channel = grpc.aio.secure_channel(endpoint, tls, CHANNEL_OPTIONS)

    async def call(
        self, method: str, request: bytes, metadata: Metadata, timeout: float
    ) -> tuple[bytes, str | None]:
        """Returns the response and its token."""
        stub: grpc.aio.UnaryUnaryMultiCallable[bytes, bytes]
        stub = self._channel.unary_unary(SERVICE + method)
        call = stub(request, metadata=metadata, timeout=timeout)
        try:
            return await call, find(await call.initial_metadata(), "underpin-token")
        except grpc.aio.AioRpcError as error:
            raise _failure(error) from None

    def stream(self, method: str, request: bytes, metadata: Metadata) -> Stream:
        stub: grpc.aio.UnaryStreamMultiCallable[bytes, bytes]
        stub = self._channel.unary_stream(SERVICE + method)
        return Stream(stub(request, metadata=metadata))

    async def close(self) -> None:
        await self._channel.close(None)


class Stream:
    """The responses of a streaming call."""

    def __init__(self, call: grpc.aio.UnaryStreamCall[bytes, bytes]) -> None:
        self._call = call
        self._reading: asyncio.Task[bytes | CallFailed] | None = None

    async def read(self, timeout: float | None) -> bytes | None:
        """Returns the next response, or None after the timeout."""
        # Cancelling gRPC's read would end the call, so the read runs in a task of its own.
        reading = self._reading = self._reading or asyncio.create_task(self._read())
        await asyncio.wait([reading], timeout=timeout)
        if not reading.done():
            return None
        self._reading = None
        response = reading.result()
        if isinstance(response, CallFailed):
            raise response
        return response

    def cancel(self) -> None:
        self._call.cancel()

    async def _read(self) -> bytes | CallFailed:
        try:
            response = await self._call.read()
        except grpc.aio.AioRpcError as error:
            return _failure(error)
        except asyncio.CancelledError:
            return CallFailed(grpc.StatusCode.CANCELLED, "the stream was closed", None)
        if isinstance(response, bytes):
            return response
        return CallFailed(grpc.StatusCode.UNAVAILABLE, "the node ended the stream", None)


class Repeater:
    """Runs `step` in the background. Each step returns the pause before the next one, or None."""

    def __init__(self, pause: float, step: Callable[[], Awaitable[float | None]]) -> None:
        self._task = asyncio.create_task(self._run(pause, step))

    def stop(self) -> None:
        self._task.cancel()

    @staticmethod
    async def _run(pause: float | None, step: Callable[[], Awaitable[float | None]]) -> None:
        while pause is not None:
            await sleep(pause)
            pause = await step()


def _failure(error: grpc.aio.AioRpcError) -> CallFailed:
    return CallFailed(error.code(), error.details(), error.trailing_metadata())
