"""The values that the clients accept and return."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Protocol, TypeAlias

from underpin.v1 import underpin_pb2 as pb

Data: TypeAlias = bytes | str
"""A key or a value. Text is stored as UTF-8 and is read back as bytes."""

FunctionResult: TypeAlias = "bytes | int | list[FunctionResult] | ErrorValue | None"
"""What a stored function returns."""


@dataclass(frozen=True)
class Entry:
    """A key with its value. The version changes with each write of the key."""

    key: bytes
    value: bytes
    version: int


@dataclass(frozen=True)
class Change:
    """A change of a watched key. The value is None after a deletion, and for maps and queues."""

    key: bytes
    value: bytes | None
    deleted: bool


@dataclass(frozen=True)
class Gap:
    """A watch or a subscription has missed events. Read the current state; the stream continues."""


@dataclass(frozen=True)
class Message:
    """A published message. `pattern` is None if the channel was subscribed by name."""

    channel: str
    payload: bytes
    pattern: str | None


@dataclass(frozen=True)
class Leader:
    """The leader of an election. Each leader has a larger term than all earlier ones."""

    candidate: str
    term: int


@dataclass(frozen=True)
class Library:
    """A deployed library and the names of its functions."""

    name: str
    functions: tuple[str, ...]


@dataclass(frozen=True)
class ErrorValue:
    """An error that a stored function returned inside a list."""

    message: str


class Guard(Protocol):
    """A held lock or leadership. A write that it guards is refused once the lease has ended."""

    @property
    def name(self) -> str: ...

    @property
    def fence(self) -> int: ...


def to_bytes(data: Data) -> bytes:
    if isinstance(data, str):
        return data.encode()
    if isinstance(data, bytes):
        return data
    raise TypeError(f"keys and values are bytes or str, not {type(data).__name__}")


def to_ttl_ms(seconds: float | None) -> int:
    """Converts a time to live. The API takes 0 for "never", so a short time must not round to 0."""
    if seconds is None:
        return 0
    if seconds <= 0:
        raise ValueError(f"the time must be positive, not {seconds}")
    return max(1, round(seconds * 1000))


def to_result(value: pb.Value) -> FunctionResult:
    match value.WhichOneof("kind"):
        case "data":
            return value.data
        case "integer":
            return value.integer
        case "array":
            return [to_result(item) for item in value.array.values]
        case "error":
            return ErrorValue(value.error)
    return None


def to_leader(response: pb.LeaderResponse) -> Leader | None:
    if not response.HasField("leader"):
        return None
    return Leader(response.leader.candidate, response.leader.term)
