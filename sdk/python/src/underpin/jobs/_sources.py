"""Stored data as partitions of rows that any process can read."""

import re
import warnings
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any
from urllib.parse import parse_qs, quote

from underpin.errors import Refused
from underpin.jobs import _objects
from underpin.jobs.connection import Connection, from_json, to_json

Row = tuple[Any, ...]
Partition = Callable[[], Iterator[Row]]

_SPLIT_BYTES = 64 << 20
_PARTITION_ROWS = 100_000
_PAGE_ROWS = 1_000


@dataclass(frozen=True)
class Source:
    columns: list[tuple[str, str]]
    """Names with their types: `string`, `binary`, `bigint` or `double`."""
    partitions: list[Partition]


def parse(url: str) -> tuple[str, str, str]:
    """The scheme, the first name and the rest."""
    found = re.fullmatch(r"(s3|kv|topic|sql)://([^/?]+)[/?]?(.*)", url, re.DOTALL)
    if not found:
        raise ValueError(
            f"got {url!r}, expected s3://BUCKET/KEY, kv://BUCKET/PREFIX, topic://NAME or "
            "sql://DATABASE/TABLE"
        )
    return found[1], found[2], found[3]


def open_source(connection: Connection, url: str) -> Source:
    scheme, name, rest = parse(url)
    opener = {"s3": _folder, "kv": _bucket, "topic": _topic, "sql": _table}[scheme]
    return opener(connection, name, rest)


def _folder(connection: Connection, bucket: str, key: str) -> Source:
    objects = _objects.inputs(connection, bucket, key)
    pieces = [piece for whole in objects for piece in whole.split(_SPLIT_BYTES)]
    return Source([("line", "binary")], [partial(_lines, connection, it) for it in pieces])


def _lines(connection: Connection, piece: _objects.Piece) -> Iterator[Row]:
    return ((line,) for line in piece.lines(connection))


def redis(connection: Connection, bucket: str, words: Sequence[bytes | str]) -> Any:
    target = f"/v1/redis?db={quote(bucket, safe='')}"
    told = connection.json(target, [to_json(word) for word in words])
    if "error" in told:
        raise Refused(told["error"])
    return told["answer"]


def _bucket(connection: Connection, bucket: str, prefix: str) -> Source:
    # A cursor in an ordered bucket is known only to the node that made it.
    node = connection.one_node()
    pattern, cursor = re.sub(r"[*?\[\]\\]", r"\\\g<0>", prefix) + "*", "0"
    keys: list[bytes] = []
    while True:
        cursor, page = redis(node, bucket, ["SCAN", cursor, "MATCH", pattern, "COUNT", "1000"])
        keys.extend(from_json(key) or b"" for key in page)
        if cursor == "0":
            break
    groups = [keys[at : at + _PARTITION_ROWS] for at in range(0, len(keys), _PARTITION_ROWS)]
    columns = [("key", "binary"), ("value", "binary")]
    return Source(columns, [partial(_values, connection, bucket, group) for group in groups])


def _values(connection: Connection, bucket: str, keys: list[bytes]) -> Iterator[Row]:
    for at in range(0, len(keys), 100):
        some = keys[at : at + 100]
        values = redis(connection, bucket, ["MGET", *some])
        if None in values:
            why = f"kv://{bucket} has keys that are not strings or were deleted; they are left out"
            warnings.warn(why, stacklevel=1)
        pairs = zip(some, values, strict=True)
        yield from ((key, from_json(value)) for key, value in pairs if value is not None)


def _topic(connection: Connection, name: str, query: str) -> Source:
    options = {key: int(values[-1]) for key, values in parse_qs(query).items()}
    if unknown := options.keys() - {"partition", "from", "to"}:
        raise ValueError(f"got {sorted(unknown)}, expected partition, from or to")
    path = f"/v1/topics/{quote(name, safe='')}"
    partitions: list[Partition] = []
    logs = connection.json(path)["logs"]
    if "partition" in options and all(log["partition"] != options["partition"] for log in logs):
        raise Refused(f"the topic {name} has no partition {options['partition']}")
    for log in logs:
        if options.get("partition", log["partition"]) == log["partition"]:
            end = min(log["stable"], options.get("to", log["stable"]))
            for start in range(max(log["start"], options.get("from", 0)), end, _PARTITION_ROWS):
                stop = min(start + _PARTITION_ROWS, end)
                partitions.append(
                    partial(_records, connection, path, log["partition"], start, stop)
                )
    numbers = [(column, "bigint") for column in ("partition", "offset", "timestamp_ms")]
    return Source([*numbers, ("key", "binary"), ("value", "binary")], partitions)


