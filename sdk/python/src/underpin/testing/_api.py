"""A node's HTTP API, through the standard library, so that a reset needs none of the clients."""

import http.client
import json
from collections.abc import Mapping
from typing import Any
from urllib.parse import quote

TIMEOUT_S = 60
# Errors of SQL after which a repetition may succeed.
_TEMPORARY_SQL_ERRORS = {1180, 1213, 1297}


class ClusterError(Exception):
    """The test cluster could not do what was asked."""


class NotYet(ClusterError):
    """The same, while it recovers from a fault."""


def escape(name: str) -> str:
    """A name as one segment of a path."""
    return quote(name, safe="")


class Api:
    def __init__(self, address: str) -> None:
        self._address = address

    def send(
        self,
        method: str,
        path: str,
        body: bytes | None = None,
        headers: Mapping[str, str] | None = None,
        tolerated: int | None = None,
    ) -> tuple[bytes, http.client.HTTPMessage]:
        connection = http.client.HTTPConnection(self._address, timeout=TIMEOUT_S)
        try:
            connection.request(method, path, body, headers or {})
            response = connection.getresponse()
            answer = response.read()
        except (OSError, http.client.HTTPException) as error:
            raise NotYet(f"{method} {path}: {error!r}") from error
        finally:
            connection.close()
        if response.status >= 300 and response.status != tolerated:
            kind = NotYet if response.status in (503, 504) else ClusterError
            raise kind(f"{method} {path}: {response.status} {answer.decode(errors='replace')}")
        return answer, response.headers

    def json(self, method: str, path: str, body: object = None) -> Any:
        data = None if body is None else json.dumps(body).encode()
        answer, _ = self.send(method, path, data, {"Content-Type": "application/json"})
        return json.loads(answer) if answer else None

    def sql(self, *statements: str) -> list[list[list[Any]]]:
        """Runs statements in one new session, and returns the rows of each."""
        if not statements:
            return []
        answer = self.json("POST", "/v1/sql", {"sql": "\n;".join(statements)})
        if error := answer["error"]:
            kind = NotYet if error["code"] in _TEMPORARY_SQL_ERRORS else ClusterError
            statement = statements[len(answer["results"])]
            raise kind(f"error {error['code']} in {statement[:200]!r}: {error['message']}")
        return [result.get("rows", []) for result in answer["results"]]

    def redis(self, database: int | str, commands: list[list[Any]]) -> list[Any]:
        """Runs commands, and returns their answers."""
        batches: list[list[list[Any]]] = []
        size = 0
        for command in commands:
            # A request takes 1,000 commands and 8 MiB.
            length = len(json.dumps(command))
            if not batches or len(batches[-1]) == 1000 or size + length > 4 << 20:
                batches.append([])
                size = 0
            batches[-1].append(command)
            size += length
        path = f"/v1/redis?db={escape(str(database))}"
        replies = [reply for batch in batches for reply in self.json("POST", path, batch)]
        for command, reply in zip(commands, replies, strict=True):
            if error := reply.get("error"):
                kind = NotYet if error.startswith(("TRYAGAIN", "CLUSTERDOWN")) else ClusterError
                raise kind(f"{command[0]}: {error}")
        return [reply.get("answer") for reply in replies]
