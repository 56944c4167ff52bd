"""A backup and a point that are taken while every service is written."""

import time

from servers import Cluster, Proxy, points, underpin
from workload import Workload, seconds


def test_a_backup_and_a_point_hold_whole_transactions_of_all_services(tmp_path):
    archive, backup = tmp_path / "archive", tmp_path / "backup"
    with (
        Cluster(tmp_path) as cluster,
        Workload(cluster) as workload,
        # Every service gets ahead of the snapshot before the command goes on.
        Proxy(cluster, b"RESUME", lambda: workload.advance(2), after=True) as proxy,
    ):
        workload.advance(3)
        for _ in range(3):
            underpin("archive", "run", archive, "--once", *proxy.flags)
        began = time.time()
        said = underpin("backup", backup, *proxy.flags)
        ended = time.time()
    with Cluster(tmp_path) as restored:
        restored.run("restore", backup)
        workload.check(restored, began, ended, {"newer": ["the tree"] * ("the tree could" in said)})
    with Cluster(tmp_path) as restored:
        restored.run("archive", "restore", archive, "--time=latest")
        point = points(archive)[-1]
        workload.check(restored, seconds(point["began"]), seconds(point["time"]), point)
