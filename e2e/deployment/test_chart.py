"""The Helm chart, with the commands and values of docs/guide/kubernetes.md. It needs root."""

import shutil
import tomllib

import guide
import pytest
import yaml
from kubernetes import PODS, ControlPlane, Kubelet
from shell import Shell

CHART = "packaging/helm/underpin"
NODES = {"underpin-0", "underpin-1", "underpin-2"}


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
        ("--set nodes=10", "nodes"),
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
        succeeded, output = plane.run(f"{upgrade} --set nodes=5")
        assert not succeeded and "the cluster was installed with 3" in output, output

        # A pod is evicted and loses its volume. The budget protects the others until it is back.
        kubelet.until("the eviction", lambda: release.evict("underpin-1").ok)
        kubelet.stop("underpin-1")
        shutil.rmtree(plane.work / "volumes/data-underpin-1")
        log = plane.work / "pods/underpin-1.log"
        log.unlink()
        kubelet.until("the pod's advice", lambda: log.exists() and "replace" in log.read_text())
        assert "underpin-1" not in kubelet.ready
        refused = release.evict("underpin-2")
        assert refused.status_code == 429 and "disruption budget" in refused.text, refused.text
        [repair] = commands("When a volume is lost")
        release.execute(repair)
        kubelet.until("all nodes", lambda: kubelet.ready >= NODES)

        for pod in NODES:
            assert release.cli(pod, "kv get order").strip() == "17"
        release.wait_until_archived(1)
