"""Locks and leader election. Both hold a lease that is renewed in the background."""

from __future__ import annotations

import contextlib
import math
import os
import socket
import time
import uuid
from abc import ABC, abstractmethod
from dataclasses import dataclass
from functools import partial
from typing import TypeVar

from underpin._protocol import WAIT_MAX
from underpin.aio._io import Repeater
from underpin.aio._transport import Transport
from underpin.aio.streams import Observer
from underpin.errors import LeaseLost, NotAcquired, UnderpinError
from underpin.v1 import underpin_pb2 as pb
from underpin.values import Leader, to_leader, to_ttl_ms

AnyLease = TypeVar("AnyLease", bound="Lease")


@dataclass
class _Grant:
    owner: str
    fence: int
    # Until this time of the monotonic clock, nobody else can hold the lease. The clock starts
    # before a request is sent, so it runs out before the cluster's does.
    valid_until: float


class Lease(ABC):
    """What a lock and leadership have in common. One object serves one holder at a time."""

    def __init__(self, transport: Transport, name: str, lease: float, wait: float | None) -> None:
        self._transport = transport
        self._name = name
        self._lease = lease
        self._lease_ms = to_ttl_ms(lease)
        self._wait = wait
        self._grant: _Grant | None = None
        self._renewal: Repeater | None = None

    @property
    def name(self) -> str:
        return self._name

    @property
    def fence(self) -> int:
        """The number of this grant. Each later grant has a larger one."""
        if self._grant is None:
            raise LeaseLost(f"{self._name!r} is not held; acquire it first")
        return self._grant.fence

    @property
    def held(self) -> bool:
        """False from the moment at which somebody else may hold the lease."""
        return self._grant is not None and time.monotonic() < self._grant.valid_until

    async def __aenter__(self: AnyLease) -> AnyLease:
        if not await self.acquire(self._wait):
            raise NotAcquired(f"{self._name!r} was not free within {self._wait} seconds")
        return self

    async def __aexit__(self, kind: type[BaseException] | None, *exception: object) -> None:
        was_held = self.held
        # If the release fails, the lease ends by itself, since it is no longer renewed.
        with contextlib.suppress(UnderpinError):
            was_held = await self.release()
        if not was_held and kind is None:
            raise LeaseLost(f"the lease on {self._name!r} ended before the block did")

    async def acquire(self, wait: float | None = None) -> bool:
        """Waits in line for up to `wait` seconds, or without a limit. Returns False on timeout."""
        if self._grant is not None:
            raise RuntimeError(f"this object already holds {self._name!r}; release it first")
        owner = self._new_owner()
        deadline = time.monotonic() + (math.inf if wait is None else wait)
        while True:
            sent = time.monotonic()
            fence = await self._request(owner, min(max(0.0, deadline - sent), WAIT_MAX))
            if fence is not None:
                grant = _Grant(owner, fence, sent + self._lease)
                # After a long wait, only a renewal tells how much of the lease is left.
                if time.monotonic() - sent < self._lease / 3 or await self._confirm(grant):
                    self._grant = grant
                    self._renewal = Repeater(self._lease / 3, partial(self._keep, grant))
                    return True
            if time.monotonic() >= deadline:
                return False

    async def release(self) -> bool:
        """Gives the lease back. Returns False if it had already ended."""
        grant, self._grant = self._grant, None
        if self._renewal is not None:
            self._renewal.stop()
        return grant is not None and await self._give_back(grant.owner)

    async def _confirm(self, grant: _Grant, timeout: float | None = None) -> bool:
        sent = time.monotonic()
        renewed = await self._renew(grant.owner, timeout)
        grant.valid_until = sent + self._lease if renewed else -math.inf
        return renewed

    async def _keep(self, grant: _Grant) -> float | None:
        """Renews the lease and returns the pause until the next renewal."""
        try:
            renewed = await self._confirm(grant, self._lease * 2 / 3)
        except UnderpinError:
            # A new leader of the cluster restarts all leases, so a later renewal may succeed.
            return None if self._transport.closed else self._lease / 10
        return self._lease / 3 if renewed else None

    @abstractmethod
    def _new_owner(self) -> str: ...

    @abstractmethod
    async def _request(self, owner: str, wait: float) -> int | None: ...

    @abstractmethod
    async def _renew(self, owner: str, timeout: float | None) -> bool: ...

    @abstractmethod
    async def _give_back(self, owner: str) -> bool: ...


class Lock(Lease):
    """A distributed lock. It is not reentrant. See `Client.lock`."""

    def __init__(
        self, transport: Transport, name: str, lease: float, wait: float | None, shared: bool
    ) -> None:
        super().__init__(transport, name, lease, wait)
        self._shared = shared

    def _new_owner(self) -> str:
        return f"{socket.gethostname()}/{os.getpid()}/{uuid.uuid4().hex}"

    async def _request(self, owner: str, wait: float) -> int | None:
        request = pb.AcquireLockRequest(
            name=self._name, owner=owner, lease_ms=self._lease_ms, shared=self._shared
        )
        response = await self._transport.call(
            "AcquireLock", request, pb.AcquireLockResponse, wait=wait
        )
        return response.fence if response.acquired else None

    async def _renew(self, owner: str, timeout: float | None) -> bool:
        request = pb.RenewLockRequest(name=self._name, owner=owner)
        call = self._transport.call
        return (await call("RenewLock", request, pb.RenewResponse, timeout=timeout)).renewed

    async def _give_back(self, owner: str) -> bool:
        request = pb.ReleaseLockRequest(name=self._name, owner=owner)
        return (await self._transport.write("ReleaseLock", request, pb.ReleaseResponse)).released


class Leadership(Lease):
    """A candidate's claim to lead. Its fence is the term. See `Election.campaign`."""

    def __init__(
        self, transport: Transport, name: str, lease: float, wait: float | None, candidate: str
    ) -> None:
        super().__init__(transport, name, lease, wait)
        self._candidate = candidate

    def _new_owner(self) -> str:
        return self._candidate

    async def _request(self, owner: str, wait: float) -> int | None:
        request = pb.CampaignRequest(election=self._name, candidate=owner, lease_ms=self._lease_ms)
        response = await self._transport.call("Campaign", request, pb.CampaignResponse, wait=wait)
        return response.term if response.elected else None

    async def _renew(self, owner: str, timeout: float | None) -> bool:
        request = pb.RenewLeadershipRequest(election=self._name, candidate=owner)
        call = self._transport.call
        return (await call("RenewLeadership", request, pb.RenewResponse, timeout=timeout)).renewed

    async def _give_back(self, owner: str) -> bool:
        request = pb.ResignRequest(election=self._name, candidate=owner)
        return (await self._transport.write("Resign", request, pb.ReleaseResponse)).released


class Election:
    """Elects one leader among any number of candidates."""

    def __init__(self, transport: Transport, name: str) -> None:
        self._transport = transport
        self._name = name

    def campaign(
        self, candidate: str, *, lease: float = 10, wait: float | None = None
    ) -> Leadership:
        """Returns a context manager that waits until `candidate` leads, and resigns at its end.

        Observers see `candidate`, so an address is a good choice. It must be unique.
        """
        return Leadership(self._transport, self._name, lease, wait, candidate)

    async def leader(self) -> Leader | None:
        """Returns the current leader."""
        request = pb.LeaderRequest(election=self._name)
        return to_leader(await self._transport.call("GetLeader", request, pb.LeaderResponse))

    def observe(self) -> Observer:
        """Returns a stream of the current leader and all later ones."""
        return Observer(self._transport, pb.LeaderRequest(election=self._name))
