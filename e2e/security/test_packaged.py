"""A node from a package is as well protected, and as well sized, as one that `init` sets up."""

import os
import re
import subprocess
from pathlib import Path

import tomllib
import yaml
from cluster import BINARY

PACKAGING = Path(__file__).parents[2] / "packaging"


def output(*words, **options):
    done = subprocess.run(words, capture_output=True, text=True, check=False, **options)
    assert done.returncode == 0, done
    return done.stdout


def assert_has_what_init_writes(config, cluster):
    written = tomllib.loads(cluster.config(0).read_text())
    for section in ["auth", "secrets", "audit", "sql"]:
        for key, value in written[section].items():
            assert config[section][key] == value or key.endswith(("file", "bytes")), key


def test_the_compose_file(make, tmp_path):
    text = (PACKAGING / "compose.yaml").read_text().replace("/tmp/", f"{tmp_path}/")
    text = re.sub(r"\$\{\w+:-(.*?)\}", r"\1", text)
    text = re.sub(r"\$\{.*?\}", "ab" * 16, text).replace("$$", "$")
    service = yaml.safe_load(text)["services"]["underpin-1"]
    script = service["command"][0].partition("underpin node bootstrap")[0]
    script += '"$0" config check --config /dev/null >&2; "$0" config show --config /dev/null'
    environment = service["environment"] | {"PATH": os.defpath}
    config = tomllib.loads(output(*service["entrypoint"], script, BINARY, env=environment))
    assert_has_what_init_writes(config, make())
    assert config["storage"]["memory_bytes"] == 1 << 30


def test_the_kubernetes_manifest(make):
    objects = yaml.safe_load_all((PACKAGING / "kubernetes/underpin.yaml").read_text())
    assert_has_what_init_writes(tomllib.loads(next(objects)["data"]["underpin.toml"]), make())


def test_a_node_finds_its_memory_in_the_sandbox_of_its_unit(make):
    unit = (PACKAGING / "deb/underpin@.service").read_text()
    unit = dict(re.findall(r"^(\w+)=(.*)$", unit, re.MULTILINE))
    options = f"subset={unit['ProcSubset']},hidepid={unit['ProtectProc']}"
    script = f'mount -t proc -o {options} proc /proc; test ! -e /proc/meminfo; exec "$@"'
    sandbox = [
        "unshare",
        "--map-root-user",
        "--mount",
        "--pid",
        "--fork",
        "sh",
        "-ec",
        script,
        "sh",
    ]
    show = [BINARY, "config", "show", "--config", make().config(0)]
    inside, outside = (tomllib.loads(output(*it, *show))["storage"] for it in [sandbox, []])
    # A container may be shown less than its machine has.
    assert inside["memory_bytes"] >= outside["memory_bytes"]
