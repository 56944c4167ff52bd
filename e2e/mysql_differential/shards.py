"""Cuts tables into many shards, and keeps splitting, merging and moving these in the background."""

import re
import struct
import threading
import time
from collections import Counter
from random import Random

import redis

import servers

SHARDS_MIN, SHARDS_MAX = 10, 16
PATIENCE_SECONDS = 300


class Shards:
    def __init__(self, address):
        host, port = address.rsplit(":", 1)
        self.cluster = redis.Redis(host, int(port), socket_timeout=PATIENCE_SECONDS)
        self.counts, self.tables = Counter(), []
        self.ended, self.thread = threading.Event(), None

    def spread(self, connection, tables, position, seed):
        """Splits the tables that were loaded since this position of the binlog."""
        self.stop()
        events = f"SHOW BINLOG EVENTS IN '{position[0].decode()}' FROM {int(position[1])}"
        text = str(servers.run(connection, events).rows)
        ids = {name: int(id) for id, name in re.findall(r"table_id: (\d+) \(\w+\.(\w+)\)", text)}
        self.random, self.tables = Random(seed), [(ids[t.name], t) for t in tables if t.rows]
        splits, deadline = self.counts["splits"] + SHARDS_MIN, time.monotonic() + PATIENCE_SECONDS
        while self.counts["splits"] < splits:
            assert time.monotonic() < deadline, f"the shards do not split: {self.listed()}"
            self.merge_oldest() if len(self.listed()) > SHARDS_MAX else self.split()
            time.sleep(0.1)
        self.ended.clear()
        self.thread = threading.Thread(target=self.keep_changing, daemon=True)
        self.thread.start()

    def finish(self):
        self.stop()
        assert self.counts["moves"], f"no shard has moved: {self.counts}"
        return self.counts

    def stop(self):
        if self.thread:
            assert self.thread.is_alive(), "the shards have stopped changing"
            self.ended.set()
            self.thread.join()

    def keep_changing(self):
        while not self.ended.wait(0.5):
            is_full = len(self.listed()) > SHARDS_MAX
            self.random.choice([self.move, self.merge_oldest if is_full else self.split])()

    def split(self):
        """Splits inside the rows or an index. The key is as in sql-query's `layout.rs`."""
        table_id, table = self.random.choice(self.tables[:1] * 3 + self.tables[:3])
        index = self.random.choice([0, self.random.randint(1, len(table.indexes) + 1)])
        first = self.random.randint(1, self.random.choice([3, 30, table.rows]))
        length = (first.bit_length() + 7) // 8
        key = b"dt" + struct.pack(">QIB", table_id, index, 0x80 + length) + first.to_bytes(length)
        # A further integer cuts through the entries that have the same first column.
        key += self.random.choice([b"", b"\x81\x02", b"\x81\x80"])
        # Only the shard that has the key accepts.
        any(self.ask("splits", "SPLIT", shard[b"shard"], key) for shard in self.listed())

    def merge_oldest(self):
        """The tables of earlier rounds have the lowest keys."""
        any(self.ask("merges", "MERGE", shard[b"shard"]) for shard in self.listed()[1:])

    def move(self):
        """Takes a shard to one node, which then leads it, or back to all three."""
        shard = self.random.choice(self.listed())
        nodes = [1, 2, 3] if len(shard[b"nodes"]) < 3 else [self.random.randint(1, 3)]
        self.ask("moves", "MOVE", shard[b"shard"], *nodes)

    def ask(self, counted, *words):
        """Returns whether the cluster accepts. It refuses shards that are busy with a change."""
        try:
            self.cluster.execute_command("UNDERPIN.SHARD", *words)
        except redis.ResponseError:
            return False
        self.counts[counted] += 1
        return True

    def listed(self):
        shards = self.cluster.execute_command("UNDERPIN.SHARD", "LIST")
        maps = (dict(zip(each[::2], each[1::2], strict=True)) for each in shards)
        return [shard for shard in maps if shard[b"bucket"] == b"_sql"]
