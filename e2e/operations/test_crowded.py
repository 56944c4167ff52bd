"""Thousands of partitions restart on nodes that have a tenth of a core each."""

import contextlib
import json
import time
from pathlib import Path

from days import Services, succeeds
from servers import Cluster, until

PARTITIONS = 3_000


@contextlib.contextmanager
def throttled(pid):
    """Gives a process 10 ms of every 100, with either version of control groups."""
    root = Path("/sys/fs/cgroup")
    is_first = (root / "cpu/cpu.cfs_quota_us").exists()
    root = root / "cpu" if is_first else root
    group = root / f"underpin-e2e-{pid}"
    group.mkdir()
    try:
        (group / ("cpu.cfs_quota_us" if is_first else "cpu.max")).write_text("10000")
        (group / "cgroup.procs").write_text(str(pid))
        yield
    finally:
        with contextlib.suppress(OSError):
            (root / "cgroup.procs").write_text(str(pid))
        group.rmdir()


def shards(cluster, node=0):
    return json.loads(cluster.redis(node=node).execute_command("UNDERPIN.STATUS", "JSON"))["shards"]


def is_ready(cluster, node):
    with contextlib.suppress(OSError):
        return cluster.http("GET", "/readyz", node=node)[0] == 200


def test_a_restart_of_all_nodes(tmp_path):
    with Cluster(tmp_path, 3) as cluster, contextlib.ExitStack() as stack:
        services = Services(cluster)
        services.await_writes()
        for topic in range(PARTITIONS // 500):
            cluster.run("topic", "create", f"t{topic}", "--partitions=500")
        for node in range(3):
            until("all replicas", lambda node=node: is_ready(cluster, node), pause=1)
        before = {it["shard"]: it["term"] for it in shards(cluster)}
        assert len(before) > PARTITIONS

        cluster.restart()
        began = time.monotonic()
        for process in cluster.processes.values():
            stack.enter_context(throttled(process.process.pid))
        for write in [services.keys, services.sql]:
            until(write.__name__, lambda write=write: succeeds(write, 0, 0), pause=0.5)
            print(f"{write.__name__}: {time.monotonic() - began:.1f} s")
        for node in range(3):
            until("all leaders", lambda node=node: is_ready(cluster, node), pause=2)
        print(f"all partitions: {time.monotonic() - began:.1f} s")
        after = shards(cluster)
        terms = [it["term"] - before[it["shard"]] for it in after if it["shard"] in before]
        print(f"elections: {sum(terms)} for {len(terms)} shards")
        assert sum(terms) < 2 * len(terms)
        services.await_writes()
