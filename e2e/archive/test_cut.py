"""A backup and a point that are taken while every service is written."""

import time

from servers import Cluster, points
from workload import Workload, seconds


def test_a_backup_and_a_point_hold_whole_transactions_of_all_services(tmp_path):
    archive, backup = tmp_path / "archive", tmp_path / "backup"
    with Cluster(tmp_path) as cluster, Workload(cluster) as workload:
        for _ in range(3):
            workload.advance(3)
            cluster.run("archive", "run", archive, "--once")
        began = time.time()
        cluster.run("backup", backup)
        ended = time.time()
    with Cluster(tmp_path) as restored:
        restored.run("restore", backup)
        workload.check(restored, began, ended)
    with Cluster(tmp_path) as restored:
        restored.run("archive", "restore", archive, "--time=latest")
        point = points(archive)[-1]
        workload.check(restored, seconds(point["began"]), seconds(point["time"]), point)
