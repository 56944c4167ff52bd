"""The map and reduce tasks of `underpin job run`, for another engine to schedule and shuffle.

They follow the plan that the command made, and give the same parts as its own engine.
"""

import base64
import bisect
import hashlib
import itertools
import os
import secrets
import sys
import tempfile
import zlib
from collections import Counter
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any

from underpin.errors import UnderpinError
from underpin.jobs import _commands, _objects
from underpin.jobs.connection import Connection

Shuffled = tuple[int, bytes, bytes]
"""A line as its partition, its key and the rest, which is also the order of lines."""

# A search can take very long and cannot be interrupted in a thread, so a process runs it.
_GREP = """
import re, sys
search = re.compile(bytes.fromhex(sys.stdin.buffer.readline().decode())).search
sys.stdout.buffer.writelines(line for line in sys.stdin.buffer if search(line[:-1]))
"""


class Tasks:
    def __init__(self, request: dict[str, Any]) -> None:
        self._connection = Connection(**request["connection"])
        self._job, self._plan = request["job"], request["plan"]
        self._bucket, self._folder = request["temporary"]["bucket"], request["temporary"]["key"]
        self._program = self._plan["program"]
        self._kind = self._program["kind"]
        self._scripts: dict[str, str] = request.get("scripts", {})
        self.attempts: int = request.get("attempts", 4)
        self.maps: int = len(self._plan["splits"])
        self.reducers: int = self._plan["reducers"]

    def map_to_part(self, task: int) -> int:
        """Runs a map task of a job without reducers, and returns the number of lines."""
        return self._write(task, self._map(task))

    def map_for_reducers(self, task: int) -> Iterator[Shuffled]:
        lines = self._map(task)
        if (combiner := self._program.get("combiner")) is not None:
            lines = self._pipe("combiner", combiner, sorted(lines, key=_split_key), task, {})
        bounds = [bytes(bound) for bound in self._plan["bounds"]]
        for line in lines:
            key, rest = (line, b"") if self._kind in ("sort", "distinct") else _split_key(line)
            by_hash = zlib.crc32(key) % self.reducers
            yield (bisect.bisect_right(bounds, key) if bounds else by_hash), key, rest

    def reduce_to_part(self, task: int, shuffled: Iterable[Shuffled]) -> int:
        """Reduces the sorted lines of a partition, and returns the number of lines."""
        groups = itertools.groupby(shuffled, key=lambda it: it[1])
        lines: Iterable[bytes] = (key + rest for _, key, rest in shuffled)
        if self._kind == "word_count":
            lines = (b"%s\t%d" % (key, sum(int(it[2]) for it in group)) for key, group in groups)
        elif self._kind == "distinct":
            lines = (key for key, _ in groups)
        elif self._kind == "join":
            lines = (line for _, group in groups for line in _join(group))
        elif (reducer := self._program.get("reducer")) is not None:
            lines = self._pipe("reducer", reducer, lines, task, {})
        return self._write(task, lines)

    def _write(self, task: int, lines: Iterable[bytes]) -> int:
        key = f"{self._folder}setup-{task:05}-0"
        return _objects.write_lines(self._connection, self._bucket, key, lines)

    def _map(self, task: int) -> Iterator[bytes]:
        if self._kind != "grep":
            return self._map_pieces(task)
        pattern = self._program["pattern"].encode().hex().encode()
        return _commands.pipe(
            [sys.executable, "-I", "-S", "-c", _GREP],
            itertools.chain([pattern], self._map_pieces(task)),
            name=f"the search of task {task}",
            place="Python matches by backtracking",
            silence_s=self._plan["silence_s"],
        )

    def _map_pieces(self, task: int) -> Iterator[bytes]:
        for it in self._plan["splits"][task]:
            bucket, key = it["url"]["bucket"], it["url"]["key"]
            piece = _objects.Piece(bucket, key, it["etag"], it["size"], it["start"], it["end"])
            lines = piece.lines(self._connection, binary=self._plan.get("binary", False))
            if self._plan.get("hadoop_lines") and not key.startswith(self._folder):
                lines = _objects.as_in_hadoop(lines, is_at_start=piece.start == 0)
            if self._kind == "word_count":
                counts = Counter(word for line in lines for word in line.split())
                lines = (b"%s\t%d" % pair for pair in counts.items())
            elif self._kind == "join":
                # The tag sorts a key's right lines before its left ones.
                tag = b"\t0" if it["side"] == "right" else b"\t1"
                lines = map(tag.join, map(_split_key, lines))
            elif (mapper := self._program.get("mapper")) is not None:
                place = {
                    "mapreduce_map_input_file": f"s3://{bucket}/{key}",
                    "mapreduce_map_input_start": piece.start,
                    "mapreduce_map_input_length": piece.end - piece.start,
                }
                lines = self._pipe("mapper", mapper, lines, task, place)
            yield from lines

    def _pipe(
        self, role: str, command: str, lines: Iterable[bytes], task: int, place: dict[str, Any]
    ) -> Iterator[bytes]:
        variables = {
            "mapreduce_job_id": self._job,
            "mapreduce_job_maps": self.maps,
            "mapreduce_job_reduces": self.reducers,
            "mapreduce_task_ismap": "false" if role == "reducer" else "true",
            "mapreduce_task_partition": task,
            "mapreduce_task_attempt_id": secrets.randbits(31),
            **dict(self._plan["variables"]),
            **place,
        }
        environment = {**os.environ, **{name: str(value) for name, value in variables.items()}}
        with tempfile.TemporaryDirectory(prefix="underpin-task-") as folder:
            self._fetch_files(Path(folder))
            yield from _commands.pipe(
                ["/bin/sh", "-c", self._scripts.get(command, command)],
                lines,
                name=f"the {role} `{command}` of task {task}",
                place=", ".join(f"{name}={value}" for name, value in place.items()),
                silence_s=self._plan["silence_s"],
                folder=folder,
                environment=environment,
            )

    def _fetch_files(self, folder: Path) -> None:
        for file in self._plan["files"]:
            target = _objects.path(self._bucket, f"{self._folder}files/{file['name']}")
            data = self._connection.request("GET", target)
            if base64.b64encode(hashlib.sha256(data).digest()).decode() != file["digest"]:
                raise UnderpinError(f"{file['name']} was changed after the job was submitted")
            (folder / file["name"]).write_bytes(data)
            (folder / file["name"]).chmod(0o700 if file["executable"] else 0o600)


def _split_key(line: bytes) -> tuple[bytes, bytes]:
    key, tab, value = line.partition(b"\t")
    return key, tab + value


def _join(group: Iterable[Shuffled]) -> Iterator[bytes]:
    right: list[bytes] = []
    for _, key, tagged in group:
        if tagged.startswith(b"\t0"):
            right.append(tagged[2:])
        else:
            yield from (key + tagged[2:] + other for other in right)
