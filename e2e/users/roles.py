"""Roles, and what each must be allowed. Nothing here asks the server under test for a verdict.

A real Redis with the same rules judges its own commands on keys and channels. The rest is stated here.
"""

from dataclasses import dataclass

from clients import Resp
from commands import Command

# Names begin with one of these.
OWN, OTHER = "app:", "hid:"
NONE: tuple[str, ...] = ()
MINE, ALL = (OWN,), (OWN, OTHER)
# Every role has these, so that it can try the others in each way.
WRAPPERS = ["multi", "exec", "discard", "select", "eval", "underpin.once", "lock.fenced"]


@dataclass(frozen=True)
class Role:
    name: str
    category: str  # of the commands that it may run
    rules: str
    reads: tuple[str, ...] = NONE
    writes: tuple[str, ...] = NONE
    locks: tuple[str, ...] = NONE
    ids: tuple[str, ...] = NONE
    views: tuple[str, ...] = NONE
    edits: tuple[str, ...] = NONE

    def runs(self, *categories: str) -> bool:
        return self.category in ("@all", *categories)

    def make(self, server: Resp, redis: Resp) -> None:
        commands = " ".join(f"+{name}" for name in [self.category, *WRAPPERS])
        server.make_user(self.name, f"%L~fence {self.rules} &{OWN}* {commands}")
        keys = [f"%R~{start}*" for start in self.reads] + [f"%W~{start}*" for start in self.writes]
        redis.must(f"ACL SETUSER {self.name} {' '.join(keys)} &{OWN}* +@all")


ROLES = [
    Role("admin", "@all", "~*", ALL, ALL, ALL, ALL, ALL, ALL),
    Role("pinger", "@connection", "~*", ALL, ALL, ALL, ALL, ALL, ALL),
    Role("reader", "@read", "~*", ALL, ALL, ALL, ALL, ALL, ALL),
    Role("writer", "@write", "~*", ALL, ALL, ALL, ALL, ALL, ALL),
    Role("app", "@all", "~app:* %T~/app:*", MINE, MINE, views=MINE, edits=MINE),
    Role("viewer", "@all", "%R~app:* %V~/app:*", reads=MINE, views=MINE),
    Role("feeder", "@all", "%W~app:* %I~app:*", writes=MINE, ids=MINE),
    Role("locker", "@all", "%L~app:*", locks=MINE),
    Role("elsewhere", "@all", "%RW~* %B~3 %B~theirs"),
]

# Underpin's own commands that are about the connection or the cluster.
NAMELESS = "bucket consistency node once quorum recover replace session status token trace transfer users"
# Commands by what they do with the name in them, or with all names.
READS = "keys scan underpin.get underpin.guard underpin.range underpin.versions underpin.watch"
READS_ALL = "dbsize randomkey monitor slowlog|get underpin.copy underpin.moment underpin.shard"
# Commands that Redis 7.0 lacks, by the access to their key that later versions declare.
NEWER_READS = "hexpiretime hpexpiretime hpttl httl hgetdel hgetex"
NEWER_WRITES = "hexpire hexpireat hpersist hpexpire hpexpireat hsetex hgetdel hgetex xackdel xdelex delex msetex"


def allowed(role: Role, command: Command, start: str, redis: Resp) -> bool:
    name = command.name
    # Sentinel clients need these to find the nodes, so every user has them.
    if name in ("role", "sentinel") or command.words(start) == ["unsubscribe"]:
        return True
    if not role.runs(*command.categories) and name not in WRAPPERS:
        return False
    if name.startswith("lock."):
        return start in role.locks
    if name.startswith("id."):
        return role.ids == ALL if name in ("id.names", "id.epoch") else start in role.ids
    if name in READS.split():
        return start in role.reads
    if name in READS_ALL.split():
        return role.reads == ALL
    if name in ("flushall", "flushdb", "swapdb"):
        return role.writes == ALL
    if name.startswith("underpin."):
        if command.has_keys:
            return start in role.reads and start in role.writes
        return name.removeprefix("underpin.").split("|")[0] in NAMELESS.split() or role.rules == "~*"
    reads, writes = name in NEWER_READS.split(), name in NEWER_WRITES.split()
    if reads or writes:
        return (start in role.reads or not reads) and (start in role.writes or not writes)
    if command.has_keys or "pubsub" in command.flags:
        verdict = redis("ACL", "DRYRUN", role.name, *command.words(start))
        assert isinstance(verdict, str), f"Redis has no verdict on {name}: {verdict}"
        return verdict == "OK"
    return True
