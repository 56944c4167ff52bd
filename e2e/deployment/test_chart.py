"""The Helm chart, with the commands and values of docs/guide/kubernetes.md. It needs root."""

import json
import os
import re
import shutil
import subprocess
import tomllib

import guide
import pytest
import yaml
from kubernetes import PODS, ControlPlane, Kubelet
from shell import Shell

CHART = "packaging/helm/underpin"
NODES = {"underpin-0", "underpin-1", "underpin-2"}
# Release 0.4.0, whose chart fixed the number of nodes.
FIXED_CHART = "cf29ebf4"
# The nodes share a machine with Kubernetes, and must not take its pauses for failures.
PATIENT = "--set settings.raft.support_ms=3000"


def commands(heading):
    return [command for command, _ in guide.commands("kubernetes.md", heading)]


def values(heading):
    return yaml.safe_load(guide.blocks("kubernetes.md", heading, "yaml")[0])


@pytest.fixture
def plane(tmp_path):
    (tmp_path / "packaging").symlink_to(guide.ROOT / "packaging")
    (tmp_path / "values.yaml").write_text(yaml.dump(values("Installing")))
    (tmp_path / "outside.yaml").write_text(yaml.dump(values("Clients outside Kubernetes")))
    with ControlPlane(tmp_path) as plane:
        yield plane


@pytest.mark.parametrize("flags", ["", "--set nodes=1", "-f values.yaml -f outside.yaml"])
def test_the_chart_passes_lint(plane, flags):
    assert "0 chart(s) failed" in plane.succeed(f"helm lint --strict {CHART} {flags}")


def test_each_node_advertises_its_own_address(plane):
    text = plane.succeed(f"helm template underpin {CHART} -f values.yaml -f outside.yaml")
    objects = {(it["kind"], it["metadata"]["name"]): it for it in yaml.safe_load_all(text)}
    for n in range(3):
        config = tomllib.loads(objects["ConfigMap", "underpin"]["data"][f"underpin-{n}.toml"])
        assert config["tls"]["kafka_advertised"] == f"n{n + 1}.db.example.com:9092"
        assert config["kafka"]["partitions"] == 6
        assert ("Service", f"underpin-{n}") in objects


def test_a_rendered_chart_changes_its_number_of_nodes_without_restarting_the_others(plane):
    def render(flags):
        objects = yaml.safe_load_all(plane.succeed(f"helm template underpin {CHART} {flags}"))
        return {(it["kind"], it["metadata"]["name"]): it for it in objects}

    installed, grown = render(""), render("--set founders=3,nodes=12")
    before, after = (it["StatefulSet", "underpin"]["spec"] for it in [installed, grown])
    assert after == before | {"replicas": 12}
    assert ("Job", "underpin-upgrade") in grown.keys() - installed.keys()


def test_the_chart_turns_on_what_init_does(plane):
    plane.succeed("underpin init")
    written = tomllib.loads((plane.work / "underpin.toml").read_text())
    objects = yaml.safe_load_all(plane.succeed(f"helm template underpin {CHART}"))
    [files] = [it["data"] for it in objects if it["kind"] == "ConfigMap"]
    config = tomllib.loads(files["underpin-0.toml"])
    for section in ["auth", "secrets", "audit", "sql"]:
        for key, value in written[section].items():
            assert config[section][key] == value or key.endswith("file"), key


@pytest.mark.parametrize(
    ("flags", "error"),
    [
        ("--set nodes=10", "installed with at most 9"),
        ("--set zones=rack", "zones"),
        ("--set advertised.kafka={one:9092}", "expected one for each of 3 nodes"),
        ("--set archiver.enabled=true", "archiver.location is not set"),
        ("--set settings.cluster.id=1", "which the chart writes itself"),
    ],
)
def test_wrong_values_are_refused(plane, flags, error):
    succeeded, output = plane.run(f"helm template underpin {CHART} {flags}")
    assert not succeeded and error in output, output


