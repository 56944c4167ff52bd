"""Compares the ACL categories of every command with those of a real Redis.

    python categories.py NODE PORT-OF-A-REDIS

Nothing that is expected comes from the server under test. Commands that the given Redis lacks are
stated here; the deep tier runs this against Redis 7.4 and 8, which checks most of those too.
"""

import sys

from clients import Node, Resp

# Commands that are newer than Redis 7.0, or whose categories changed since.
NEWER = {
    "write hash fast": "hexpire hexpireat hpexpire hpexpireat hpersist hgetdel hgetex hsetex",
    "read hash fast": "hexpiretime hpexpiretime httl hpttl",
    "write stream fast": "xackdel xdelex",
    "write string fast": "delex",
    "write string slow": "msetex",
    "slow connection": "client|no-touch client|setinfo",
    "slow blocking connection": "wait waitaof",
}
OWN = {
    "admin slow dangerous": "id.epoch id.skip underpin.bucket underpin.moment underpin.node "
    "underpin.recover underpin.replace underpin.shard underpin.status underpin.transfer "
    "underpin.users",
    "read fast": "id.explain id.info id.names lock.show underpin.get underpin.token underpin.tree "
    "underpin.versions",
    "read slow": "lock.scan underpin.trace|get underpin.watch",
    "keyspace read slow": "underpin.copy underpin.range",
    "write fast": "id.create id.next id.range id.supply lock.release lock.renew underpin.cas "
    "underpin.put underpin.remove",
    "write slow": "lock.fenced underpin.once underpin.renew",
    "write slow blocking": "lock.acquire",
    "write slow connection": "underpin.session",
    "fast connection": "underpin.consistency underpin.quorum",
    "slow connection": "underpin.trace|next underpin.trace|off underpin.trace|on",
    "fast": "underpin.guard",
    "slow": "underpin.trace underpin.trace|help",
}
ADMINISTRATIVE = {"admin", "slow", "dangerous"}


def listed(server: Resp) -> dict[str, set[str]]:
    """The categories of each command, according to ACL CAT."""
    found: dict[str, set[str]] = {}
    for category in server("ACL", "CAT"):
        for name in server("ACL", "CAT", category):
            found.setdefault(name, set()).add(category)
    return found


def stated(table: dict[str, str]) -> dict[str, set[str]]:
    return {name: set(of.split()) for of, names in table.items() for name in names.split()}


class Expected:
    """The categories that commands must have."""

    def __init__(self, redis: Resp) -> None:
        real = listed(redis)
        if "waitaof" not in real:
            del real["wait"]
        self.known = stated(OWN) | stated(NEWER) | real

    def of(self, name: str) -> set[str]:
        """An unknown command must be for administrators, as DEBUG's subcommands are."""
        return self.known.get(name, ADMINISTRATIVE)


def main(server: Resp, redis: Resp) -> None:
    expected, ours = Expected(redis), listed(server)
    assert set(ours) == set(server("COMMAND", "LIST")) and len(ours) > 300
    wrong = [
        f"{name}: {sorted(categories)}, expected {sorted(expected.of(name))}"
        for name, categories in sorted(ours.items())
        if categories != expected.of(name)
    ]
    assert not wrong, "\n".join(wrong)
    print(f"{len(ours)} commands have the expected categories")


if __name__ == "__main__":
    main(Resp(Node.of(sys.argv[1]).resp), Resp(int(sys.argv[2])))
