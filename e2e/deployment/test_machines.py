"""Follows docs/guide/deployment.md, with the commands of that page. It needs root.

The workstation is one shell, and each machine is a network and a mount namespace with the files of
the Debian package. `ssh` and `systemctl` are stand-ins.
"""

import sys
import time

import guide
import pytest
from shell import HERE, PATIENCE, Shell

PROTOCOLS = 9
NODES = [1, 2, 3]


class Workstation(Shell):
    def follow(self, heading):
        """Runs the commands of a section, and returns their outputs."""
        outputs = []
        for command, shown in guide.commands("deployment.md", heading):
            outputs.append(self.run(command))
            assert not shown or outputs[-1] == shown, command
        print(heading, flush=True)
        return outputs

    def set_up_cluster(self, directory):
        self.run(f'mkdir "$WORK/{directory}"; cd "$WORK/{directory}"')
        self.follow("1. Write the configuration")
        self.follow("2. Start the nodes")
        self.follow("3. Check the cluster")
        # Each node has two links to each other node.
        for node in NODES:
            self.run(f"until [ $(ready db{node} | grep -c 'up, by TLS') = 4 ]; do sleep 1; done")
        self.wait_until_live(3)

    def wait_until_live(self, nodes):
        self.run(f"until [ $(underpin status | grep -c ' live') = {nodes} ]; do sleep 1; done")

    def clients(self, verb):
        return (
            '(cd "$WORK/first"; CA_FILE=$UNDERPIN_CA_FILE '
            f'"{sys.executable}" "{HERE}/clients.py" {verb})'
        )

    def wait_for_writes(self):
        """Waits until every protocol has acknowledged five more writes."""

        def counts():
            files = (self.work / "first/acknowledged").iterdir()
            return {it.name: len(it.read_text().split()) for it in files}

        before, deadline = counts(), time.monotonic() + PATIENCE
        while sum(n >= before.get(name, 0) + 5 for name, n in counts().items()) < PROTOCOLS:
            assert time.monotonic() < deadline, (counts(), (self.work / "load.log").read_text())
            time.sleep(0.2)

    def exits(self, node):
        log = self.run(f"ssh root@db{node} cat /var/log/underpin@{node}.log")
        assert "panicked" not in log, log
        return [int(it.split()[-1]) for it in log.splitlines() if it.startswith("exited with ")]


@pytest.fixture
def workstation(tmp_path):
    with Workstation(tmp_path) as workstation:
        workstation.run(f'source "{HERE}/machines.sh"')
        yield workstation


def test_the_guide_leads_to_a_cluster_that_loses_no_write(workstation):
    run, follow = workstation.run, workstation.follow
    workstation.set_up_cluster("first")
    follow("4. Create a user for the application")
    assert "hello" in follow("5. Connect the clients")[-1]
    assert "orders" in follow("6. Start the archiver")[-1]

    run(f'mkdir acknowledged; {workstation.clients("write")} &> "$WORK/load.log" & load=$!')
    workstation.wait_for_writes()
    follow("7. Restart the nodes one at a time")
    assert [workstation.exits(node) for node in NODES] == [[0], [0], [0]]
    workstation.wait_for_writes()
    follow("8. Kill a node")
    assert [workstation.exits(node) for node in NODES] == [[0, 137], [0], [0]]
    workstation.wait_for_writes()
    run("touch enough; wait $load")
    print(run(workstation.clients("check")))

    # A point is one snapshot of all services, so one with this key has all earlier writes.
    run("underpin kv put last-of-all 1 --bucket 15")
    newest = "ssh root@vault underpin archive list $archive --time latest"
    run(f"until [[ $({newest}) = *'database 15'* ]]; do sleep 1; done")
    rows = run('underpin sql "SELECT COUNT(*) FROM shop.orders"')
    assert follow("9. Restore a table")[-1] == rows

    follow("Adding a machine")
    workstation.wait_until_live(4)

    for node in [*NODES, 4]:
        run(f"ssh root@db{node} systemctl disable --now underpin@{node}; reinstall db{node}")
    workstation.set_up_cluster("second")
    run('old="$WORK/first"')
    follow("Restoring the whole cluster")
    run(workstation.clients("check"))