class Release:
    def __init__(self, plane, kubelet):
        self.plane, self.kubelet = plane, kubelet

    def helm(self, command):
        process = self.plane.spawn(f"{command} --timeout 15m")
        self.kubelet.until(command, lambda: process.poll() is not None)
        assert process.returncode == 0, (self.plane.work / "helm.log").read_text()

    def execute(self, command):
        """Does what `kubectl exec POD -- COMMAND` would do."""
        pod, words = command.removeprefix("kubectl exec ").split(" -- ", 1)
        return self.kubelet.shell.run(self.kubelet.command(pod, words))

    def cli(self, pod, words):
        return self.execute(f"kubectl exec {pod} -- sh /etc/underpin/cli {words} --timeout 120s")

    def members(self):
        """Each node's number and zone, by the name of its pod."""
        nodes = json.loads(self.cli("underpin-0", "status -o json"))["nodes"]
        return {it["address"].partition(".")[0]: (it["node"], it["zone"]) for it in nodes}

    def wait_for_zones(self, count):
        """Waits until exactly so many pods are members, in their machines' zones."""
        wanted = {f"underpin-{n}": f"zone-{n % 3}" for n in range(count)}
        self.kubelet.until(wanted, lambda: wanted == {p: z for p, (_, z) in self.members().items()})
        self.kubelet.until("the pods", lambda: self.kubelet.pods.keys() == wanted.keys())
        return {pod: node for pod, (node, _) in self.members().items()}

    def lose_volume(self, pod):
        self.kubelet.until("the eviction", lambda: self.evict(pod).ok)
        self.kubelet.stop(pod)
        shutil.rmtree(self.plane.work / f"volumes/data-{pod}")
        log = self.plane.work / f"pods/{pod}.log"
        log.unlink()
        self.kubelet.until("its advice", lambda: log.exists() and "replace" in log.read_text())
        assert pod not in self.kubelet.ready

    def evict(self, pod):
        eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod}}
        return self.plane.session.post(f"{self.plane.url}{PODS}/{pod}/eviction", json=eviction)

    def wait_until_archived(self, database):
        self.cli("underpin-0", f"kv put order 17 --bucket {database}")
        [archiver] = set(self.kubelet.pods) - NODES
        words = "underpin archive list /archive/prod --time latest"
        listing = self.kubelet.command(
            archiver, f"{words} --key-file /run/underpin-archive/archive.key"
        )
        wanted, run = f"database {database}", self.kubelet.shell.run
        self.kubelet.until(wanted, lambda: wanted in run(f"{listing} || true"))


def test_a_release_is_installed_upgraded_and_repaired(plane):
    plane.start()
    plane.succeed("kubectl label namespace default pod-security.kubernetes.io/enforce=restricted")
    plane.environment |= {"AWS_ACCESS_KEY_ID": "unused", "AWS_SECRET_ACCESS_KEY": "unused"}
    plane.succeed("".join(commands("Creating the secrets")))
    # The API server checks the variant with S3 and load balancers, which cannot run here.
    plane.succeed(
        f"helm template underpin {CHART} -f values.yaml -f outside.yaml"
        " | kubectl apply --dry-run=server --warnings-as-errors -f -"
    )
    plane.succeed("kubectl apply --dry-run=server -f packaging/kubernetes/underpin.yaml")

    with Shell(plane.work) as shell:
        kubelet = Kubelet(plane, shell)
        release = Release(plane, kubelet)
        install, status = commands("Installing")
        on_volume = "--set archiver.location=/archive/prod,archiver.claimName=archive"
        release.helm(f"{install} {on_volume}")
        assert release.execute(status).count(" live") == 3
        release.wait_until_archived(0)

        upgrade = f"helm upgrade underpin {CHART} --reuse-values --wait"
        release.helm(f"{upgrade} --set settings.kafka.partitions=4")
        assert [(name, ready & NODES) for name, ready in kubelet.stopped] == [
            (name, NODES - {name}) for name in sorted(NODES, reverse=True)
        ]
        for pod in NODES:
            config = release.execute(f"kubectl exec {pod} -- cat /etc/underpin/{pod}.toml")
            assert tomllib.loads(config)["kafka"]["partitions"] == 4
        succeeded, output = plane.run(f"{upgrade} --set founders=5")
        assert not succeeded and "the cluster was installed with 3" in output, output

        # A pod is evicted and loses its volume. The budget protects the others until it is back.
        release.lose_volume("underpin-1")
        refused = release.evict("underpin-2")
        assert refused.status_code == 429 and "disruption budget" in refused.text, refused.text
        [repair] = commands("When a volume is lost")
        release.execute(repair)
        kubelet.until("all nodes", lambda: kubelet.ready >= NODES)

        for pod in NODES:
            assert release.cli(pod, "kv get order").strip() == "17"
        release.wait_until_archived(1)


def store_data(release):
    """Writes keys, rows, records and a file, and returns a check that all of them are there."""
    for words in [
        "bucket create stock --shards 6",
        *(f"kv put item-{n} {n} --bucket stock" for n in range(12)),
        "sql 'CREATE DATABASE shop; CREATE TABLE shop.t AS SELECT 4711 AS n'",
        "topic create clicks --partitions 5",
        "fs mb s3://media",
    ]:
        release.cli("underpin-0", words)
    script = "sh /etc/underpin/cli"
    inside = "kubectl exec underpin-0 -- sh -ec"
    release.execute(f"{inside} 'seq 50 | {script} topic produce clicks'")
    release.execute(f"{inside} 'seq 200000 > /tmp/file; {script} fs cp /tmp/file s3://media/file'")

    def check():
        for n in range(12):
            assert release.cli("underpin-0", f"kv get item-{n} --bucket stock").strip() == str(n)
        assert "4711" in release.cli("underpin-0", "sql 'SELECT n FROM shop.t'")
        records = release.cli("underpin-0", "topic consume clicks")
        assert sorted(map(int, records.split())) == list(range(1, 51))
        assert release.cli("underpin-0", "fs cat s3://media/file").split()[-1] == "200000"

    return check


