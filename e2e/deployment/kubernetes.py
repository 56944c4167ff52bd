"""A real control plane on loopback, and a stand-in for the kubelet.

UNDERPIN_KUBERNETES is the directory with etcd, kube-apiserver, kube-controller-manager, kubectl and
helm. No scheduler runs, so the stand-in also binds each pod to a machine.
"""

import base64
import contextlib
import json
import os
import secrets
import shlex
import shutil
import socket
import subprocess
import time
from pathlib import Path

import requests
from shell import HERE, PATIENCE

PODS = "/api/v1/namespaces/default/pods"
ZONE = "topology.kubernetes.io/zone"


def free_ports(count):
    with contextlib.ExitStack() as stack:
        sockets = [
            stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(count)
        ]
        return [it.getsockname()[1] for it in sockets]


class ControlPlane(contextlib.ExitStack):
    def __init__(self, work):
        super().__init__()
        self.work = work
        tools, binary = os.environ["UNDERPIN_KUBERNETES"], Path(os.environ["UNDERPIN_BIN"])
        (work / "bin").mkdir()
        (work / "bin/underpin").symlink_to(binary.resolve())
        self.environment = {
            "PATH": f"{work}/bin:{tools}:/usr/bin:/bin",
            "HOME": str(work),
            "KUBECONFIG": str(work / "kubeconfig"),
        }

    def run(self, command):
        """Returns whether the command succeeded, and its output and errors."""
        done = subprocess.run(
            ["bash", "-ec", command],
            cwd=self.work,
            env=self.environment,
            capture_output=True,
            text=True,
            timeout=PATIENCE,
        )
        return done.returncode == 0, done.stdout + done.stderr

    def succeed(self, command):
        succeeded, output = self.run(command)
        assert succeeded, f"{command}\n{output}"
        return output

    def spawn(self, command):
        """Starts a program, whose output goes to PROGRAM.log."""
        words = shlex.split(command)
        with open(self.work / f"{words[0]}.log", "w") as log:
            process = subprocess.Popen(
                words, cwd=self.work, env=self.environment, stdout=log, stderr=log
            )
        self.callback(process.wait)
        self.callback(process.kill)
        return process

    def start(self, labels_pods=True):
        """With `labels_pods`, a pod gets the zone of its machine as a label, as from 1.35 on."""
        port, *ports = free_ports(3)
        self.url, token = f"https://127.0.0.1:{port}", secrets.token_hex()
        etcd, peer = (f"http://127.0.0.1:{it}" for it in ports)
        self.succeed(f"""
            openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=api -keyout api.key -out api.pem \
                -addext subjectAltName=IP:127.0.0.1
            echo {token},admin,admin,system:masters > tokens.csv
            kubectl config set-cluster test --server {self.url} --certificate-authority api.pem
            kubectl config set-credentials admin --token {token}
            kubectl config set-context test --cluster test --user admin
            kubectl config use-context test""")
        self.session = requests.Session()
        self.session.trust_env, self.session.verify = False, str(self.work / "api.pem")
        self.session.headers["Authorization"] = f"Bearer {token}"
        self.spawn(f"""etcd --listen-client-urls {etcd} --advertise-client-urls {etcd}
            --listen-peer-urls {peer} --initial-advertise-peer-urls {peer}
            --initial-cluster default={peer}""")
        server = self.spawn(f"""kube-apiserver --etcd-servers {etcd} --secure-port {port}
            --bind-address 127.0.0.1 --advertise-address 127.0.0.1 --endpoint-reconciler-type none
            --tls-cert-file api.pem --tls-private-key-file api.key --token-auth-file tokens.csv
            --authorization-mode RBAC --service-cluster-ip-range 10.96.0.0/24
            --service-account-issuer test --service-account-key-file api.key
            --service-account-signing-key-file api.key
            --feature-gates PodTopologyLabelsAdmission={str(labels_pods).lower()}""")
        deadline = time.monotonic() + PATIENCE
        while not self.run("kubectl get --raw /readyz && kubectl get namespace default")[0]:
            assert server.poll() is None and time.monotonic() < deadline, f"see {self.work}"
            time.sleep(1)
        self.spawn("""kube-controller-manager --kubeconfig kubeconfig --secure-port 0
            --leader-elect=false
            --controllers statefulset,deployment,replicaset,disruption,serviceaccount,job""")
        for n in range(5):
            machine = {"name": f"machine-{n}", "labels": {ZONE: f"zone-{n % 3}"}}
            made = self.session.post(f"{self.url}/api/v1/nodes", json={"metadata": machine})
            made.raise_for_status()

    def get(self, path):
        answer = self.session.get(self.url + path, timeout=PATIENCE)
        answer.raise_for_status()
        return answer.json()