def _records(
    connection: Connection, topic: str, partition: int, start: int, end: int
) -> Iterator[Row]:
    path = f"{topic}/partitions/{partition}/records"
    while start < end:
        page = connection.json(f"{path}?offset={start}&limit=10000&wait_ms=1000")
        if (page["records"][0]["offset"] if page["records"] else page["next"]) > start:
            # A read skips what compaction and transactions leave out, but also what was deleted.
            logs = connection.json(topic)["logs"]
            if any(log["partition"] == partition and log["start"] > start for log in logs):
                raise Refused(f"{path} lost offset {start} before it was read; raise its retention")
        for it in page["records"]:
            if start <= it["offset"] < end:
                key, value = from_json(it["key"]), from_json(it["value"])
                yield it["partition"], it["offset"], it["timestamp_ms"], key, value
        if page["next"] <= start:
            raise Refused(f"{path} returned nothing after offset {start}")
        start = page["next"]


def quoted(*names: str) -> str:
    return ".".join("`" + name.replace("`", "``") + "`" for name in names)


def sql(connection: Connection, text: str, *, repeatable: bool = True, **fields: Any) -> Any:
    """The answer to some statements, whose last result is under `result`."""
    answer = connection.json("/v1/sql", {"sql": text, **fields}, repeatable=repeatable)
    if answer["error"]:
        raise Refused(f"{answer['error']['message']} (error {answer['error']['code']})")
    return {**answer, "result": answer["results"][-1]}


def _column_type(sql_type: str) -> str:
    name = sql_type.lower()
    if re.match(r"(tiny|small|medium|big)?int", name) and not re.match("bigint.*unsigned", name):
        return "bigint"
    if name.startswith(("float", "double")):
        return "double"
    return "binary" if re.match("(var)?binary|(tiny|medium|long)?blob", name) else "string"


def _table(connection: Connection, database: str, name: str) -> Source:
    table = quoted(database, name)
    described = sql(connection, f"SELECT * FROM {table} LIMIT 0")["result"]["columns"]
    columns = [(column["name"], _column_type(column["type"])) for column in described]
    keys = sql(connection, f"SHOW KEYS FROM {table}")["result"]["rows"]
    primary = [row[4] for row in keys if row[2] == "PRIMARY"]
    if len(primary) != 1 or (primary[0], "bigint") not in columns:
        return Source(columns, [partial(_rows, connection, table, columns, None, range(0))])
    key = quoted(primary[0])
    summary = sql(connection, f"SELECT MIN({key}), MAX({key}), COUNT(*) FROM {table}")
    low, high, count = (int(number or 0) for number in summary["result"]["rows"][0])
    step = (high - low) // (count // _PARTITION_ROWS + 1) + 1
    ranges = [range(start, min(start + step, high + 1)) for start in range(low, high + 1, step)]
    position = columns.index((primary[0], "bigint"))
    return Source(
        columns, [partial(_rows, connection, table, columns, position, it) for it in ranges]
    )


def _rows(
    connection: Connection,
    table: str,
    columns: list[tuple[str, str]],
    key: int | None,
    keys: range,
) -> Iterator[Row]:
    """The rows whose `key` column is in a range, or else all rows, as of one snapshot."""
    readers: dict[str, Callable[[str], Any]] = {
        "bigint": int,
        "double": float,
        "binary": bytes.fromhex,
        "string": str,
    }
    names = [f"HEX({quoted(it)})" if kind == "binary" else quoted(it) for it, kind in columns]
    select, node = f"SELECT {', '.join(names)} FROM {table}", connection.one_node()
    begin = "SET time_zone = '+00:00'; START TRANSACTION WITH CONSISTENT SNAPSHOT"
    session, done, start = sql(node, begin, keep=True)["session"], 0, keys.start
    while True:
        if session is None:
            raise Refused("the node has too many SQL sessions")
        page = f"LIMIT {_PAGE_ROWS} OFFSET {done}"
        if key is not None:
            inside = f"{names[key]} BETWEEN {start} AND {keys.stop - 1}"
            page = f"WHERE {inside} ORDER BY {names[key]} LIMIT {_PAGE_ROWS}"
        answer = sql(node, f"{select} {page}", session=session, keep=True)
        session, rows = answer["session"], answer["result"]["rows"]
        for row in rows:
            cells = zip(row, columns, strict=True)
            yield tuple(None if it is None else readers[kind](it) for it, (_, kind) in cells)
        if len(rows) < _PAGE_ROWS:
            sql(node, "ROLLBACK", session=session)
            return
        done += len(rows)
        start = start if key is None else int(rows[-1][key]) + 1
