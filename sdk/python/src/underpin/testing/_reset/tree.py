"""The coordination tree. Ephemeral znodes belong to their sessions, and are left to them."""

from typing import Any

from underpin.testing._api import Api, ClusterError

# ZooKeeper's codes for a znode that is gone, that has an ACL, and that has children.
_LEFT_ALONE = (-101, -102, -111)


class Tree:
    def __init__(self, api: Api) -> None:
        self._api = api
        self._data = self._walk("/")

    def restore(self) -> None:
        found = self._walk("/")
        for path in sorted(found.keys() - self._data.keys(), reverse=True):
            self._call({"delete": path})
        for path, data in self._data.items():
            if found.get(path) != data:
                self._call({"set" if path in found else "create": path, "data": data})

    def _walk(self, path: str) -> dict[str, Any]:
        """The data of a znode and of all below it, parents first."""
        page = self._call({"get": path, "count": 1000})
        if "error" in page or path == "/zookeeper" or int(page["stat"]["ephemeralOwner"]) > 0:
            return {}
        found, children = {path: page["data"]}, page["children"]
        while page.get("more"):
            page = self._call({"get": path, "count": 1000, "after": children[-1]})
            children += page.get("children", [])
        for child in children:
            found |= self._walk(f"{path.rstrip('/')}/{child}")
        return found

    def _call(self, request: dict[str, Any]) -> Any:
        reply = self._api.json("POST", "/v1/tree", request)
        if "error" in reply and reply["code"] not in _LEFT_ALONE:
            raise ClusterError(f"{request}: {reply['error']}")
        return reply
