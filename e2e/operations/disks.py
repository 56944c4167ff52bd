"""Compares `underpin usage` with `du`."""

import json
import subprocess

from servers import until


def du(cluster):
    directories = [f"{path}/" for path in cluster.folder.glob("*/data")]
    lines = subprocess.run(["du", "-scB1", *directories], capture_output=True, text=True).stdout
    return int(lines.split()[-2])


def assert_explained(cluster):
    """Returns the parts, which must leave less than a tenth of what `du` finds unexplained."""

    def while_files_stay():
        before = du(cluster)
        disks = json.loads(cluster.run("usage", "--json"))["disks"]
        return abs(du(cluster) - before) < before / 100 and (before, disks)

    found, disks = until("a moment without a merge", while_files_stay, pause=0.5)
    parts = {it["part"]: it["bytes"] for it in disks["parts"]}
    assert abs(disks["total_bytes"] - found) < found / 20, (found, parts)
    assert parts["rest"] + parts["unitemized"] < found / 10, (found, parts)
    return parts
