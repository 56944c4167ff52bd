"""The Redis databases, the key buckets, and the list of users."""

from typing import Any

from underpin.testing._api import Api, escape

_FLUSHABLE = ("sharded", "ordered")


class Keys:
    def __init__(self, api: Api) -> None:
        self._api = api
        self._users = self._list_users()
        self._buckets = self._list_buckets()
        self._flushed = [name for name, it in self._buckets.items() if it["kind"] in _FLUSHABLE]
        places: list[int | str] = [*range(16), *self._flushed]
        self._restores = {place: self._dump(place) for place in places}

    def restore(self) -> None:
        for name in self._list_buckets().keys() - self._buckets.keys():
            self._api.json("DELETE", f"/v1/buckets/{escape(name)}")
        new_users = self._list_users() - self._users
        self._api.redis(0, [["FLUSHALL"], *(["ACL", "DELUSER", name] for name in new_users)])
        for name in self._flushed:
            self._api.redis(name, [["FLUSHDB"]])
        for place, commands in self._restores.items():
            self._api.redis(place, commands)

    def _list_users(self) -> set[str]:
        return set(self._api.redis(0, [["ACL", "USERS"]])[0])

    def _list_buckets(self) -> dict[str, Any]:
        return {it["name"]: it for it in self._api.json("GET", "/v1/buckets")}

    def _dump(self, place: int | str) -> list[list[Any]]:
        """The commands that bring the keys back, each with the TTL that it has now."""
        [keys] = self._api.redis(place, [["KEYS", "*"]])
        ttls = self._api.redis(place, [["PTTL", key] for key in keys])
        values = self._api.redis(place, [["DUMP", key] for key in keys])
        return [
            ["RESTORE", key, 0 if int(ttl) == -1 else max(int(ttl), 1), value, "REPLACE"]
            for key, ttl, value in zip(keys, ttls, values, strict=True)
            if value is not None
        ]
