# Generated from aio/client.py by scripts/generate.py. Do not edit.
"""The client."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence

import grpc

from underpin._protocol import Headers
from underpin.blocking._transport import Transport
from underpin.blocking.leases import Election, Lock
from underpin.blocking.objects import Counter, Map, Queue
from underpin.blocking.streams import Subscription, Watch
from underpin.blocking.transaction import Result, Transaction, run_transaction
from underpin.v1 import underpin_pb2 as pb
from underpin.values import (
    Data,
    Entry,
    FunctionResult,
    Guard,
    Library,
    to_bytes,
    to_result,
    to_ttl_ms,
)


class Client:
    """A client of one cluster. Concurrent callers may share it. All times are in seconds.

    It uses the first endpoint until that fails, and then the next one. Each write carries a
    request id, so a write that is sent to a second node still takes effect only once.

    Args:
        endpoints: The gRPC addresses of the nodes, as a list or separated by commas.
        bucket: The name or number of the bucket. The default is database 0.
        user: The user to log in as.
        password: The user's password.
        tls: The result of `grpc.ssl_channel_credentials`, if the listener uses TLS.
        consistency: The level of reads, such as "session" or "bounded 500". The default is strong.
        timeout: How long a call may take, with all retries and without the waits that you ask for.
    """

    def __init__(
        self,
        endpoints: str | Sequence[str],
        *,
        bucket: str | int = "",
        user: str | None = None,
        password: str | None = None,
        tls: grpc.ChannelCredentials | None = None,
        consistency: str | None = None,
        timeout: float = 15,
    ) -> None:
        listed = endpoints.split(",") if isinstance(endpoints, str) else endpoints
        addresses = [address.strip() for address in listed if address.strip()]
        if not addresses:
            raise ValueError("a client needs at least one endpoint, such as 'localhost:50051'")
        self._bucket = str(bucket)
        self._transport = Transport(addresses, tls, Headers(user, password, consistency), timeout)

    def __enter__(self) -> Client:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    def close(self) -> None:
        """Closes all connections. Locks that are still held end with their leases."""
        self._transport.close()

    @property
    def token(self) -> str | None:
        """What this client has seen, for `follow`. It is kept only if `consistency` is set."""
        return self._transport.headers.token

    def follow(self, token: str) -> None:
        """Makes reads at the session level see at least what another client has seen."""
        self._transport.headers.follow(token)

    def get(self, key: Data) -> bytes | None:
        """Returns a key's value, or None if the key does not exist."""
        entry = self.get_entry(key)
        return None if entry is None else entry.value

    def get_entry(self, key: Data) -> Entry | None:
        """Returns a key's value with its version."""
        request = pb.GetRequest(bucket=self._bucket, key=to_bytes(key))
        entry = self._transport.call("Get", request, pb.GetResponse).entry
        return Entry(entry.key, entry.value, entry.version) if entry.version else None

    def put(
        self, key: Data, value: Data, *, ttl: float | None = None, guard: Guard | None = None
    ) -> None:
        """Writes a key. With a guard it raises LeaseLost unless that lease is still held."""
        if guard is None:
            self._put(key, value, ttl, None)
            return
        transaction = Transaction(self._transport, self._bucket, guard)
        transaction.put(key, value, ttl=ttl)
        transaction._commit()

    def compare_and_set(
        self, key: Data, version: int, value: Data, *, ttl: float | None = None
    ) -> bool:
        """Writes a key only if it has this version. Version 0 means that it must not exist."""
        return self._put(key, value, ttl, version)

    def delete(self, *keys: Data) -> int:
        """Deletes keys atomically and returns how many of them existed."""
        request = pb.DeleteRequest(bucket=self._bucket, keys=map(to_bytes, keys))
        return self._transport.write("Delete", request, pb.DeleteResponse).deleted

    def range(self, prefix: Data = b"", *, start: Data = b"", end: Data = b"") -> Iterator[Entry]:
        """Yields the keys with a prefix in order, from `start` and up to but excluding `end`."""
        request = pb.RangeRequest(
            bucket=self._bucket,
            prefix=to_bytes(prefix),
            start_key=to_bytes(start),
            end_key=to_bytes(end),
        )
        while True:
            page = self._transport.call("Range", request, pb.RangeResponse)
            for entry in page.entries:
                yield Entry(entry.key, entry.value, entry.version)
            if not page.HasField("next_key"):
                return
            request.start_key = page.next_key

    def transact(
        self, work: Callable[[Transaction], Result], *, guard: Guard | None = None
    ) -> Result:
        """Runs `work` as a serializable transaction and returns its result.

        If a key that `work` read has changed by the commit, `work` runs again, so it should have
        no other effects. If it raises an exception, nothing is written.
        """
        return run_transaction(self._transport, self._bucket, guard, work)

    def watch(self, key: Data, *, prefix: bool = False) -> Watch:
        """Returns a stream of the changes of a key, or of all keys that start with it."""
        request = pb.WatchRequest(bucket=self._bucket, key=to_bytes(key), prefix=prefix)
        return Watch(self._transport, request)

    def lock(
        self, name: str, *, lease: float = 10, wait: float | None = None, shared: bool = False
    ) -> Lock:
        """Returns a context manager that holds a lock and renews its lease in the background.

        Entering it raises NotAcquired after `wait` seconds. Leaving it raises LeaseLost if the
        lease ended early. A paused process can lose a lock without noticing, so pass the lock as
        the `guard` of writes, or hand its `fence` to the system that you write to.
        """
        return Lock(self._transport, name, lease, wait, shared)

    def election(self, name: str) -> Election:
        return Election(self._transport, name)

    def map(self, key: Data) -> Map:
        return Map(self._transport, self._bucket, key)

    def counter(self, key: Data) -> Counter:
        return Counter(self._transport, self._bucket, key)

    def queue(self, key: Data) -> Queue:
        return Queue(self._transport, self._bucket, key)

    def next_id(self, namespace: str = "default") -> int:
        """Returns an id that is unique in its namespace."""
        return (self.next_ids(1, namespace))[0]

    def next_ids(self, count: int, namespace: str = "default") -> list[int]:
        if count == 0:
            return []
        request = pb.NextIdsRequest(name=namespace, count=count)
        return list(self._transport.call("NextIds", request, pb.NextIdsResponse).ids)

    def publish(self, channel: str, payload: Data) -> None:
        """Sends a message to the channel's current subscribers, at most once."""
        request = pb.PublishRequest(channel=channel, payload=to_bytes(payload))
        self._transport.write("Publish", request, pb.PublishResponse)

    def subscribe(self, *channels: str, patterns: Sequence[str] = ()) -> Subscription:
        """Returns a stream of the messages on these channels and on those that match a pattern."""
        patterns = [patterns] if isinstance(patterns, str) else patterns
        request = pb.SubscribeRequest(channels=channels, patterns=patterns)
        return Subscription(self._transport, request)

    def deploy_library(self, source: str, *, replace: bool = False) -> str:
        """Deploys a Lua library of stored functions and returns its name."""
        request = pb.DeployLibraryRequest(source=source, replace=replace)
        response = self._transport.write("DeployLibrary", request, pb.DeployLibraryResponse)
        return response.name

    def libraries(self) -> list[Library]:
        request = pb.ListLibrariesRequest()
        response = self._transport.call("ListLibraries", request, pb.ListLibrariesResponse)
        return [
            Library(library.name, tuple(function.name for function in library.functions))
            for library in response.libraries
        ]

    def delete_library(self, name: str) -> bool:
        """Removes a library. Returns False if there was none of this name."""
        request = pb.DeleteLibraryRequest(name=name)
        response = self._transport.write("DeleteLibrary", request, pb.DeleteLibraryResponse)
        return response.deleted

    def call(
        self,
        function: str,
        keys: Sequence[Data] = (),
        arguments: Sequence[Data] = (),
        *,
        read_only: bool = False,
    ) -> FunctionResult:
        """Runs a stored function exactly once and returns its result."""
        if isinstance(keys, str | bytes) or isinstance(arguments, str | bytes):
            raise TypeError("keys and arguments are lists, such as ['stock']")
        request = pb.CallFunctionRequest(
            bucket=self._bucket,
            name=function,
            keys=map(to_bytes, keys),
            arguments=map(to_bytes, arguments),
            read_only=read_only,
        )
        if read_only:
            response = self._transport.call("CallFunction", request, pb.CallFunctionResponse)
        else:
            response = self._transport.write("CallFunction", request, pb.CallFunctionResponse)
        return to_result(response.result)

    def _put(self, key: Data, value: Data, ttl: float | None, version: int | None) -> bool:
        request = pb.PutRequest(
            bucket=self._bucket,
            key=to_bytes(key),
            value=to_bytes(value),
            ttl_ms=to_ttl_ms(ttl),
            expected_version=version,
        )
        return self._transport.write("Put", request, pb.PutResponse).written
