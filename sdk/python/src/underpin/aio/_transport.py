"""Sends calls to one node, and moves on to the next node when that one fails."""

from __future__ import annotations

import time
from collections.abc import Sequence
from typing import Any, TypeVar

import grpc
from google.protobuf.message import Message

from underpin._protocol import CallFailed, Headers, RequestIds, Retries
from underpin.aio._io import Channel, Stream, sleep
from underpin.errors import Refused

Response = TypeVar("Response", bound=Message)

# The least time, in seconds, that the last attempt of a call gets.
LAST_ATTEMPT = 1.0


class Transport:
    def __init__(
        self,
        endpoints: Sequence[str],
        tls: grpc.ChannelCredentials | None,
        headers: Headers,
        timeout: float,
    ) -> None:
        self.headers = headers
        self.timeout = timeout
        self.closed = False
        self._endpoints = endpoints
        self._tls = tls
        self._channels: dict[str, Channel] = {}
        self._current = 0
        self._request_ids = RequestIds()

    async def write(
        self, method: str, request: Any, response: type[Response], *, wait: float = 0
    ) -> Response:
        """Makes a call that takes effect once, however many nodes it is sent to."""
        with self._request_ids.take() as request_id:
            request.request_id.CopyFrom(request_id)
            return await self.call(method, request, response, wait=wait, writes=True)

    async def call(
        self,
        method: str,
        request: Any,
        response: type[Response],
        *,
        wait: float = 0,
        timeout: float | None = None,
        writes: bool = False,
    ) -> Response:
        """Makes a call that is safe to repeat. The server may hold it for `wait` seconds."""
        timeout = self.timeout if timeout is None else timeout
        retries = Retries(timeout + wait, writes=writes)
        wait_ends = time.monotonic() + wait
        while True:
            endpoint, channel = self._choose()
            wait_left = max(0.0, wait_ends - time.monotonic())
            if wait:
                request.wait_ms = round(wait_left * 1000)
            limit = self._attempt_timeout(timeout) + wait_left
            # An attempt that is cut short can only leave the outcome of a write unknown.
            limit = min(limit, max(retries.remaining(), LAST_ATTEMPT))
            try:
                answer, token = await channel.call(
                    method, request.SerializeToString(), self.headers.metadata(), limit
                )
            except CallFailed as failure:
                await self._fail_over(endpoint, failure, retries)
                continue
            if token is not None:
                self.headers.follow(token)
            return response.FromString(answer)

    async def open(self, method: str, request: Message) -> tuple[Stream, bytes]:
        """Starts a streaming call and returns it with its first response."""
        retries = Retries(self.timeout, writes=False)
        while True:
            endpoint, channel = self._choose()
            stream = channel.stream(method, request.SerializeToString(), self.headers.metadata())
            first = None
            try:
                first = await stream.read(self._attempt_timeout(self.timeout))
                if first is None:
                    raise CallFailed(grpc.StatusCode.DEADLINE_EXCEEDED, "no response", None)
                return stream, first
            except CallFailed as failure:
                await self._fail_over(endpoint, failure, retries)
            finally:
                if first is None:
                    stream.cancel()

    async def close(self) -> None:
        self.closed = True
        for channel in list(self._channels.values()):
            await channel.close()

    def _attempt_timeout(self, timeout: float) -> float:
        """A node that does not answer must leave time for the others."""
        return timeout / min(len(self._endpoints), 3)

    def _choose(self) -> tuple[str, Channel]:
        if self.closed:
            raise Refused("the client is closed")
        endpoint = self._endpoints[self._current]
        channel = self._channels.get(endpoint)
        return endpoint, channel or self._channels.setdefault(
            endpoint, Channel(endpoint, self._tls)
        )

    async def _fail_over(self, endpoint: str, failure: CallFailed, retries: Retries) -> None:
        # A concurrent call may have moved on already.
        if failure.retryable and self._endpoints[self._current] == endpoint:
            self._current = (self._current + 1) % len(self._endpoints)
        await sleep(retries.after(endpoint, failure))
