"""Runs `underpin dev --control`, and talks to it."""

import json
import os
import subprocess
import tempfile
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any, TypeVar

from underpin.testing import _binary
from underpin.testing._api import TIMEOUT_S, Api, ClusterError, NotYet
from underpin.testing._reset import Checkpoint
from underpin.testing._s3 import S3

_T = TypeVar("_T")


@dataclass(frozen=True)
class Node:
    """One node. It keeps its addresses when it is restarted."""

    number: int
    addresses: dict[str, str] = field(compare=False, repr=False)
    """HOST:PORT of `resp`, `mysql`, `kafka`, `s3`, `zookeeper`, `grpc`, `thrift` and `http`."""
    environment: dict[str, str] = field(compare=False, repr=False)
    """The variables of `Cluster.environment`, with the addresses of this node only."""


class Cluster:
    """A temporary cluster on free ports. It is ready when the constructor returns.

    `init` is a folder of SQL files and shell scripts, as for `underpin dev --init`. The cluster
    ends with `close`, or at the latest with this process.
    """

    def __init__(
        self, init: str | os.PathLike[str] | None = None, nodes: int = 3, database: str = "dev"
    ) -> None:
        command = [_binary.find(), "dev", "--control", f"--nodes={nodes}", f"--database={database}"]
        command += [f"--init={os.fspath(init)}"] if init else []
        self._log = tempfile.TemporaryFile("a+", errors="replace")  # noqa: SIM115
        # In a session of its own, it survives Ctrl-C until the fixtures have been torn down.
        self._process = subprocess.Popen(
            command,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=self._log,
            encoding="utf-8",
            start_new_session=True,
        )
        try:
            card = self._receive()
        except BaseException:
            self.close()
            raise
        self.environment: dict[str, str] = _with_values(card["environment"])
        """REDIS_URL, DATABASE_URL and the other variables of `underpin dev -- COMMAND`."""
        self.nodes: list[Node] = [_node(dict(it)) for it in card["nodes"]]
        self.faults = Faults(self)
        self._foreign: set[str] = card["environment"].keys() - self.environment.keys()
        self._api = Api(self.nodes[0].addresses["http"])
        self._checkpoint: Checkpoint | None = None

    @property
    def running(self) -> list[Node]:
        """The nodes that have not been killed."""
        return [self.nodes[number - 1] for number in self._ask("status")["running"]]

    def leader(self) -> Node:
        """The leader of the Redis databases. If it has been killed, this waits for the next one."""

        def elected() -> Node:
            if (number := self._ask("status")["leader"]) is None:
                raise NotYet("no leader has been elected; most nodes must run and reach each other")
            return self.nodes[int(number) - 1]

        return _patiently(elected)

    def checkpoint(self) -> None:
        """Records the data that `reset` goes back to."""
        self.faults.heal()
        self._checkpoint = _patiently(lambda: Checkpoint(self._api, S3(self.environment)))

    def reset(self) -> None:
        """Heals all faults, and undoes the changes since the last `checkpoint`."""
        if self._checkpoint is None:
            raise ClusterError("there is nothing to go back to; call checkpoint() first")
        self.faults.heal()
        _patiently(self._checkpoint.restore)

    def close(self) -> None:
        """Stops the cluster, and deletes its data."""
        self._process.terminate()
        with suppress(BrokenPipeError), self._log, self._process:
            self._process.wait()

    def __enter__(self) -> "Cluster":
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _ask(self, line: str) -> Any:
        assert self._process.stdin
        with suppress(BrokenPipeError):  # The missing answer tells more.
            print(line, file=self._process.stdin, flush=True)
        answer = self._receive()
        if "error" in answer:
            raise ClusterError(answer["error"])
        return answer

    def _receive(self) -> Any:
        assert self._process.stdout
        if line := self._process.stdout.readline():
            return json.loads(line)
        code = self._process.wait()
        self._log.seek(0)
        said = self._log.read()[-4000:].rstrip()
        raise ClusterError(f"`underpin dev` has ended with exit code {code}:\n{said}")


class Faults:
    """Breaks a cluster. A node is given as a `Node`, or by its number from 1."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._is_broken = False

    def kill(self, node: Node | int) -> None:
        """Ends a node as a crash does: its connections close, and its disk stays as it is."""
        self._cause(f"kill {_number(node)}")

    def cut(self, one: Node | int, other: Node | int) -> None:
        """Lets nothing pass between two nodes. They then talk through a third one, if they can."""
        self._cause(f"cut {_number(one)} {_number(other)}")

    def isolate(self, node: Node | int) -> None:
        """Cuts all links of a node. Clients still reach it, but it has no majority."""
        for other in self._cluster.nodes:
            if other.number != _number(node):
                self.cut(node, other)

    def heal(self) -> None:
        """Restores all links, restarts the killed nodes, and waits until every node is ready."""
        if self._is_broken:
            self._cluster._ask("heal")
            for node in self._cluster.nodes:
                _await_ready(Api(node.addresses["http"]))
            self._is_broken = False

    def _cause(self, line: str) -> None:
        self._is_broken = True
        self._cluster._ask(line)


def _await_ready(api: Api) -> None:
    _patiently(lambda: api.send("GET", "/readyz"))
    _patiently(lambda: api.sql("SHOW DATABASES"))


def _patiently(attempt: Callable[[], _T]) -> _T:
    deadline = time.monotonic() + TIMEOUT_S
    while True:
        try:
            return attempt()
        except NotYet as error:
            if time.monotonic() > deadline:
                raise ClusterError(f"gave up after {TIMEOUT_S} s: {error}") from error
            time.sleep(0.05)


def _node(card: dict[str, Any]) -> Node:
    number, environment = card.pop("node"), card.pop("environment")
    return Node(number, card, _with_values(environment))


def _number(node: Node | int) -> int:
    return node.number if isinstance(node, Node) else int(node)


def _with_values(variables: dict[str, str | None]) -> dict[str, str]:
    return {name: value for name, value in variables.items() if value is not None}
