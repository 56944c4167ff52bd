"""Compares `underpin usage` with `du`."""

import json
import subprocess

from servers import until


def du(cluster):
    directories = [f"{path}/" for path in cluster.folder.glob("*/data")]
    lines = subprocess.run(["du", "-scB1", *directories], capture_output=True, text=True).stdout
    return int(lines.split()[-2])


def explained_parts(cluster):
    """Waits until the parts leave less than a tenth of what `du` finds unexplained."""

    def add_up():
        disks, found = json.loads(cluster.run("usage", "--json"))["disks"], du(cluster)
        parts = {it["part"]: it["bytes"] for it in disks["parts"]}
        explained = sum(parts.values()) - parts["rest"] - parts["unitemized"]
        print(f"du {found >> 20} MiB:", {name: size >> 20 for name, size in parts.items()})
        return abs(found - explained) < found / 10 and parts

    return until("parts that add up", add_up, pause=1)
