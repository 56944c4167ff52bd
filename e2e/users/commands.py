"""A request for every command of the server's own table."""

from dataclasses import dataclass

from categories import Expected
from clients import Resp

# Arguments of commands that need more than keys in their places and 1 elsewhere. K is the key.
FORMS = {
    "K K": "pfmerge",
    "AND K K": "bitop",
    "0.001 1 K LEFT": "blmpop",
    "0.001 1 K MIN": "bzmpop",
    "K 0.001": "blpop brpop bzpopmax bzpopmin",
    "K K 0.001": "brpoplpush",
    "K K LEFT LEFT 0.001": "blmove",
    "K K LEFT LEFT": "lmove",
    "return(1) 1 K": "eval eval_ro evalsha evalsha_ro fcall fcall_ro",
    "1 K 1": "msetex",
    "1 K LEFT": "lmpop",
    "1 K MIN": "zmpop",
    "1 K": "sintercard zdiff zinter zintercard zunion",
    "K 1 K": "zdiffstore zinterstore zunionstore",
    "K 1 GET": "set",
    "K INCRBY u8 0 1": "bitfield",
    "K 9000000000000": "expire expireat pexpire pexpireat",
    "K 9000000 1": "setex psetex",
    "STREAMS K 0": "xread",
    "GROUP g c STREAMS K >": "xreadgroup",
    "K*": "keys",
    "0 MATCH K*": "scan lock.scan",
    "[K [Kz": "underpin.range",
    "PREFIX K": "underpin.watch",
    "K": "id.next",
    "1 1 DISCARD": "underpin.once",
    "K 1 DISCARD": "lock.fenced",
    "LIST": "underpin.bucket",
}
# What every client may say; `logins.py` is about them.
LOGINS = {"auth", "hello", "quit", "reset"}
# After these a connection is no longer what it was.
LASTING = {"monitor", "multi", "psubscribe", "ssubscribe", "subscribe"}
TYPES = ["hash", "list", "set", "sortedset", "stream"]


@dataclass(frozen=True)
class Command:
    name: str
    flags: list[str]
    categories: list[str]
    has_keys: bool
    form: list[str]

    def words(self, prefix: str) -> list[str]:
        """With a key that begins so, and whose name ends with the type that it works on."""
        key = prefix + next((kind for kind in TYPES if f"@{kind}" in self.categories), "string")
        return self.name.split("|") + [word.replace("K", key) for word in self.form]


def table(server: Resp, expected: Expected | None = None) -> list[Command]:
    forms = {name: form.split() for form, names in FORMS.items() for name in names.split()}
    found = []
    for family in server("COMMAND"):
        for name, arity, flags, first, last, step, categories, *_ in family[9] or [family]:
            categories = [f"@{of}" for of in expected.of(name)] if expected else categories
            places = range(name.count("|") + 1, abs(arity))
            keys = range(first, last % abs(arity) + 1, step) if first else places
            form = forms.get(name, ["K" if place in keys else "1" for place in places])
            found.append(Command(name, flags, categories, first > 0 or "movablekeys" in flags, form))
    assert len(found) > 300, len(found)
    return [command for command in found if command.name not in LOGINS]


def seeds(prefix: str) -> list[str]:
    """What makes a key of each type."""
    return [
        f"SET {prefix}string 12",
        f"HSET {prefix}hash 1 1 2 2",
        f"RPUSH {prefix}list " + "1 2 3 " * 8,
        f"SADD {prefix}set 1",
        f"ZADD {prefix}sortedset " + " ".join(f"{score} {score}" for score in range(12)),
        f"XADD {prefix}stream 1-1 1 1",
    ]
