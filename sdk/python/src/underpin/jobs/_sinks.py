"""Writing partitions of rows, from any process."""

import math
import secrets
import warnings
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, NoReturn
from urllib.parse import quote

from underpin.errors import Refused
from underpin.jobs import _objects
from underpin.jobs._sources import parse, quoted, redis, sql
from underpin.jobs.connection import Connection, to_json

Record = Mapping[str, Any]

_BATCH_ROWS = 500
_BATCH_BYTES = 256 << 10
_PARTS_MAX = 999


class Sink:
    """Takes rows by column name. Only objects appear atomically, with `commit`."""

    def __init__(self, connection: Connection, url: str) -> None:
        self._connection = connection
        self._scheme, self._name, self._rest = parse(url)
        self._folder = _objects.folder(self._rest)
        self._temporary = f"{self._folder}_temporary/{secrets.token_hex(8)}/"
        if self._scheme == "s3" and any(_objects.listing(connection, self._name, self._folder)):
            raise Refused(f"the output {url} is not empty")

    @property
    def appends(self) -> bool:
        """Whether a partition that is written twice may be stored twice."""
        return self._scheme in ("topic", "sql")

    def refuse_retry(self) -> NoReturn:
        raise Refused(
            f"a task that writes to {self._scheme}://{self._name} was started again, and would "
            "store its rows twice; remove what this job has written, and run it again"
        )

    def write(self, rows: Iterable[Record]) -> str:
        """Writes one partition, and returns what `commit` must know about it."""
        connection, name = self._connection, self._name
        if self._scheme == "s3":
            key = self._temporary + secrets.token_hex(8)
            _objects.write_lines(connection, name, key, map(_line, _unambiguous(rows)))
            return key
        if self._scheme == "kv":
            rows = _unambiguous(map(_pair, rows))
        for batch in _batches(rows):
            if self._scheme == "kv":
                prefix = self._rest.encode()
                pairs = [(prefix + _bytes(row["key"]), _bytes(row["value"])) for row in batch]
                redis(connection, name, ["MSET", *(word for pair in pairs for word in pair)])
            elif self._scheme == "topic":
                records = [{it: _field(row.get(it)) for it in ("key", "value")} for row in batch]
                target = f"/v1/topics/{quote(name, safe='')}/records"
                connection.json(target, {"records": records}, repeatable=False)
            else:
                sql(connection, _insert(quoted(name, self._rest), batch), repeatable=False)
        return ""

    def commit(self, parts: Sequence[str]) -> None:
        if self._scheme != "s3":
            return
        try:
            if len(parts) > _PARTS_MAX:
                raise Refused(f"got {len(parts)} partitions, expected at most {_PARTS_MAX}")
            renames = [(key, f"{self._folder}part-{n:05}") for n, key in enumerate(parts)]
            renames.append((self.write([]), self._folder + "_SUCCESS"))
            _objects.rename(self._connection, self._name, renames)
        finally:
            self.abort()

    def abort(self) -> None:
        """Deletes the temporary objects."""
        if self._scheme == "s3":
            for left in _objects.listing(self._connection, self._name, self._temporary):
                self._connection.request("DELETE", _objects.path(left.bucket, left.key))


def _pair(row: Record) -> Record:
    if row["key"] is None:
        raise Refused("a row's key is null, which a bucket cannot store; filter or replace it")
    return {"key": row["key"], "value": row["value"]}


def _unambiguous(rows: Iterable[Record]) -> Iterator[Record]:
    """Passes rows on to a place that has no null, unless null and empty would be confused there."""
    is_null: dict[str, bool] = {}
    for row in rows:
        for name, value in row.items():
            if value is None and name not in is_null:
                why = f"the column {name!r} has nulls, which are written as empty"
                warnings.warn(why, stacklevel=1)
            is_blank = value is None or (isinstance(value, str | bytes | bytearray) and not value)
            if is_blank and is_null.setdefault(name, value is None) != (value is None):
                raise Refused(
                    f"the column {name!r} has both null and empty values, which would be written "
                    "alike; replace the nulls first"
                )
        yield row


def _line(row: Record) -> bytes:
    fields = {name: _bytes(value) for name, value in row.items()}
    for name, field in fields.items():
        if b"\n" in field or (len(fields) > 1 and b"\t" in field):
            raise Refused(
                f"the column {name!r} holds {field[:80]!r}, whose newline or tab would begin "
                "another row or column; escape it first"
            )
    return b"\t".join(fields.values())


def _bytes(value: Any) -> bytes:
    if isinstance(value, bytes | bytearray):
        return bytes(value)
    return b"" if value is None else str(value).encode()


def _field(value: Any) -> Any:
    return None if value is None else to_json(_bytes(value))


def _batches(rows: Iterable[Record]) -> Iterator[list[Record]]:
    batch: list[Record] = []
    size = 0
    for row in rows:
        batch.append(row)
        size += sum(len(_bytes(value)) for value in row.values())
        if len(batch) == _BATCH_ROWS or size >= _BATCH_BYTES:
            yield batch
            batch, size = [], 0
    if batch:
        yield batch


def _insert(table: str, rows: list[Record]) -> str:
    names = list(dict.fromkeys(name for row in rows for name in row))
    values = (
        ", ".join(_literal(row[it]) if it in row else "DEFAULT" for it in names) for row in rows
    )
    columns = ", ".join(map(quoted, names))
    return f"INSERT INTO {table} ({columns}) VALUES ({'), ('.join(values)})"


def _literal(value: Any) -> str:
    """Text is written in hexadecimal, which no SQL mode can make into a statement."""
    if value is None or (isinstance(value, float) and math.isnan(value)):
        return "NULL"
    if isinstance(value, int | float):
        return str(value)
    literal = f"X'{_bytes(value).hex()}'"
    return literal if isinstance(value, bytes | bytearray) else f"CONVERT({literal} USING utf8mb4)"