class Kubelet:
    """Runs each pod's command with its volumes, environment and user, and reports its probe."""

    def __init__(self, plane, shell):
        self.plane, self.shell, self.work = plane, shell, shell.work
        self.pods, self.pids, self.ready = {}, {}, set()
        # The pods that were stopped, each with the pods that were ready at that time.
        self.stopped = []
        # By image, the binaries that run in place of UNDERPIN_BIN.
        self.binaries = {}
        shell.run(f'source "{HERE}/pods.sh"')

    def until(self, what, condition):
        deadline = time.monotonic() + PATIENCE
        while self.synchronize() or not condition():
            assert time.monotonic() < deadline, f"waited in vain for {what}; see {self.work}/pods"
            time.sleep(0.5)

    def synchronize(self):
        self.refresh_volumes()
        for pod in self.plane.get(PODS)["items"]:
            name, metadata = pod["metadata"]["name"], pod["metadata"]
            if "deletionTimestamp" in metadata:
                if name in self.pods:
                    self.stop(name)
                options = {"gracePeriodSeconds": 0, "preconditions": {"uid": metadata["uid"]}}
                self.plane.session.delete(f"{self.plane.url}{PODS}/{name}", json=options)
                shutil.rmtree(self.work / f"volumes/{name}-tmp", ignore_errors=True)
            elif "nodeName" not in pod["spec"]:
                self.bind(name)
            elif pod["status"]["phase"] in ["Succeeded", "Failed"]:
                pass
            elif name in self.pods and self.is_running(name):
                self.probe(name, pod)
            elif name in self.pods and pod["spec"]["restartPolicy"] == "Never":
                code = self.shell.run(f"wait {self.pids.pop(name)} || echo $?")
                self.report(self.pods.pop(name), {"phase": "Failed" if code else "Succeeded"})
            else:
                self.start(name, pod)
                self.probe(name, pod)

    def is_running(self, name):
        return not self.shell.run(f"test -e /proc/{self.pids[name]} || echo ended")

    def bind(self, name):
        number = name.removeprefix("underpin-")
        target = {"kind": "Node", "name": f"machine-{number if number.isdigit() else 0}"}
        binding = {"metadata": {"name": name}, "target": target}
        self.plane.session.post(f"{self.plane.url}{PODS}/{name}/binding", json=binding)

    def command(self, name, words):
        return f"(enter {name} {self.host(name)} {words})"

    def host(self, name):
        is_node = name.removeprefix("underpin-").isdigit()
        return f"{name}.underpin.default.svc" if is_node else "others"

    def start(self, name, pod):
        spec, root = pod["spec"], self.work / "pods" / name
        [container], user = spec["containers"], spec["securityContext"]
        root.mkdir(parents=True, exist_ok=True)
        volumes, lines = {it["name"]: it for it in spec.get("volumes", [])}, []
        for mount in container.get("volumeMounts", []):
            source = self.volume(name, volumes[mount["name"]], user["fsGroup"])
            target = root / mount["mountPath"].lstrip("/")
            target.mkdir(parents=True, exist_ok=True)
            lines.append(shlex.join(["mount", "--bind", str(source), str(target)]))
        variables = [f"{it['name']}={self.variable(pod, it)}" for it in container["env"]]
        chroot = f"chroot --userspec {user['runAsUser']}:{user['runAsGroup']} ."
        lines.append(f'exec {chroot} env -i PATH=/opt:/usr/bin {shlex.join(variables)} "$@"')
        if binary := self.binaries.get(container["image"]):
            lines.insert(0, shlex.join(["mount", "--bind", binary, "opt/underpin"]))
        (root / "enter").write_text("\n".join(lines))
        command = self.command(name, shlex.join(container["command"]))
        self.pids[name] = int(self.shell.run(f'{command} &>> "{root}.log" & echo $!'))
        self.pods[name] = pod

    def refresh_volumes(self):
        """Brings the files of ConfigMaps up to date in the running pods."""
        for name, pod in self.pods.items():
            for volume in pod["spec"].get("volumes", []):
                if "configMap" in volume:
                    self.volume(name, volume, pod["spec"]["securityContext"]["fsGroup"])

    def stop(self, name):
        self.ready.discard(name)
        self.stopped.append((name, set(self.ready)))
        pid = self.pids.pop(name)
        self.shell.run(f"kill {pid} || true; wait {pid} || true")
        del self.pods[name]

    def secret(self, name):
        data = self.plane.get(f"/api/v1/namespaces/default/secrets/{name}")["data"]
        return {key: base64.b64decode(value).decode() for key, value in data.items()}

    def variable(self, pod, variable):
        match variable:
            case {"value": value}:
                return value
            case {"valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}}:
                return pod["metadata"]["name"]
            case {"valueFrom": {"fieldRef": {"fieldPath": "spec.nodeName"}}}:
                return pod["spec"]["nodeName"]
            case {"valueFrom": {"fieldRef": {"fieldPath": path}}} if ZONE in path:
                return pod["metadata"]["labels"].get(ZONE, "")
            case {"valueFrom": {"secretKeyRef": {"name": name, "key": key}}}:
                return self.secret(name)[key]
        raise AssertionError(variable)

    def volume(self, pod, volume, group):
        name, files, mode = f"{pod}-{volume['name']}", {}, None
        match volume:
            case {"persistentVolumeClaim": {"claimName": name}}:
                pass
            case {"configMap": {"name": source, "defaultMode": mode}}:
                files = self.plane.get(f"/api/v1/namespaces/default/configmaps/{source}")["data"]
            case {"secret": {"secretName": source, "defaultMode": mode} as secret}:
                files = self.secret(source)
                if "items" in secret:
                    files = {it["path"]: files[it["key"]] for it in secret["items"]}
            case _:
                assert "emptyDir" in volume, volume
        directory = self.work / "volumes" / name
        directory.mkdir(parents=True, exist_ok=True)
        os.chown(directory, 0, group)
        directory.chmod(0o2770)
        for file, text in files.items():
            (directory / "new").write_text(text)
            (directory / "new").chmod(mode)
            (directory / "new").replace(directory / file)
        return directory

    def probe(self, name, pod):
        [container], ready = pod["spec"]["containers"], True
        if probe := container.get("readinessProbe", {}).get("httpGet"):
            [port] = [
                it["containerPort"] for it in container["ports"] if it["name"] == probe["port"]
            ]
            url = f"{probe['scheme']}://{self.host(name)}:{port}{probe['path']}"
            ready = not self.shell.run(f"curl -fsk -m 5 -o /dev/null {url} || echo failed")
        (self.ready.add if ready else self.ready.discard)(name)
        conditions = [{"type": "Ready", "status": str(ready)}]
        self.report(pod, {"phase": "Running", "conditions": conditions})

    def report(self, pod, status):
        # The uid keeps a late report from reaching the pod's successor.
        patch = {"metadata": {"uid": pod["metadata"]["uid"]}, "status": status}
        self.plane.session.patch(
            f"{self.plane.url}{PODS}/{pod['metadata']['name']}/status",
            json.dumps(patch),
            headers={"Content-Type": "application/merge-patch+json"},
            timeout=PATIENCE,
        )
