"""A stream whose consumer groups are more than a node gives out, which an archive leaves out."""

from servers import Cluster, until
from test_standby import archiver, await_new_point, follower, problems, shards

# Each pending entry names its consumer, so a long name takes the place of a million entries.
CONSUMER = "c" * 30_000
ENTRIES = 2_400
NAMED = "orders in bucket spread"


def deliver_all(keys):
    keys.xgroup_setid("orders", "workers", 0)
    while keys.xreadgroup("workers", CONSUMER, {"orders": ">"}, count=100):
        pass


def numbers(keys):
    return sorted(it[b"shard"] for it in shards(keys, b"spread"))


def test_a_standby_keeps_its_copy_and_names_the_key(tmp_path):
    archive = tmp_path / "archive"
    with Cluster(tmp_path) as primary, Cluster(tmp_path) as standby:
        primary.run("bucket", "create", "spread", "--ordered")
        keys = primary.redis("spread")
        keys.execute_command("UNDERPIN.SHARD", "SPLIT", *numbers(keys), "m")
        until("the split", lambda: len(numbers(keys)) == 2)
        entries = keys.pipeline(transaction=False)
        for number in range(ENTRIES):
            entries.xadd("orders", {"n": number})
        ids = entries.execute()
        keys.xgroup_create("orders", "workers", 0)
        primary.run("archive", "run", archive, "--once")
        with follower(standby, archive) as following:
            following.wait_for("is applied")
            deliver_all(keys)
            with archiver(primary, archive):
                await_new_point(archive, following)
            assert NAMED in following.log.read_text()
            until("the status", lambda: NAMED in problems(standby))

            for first in range(0, ENTRIES, 100):
                keys.xack("orders", "workers", *ids[first : first + 100])
            keys.xadd("orders", {"n": "saved"})
            with archiver(primary, archive):
                await_new_point(archive, following)
            until("the status", lambda: NAMED not in problems(standby))

            deliver_all(keys)
            keys.xadd("orders", {"n": "left out"})
            with archiver(primary, archive):
                # The key leaves its shard.
                keys.execute_command("UNDERPIN.SHARD", "MERGE", numbers(keys)[1])
                until("the merge", lambda: len(numbers(keys)) == 1)
                await_new_point(archive, following)
                assert NAMED in primary.run("standby", "switchover", archive, code=1)
            said = standby.run("standby", "promote", archive, code=1)
        assert "promoted at" in said and NAMED in said and "no write is lost" not in said
        assert standby.redis("spread").xlen("orders") == ENTRIES + 1
