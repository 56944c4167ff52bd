"""Topics, their messages, and consumer groups.

Creating or deleting a topic takes 150 ms, and confuses clients that know it. So a recorded topic is
only emptied, and its offsets go on.
"""

from concurrent.futures import ThreadPoolExecutor
from typing import Any

from underpin.testing._api import Api, escape
from underpin.testing._reset.sql import quoted

# The topic's id, and the partition's number.
_Partition = tuple[str, int]


class Topics:
    def __init__(self, api: Api) -> None:
        self._api = api
        self._groups = self._list_groups()
        self._topics = self._list_topics()
        self._bounds = self._settled_bounds()
        self._records = {
            (name, number): self._read(name, number, *self._bounds[topic["id"], number])
            for name, topic in self._topics.items()
            for number in range(topic["partitions"])
        }

    def restore(self) -> None:
        for group in self._list_groups() - self._groups:
            # A group that still has members cannot be deleted.
            self._api.send("DELETE", f"/v1/consumer-groups/{escape(group)}", tolerated=409)
        found = self._list_topics()
        with ThreadPoolExecutor(32) as pool:
            changed = [
                name for name in found | self._topics if found.get(name) != self._topics.get(name)
            ]
            list(pool.map(lambda name: self._replace(name, name in found), changed))
            bounds = self._settled_bounds()
            list(pool.map(lambda place: self._refill(place[0], place[1], bounds), self._records))
        if bounds != self._bounds:
            self._bounds = self._list_bounds()

    def _replace(self, name: str, exists: bool) -> None:
        if exists:
            self._api.json("DELETE", _path(name))
        if recorded := self._topics.get(name):
            wanted = {key: recorded[key] for key in ("name", "partitions", "config")}
            self._topics[name] = self._api.json("POST", "/v1/topics", wanted)

    def _refill(self, name: str, number: int, bounds: dict[_Partition, tuple[int, int]]) -> None:
        partition = self._topics[name]["id"], number
        start, end = bounds[partition]
        if (start, end) == self._bounds.get(partition):
            return
        # An empty import moves the start. Unlike DeleteRecords, it works on compacted topics.
        page = {"id": partition[0], "batches": [], "start": end, "next": start}
        self._api.json("POST", f"{_path(name)}/partitions/{number}/batches", page)
        for records in self._records[name, number]:
            self._api.json("POST", f"{_path(name)}/records", {"records": records})

    def _read(self, name: str, number: int, offset: int, end: int) -> list[list[Any]]:
        """The committed records, in pages."""
        pages = []
        while offset < end:
            page = self._api.json(
                "GET", f"{_path(name)}/partitions/{number}/records?offset={offset}"
            )
            fields = ("key", "value", "headers", "partition", "timestamp_ms")
            pages.append([{field: it[field] for field in fields} for it in page["records"]])
            offset, end = page["next"], min(end, page["stable"])
        return [page for page in pages if page]

    def _settled_bounds(self) -> dict[_Partition, tuple[int, int]]:
        # A query waits for the messages that SQL has committed and not yet delivered.
        tables = [quoted("underpin_topics", name) for name in self._topics]
        self._api.sql(*(f"SELECT COUNT(*) FROM {table}" for table in tables))
        return self._list_bounds()

    def _list_bounds(self) -> dict[_Partition, tuple[int, int]]:
        partitions = self._api.json("GET", "/v1/partition-bounds")["partitions"]
        return {(it["id"], it["partition"]): (it["start"], it["end"]) for it in partitions}

    def _list_topics(self) -> dict[str, Any]:
        return {it["name"]: it for it in self._api.json("GET", "/v1/topics")["topics"]}

    def _list_groups(self) -> set[str]:
        return {it["name"] for it in self._api.json("GET", "/v1/consumer-groups")["groups"]}


def _path(topic: str) -> str:
    return f"/v1/topics/{escape(topic)}"