def test_a_release_of_the_fixed_chart_is_upgraded_and_grows_and_shrinks(plane):
    plane.start()
    plane.succeed("kubectl label namespace default pod-security.kubernetes.io/enforce=restricted")
    plane.environment |= {"AWS_ACCESS_KEY_ID": "unused", "AWS_SECRET_ACCESS_KEY": "unused"}
    plane.succeed("".join(commands("Creating the secrets")))
    old = ["git", "archive", "--prefix=old/", "-o", plane.work / "old.tar", FIXED_CHART, CHART]
    subprocess.run(old, cwd=guide.ROOT, check=True)
    plane.succeed("tar xf old.tar")
    with Shell(plane.work) as shell:
        kubelet = Kubelet(plane, shell)
        kubelet.binaries["underpin:0.4.0"] = os.environ.get("UNDERPIN_OLD_BIN")
        release = Release(plane, kubelet)
        tls = "--set tls.secretName=underpin-tls"
        release.helm(f"helm install underpin old/{CHART} {PATIENT} {tls} --wait")
        release.cli("underpin-0", "kv put order 17")
        upgrade = f"helm upgrade underpin {CHART} --reuse-values --wait"
        release.helm(upgrade)
        founders = release.wait_for_zones(3)
        assert founders == {"underpin-0": 1, "underpin-1": 2, "underpin-2": 3}

        grow, shrink = commands("Adding and removing nodes")
        kubelet.stopped.clear()
        release.helm(grow)
        grown = release.wait_for_zones(5)
        assert sorted(grown.values()) == [1, 2, 3, 4, 5] and not kubelet.stopped
        check_data = store_data(release)

        # Neither a restart nor a lost volume changes who is a member.
        kubelet.until("the eviction", lambda: release.evict("underpin-4").ok)
        kubelet.until("its return", lambda: kubelet.stopped and len(kubelet.ready) == 5)
        release.lose_volume("underpin-3")
        [repair] = commands("When a volume is lost")
        release.execute(repair.replace("underpin-1", "underpin-3"))
        kubelet.until("all nodes", lambda: len(kubelet.ready) == 5)
        assert release.wait_for_zones(5) == grown

        kubelet.stopped.clear()
        release.helm(shrink)
        assert release.wait_for_zones(3) == founders
        assert {name for name, _ in kubelet.stopped} == {"underpin-3", "underpin-4"}
        check_data()

        # The volume of a removed node is still there, and its pod joins under a new number.
        release.helm(f"{upgrade} --set nodes=4")
        assert release.wait_for_zones(4) == founders | {"underpin-3": 6}
        release.helm("helm rollback underpin --wait")
        assert release.wait_for_zones(3) == founders
        check_data()
        assert release.cli("underpin-2", "kv get order").strip() == "17"


def test_founders_leave_and_return_with_the_zones_of_their_machines(plane):
    plane.start(labels_pods=False)
    plane.environment |= {"AWS_ACCESS_KEY_ID": "unused", "AWS_SECRET_ACCESS_KEY": "unused"}
    plane.succeed("".join(commands("Creating the secrets")))
    with Shell(plane.work) as shell:
        release = Release(plane, Kubelet(plane, shell))
        release.helm(f"helm install underpin {CHART} {PATIENT} --set zones=machines --wait")
        release.wait_for_zones(3)
        check_data = store_data(release)
        upgrade = f"helm upgrade underpin {CHART} --reuse-values --wait"

        # A removal that fails leaves all pods in place.
        plane.succeed("kubectl get secret underpin -o yaml > secret.yaml")
        plane.succeed("""kubectl patch secret underpin -p '{"stringData": {"password": "no"}}'""")
        process = plane.spawn(f"{upgrade} --set nodes=1")
        release.kubelet.until("the failure", lambda: process.poll() is not None)
        assert process.returncode != 0 and release.kubelet.pods.keys() == NODES
        secret = re.sub(r".*resourceVersion.*\n", "", (plane.work / "secret.yaml").read_text())
        (plane.work / "secret.yaml").write_text(secret)
        plane.succeed("kubectl replace -f secret.yaml")

        release.helm(f"{upgrade} --set nodes=1")
        assert release.wait_for_zones(1) == {"underpin-0": 1}
        check_data()
        shutil.rmtree(plane.work / "volumes/data-underpin-2")
        release.helm(f"{upgrade} --set nodes=3")
        assert sorted(release.wait_for_zones(3).values()) == [1, 4, 5]
        check_data()
