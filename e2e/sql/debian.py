"""Runs programs of Debian's packages, which are unpacked in the folder UNDERPIN_DEBIAN."""

import os
import socket
import subprocess
import time
from contextlib import contextmanager
from pathlib import Path

from conftest import PORTS, rows

ROOT = Path(os.environ["UNDERPIN_DEBIAN"])
LIBRARIES = [*ROOT.glob("usr/lib/*-linux-gnu"), *ROOT.glob("lib/*"), ROOT / "usr/lib/bacula"]
ENVIRONMENT = {"PATH": os.environ["PATH"], "LD_LIBRARY_PATH": ":".join(map(str, LIBRARIES))}
PHP = ["php", "-d", f"include_path=.:{ROOT}/usr/share/php", "-d", "max_execution_time=0"]


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as probe:
        return probe.getsockname()[1]


def run(*command, stdin=None, environment=None):
    """Returns the output of a program that must succeed."""
    options = {"env": ENVIRONMENT | (environment or {}), "text": True, "timeout": 600}
    done = subprocess.run(
        list(map(str, command)), input=stdin, capture_output=True, check=False, **options
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@contextmanager
def serving(port, *command):
    """Runs a server from when it listens until the block ends."""
    server = subprocess.Popen(list(map(str, command)), env=ENVIRONMENT)
    try:
        while True:
            with socket.socket() as probe:
                if probe.connect_ex(("127.0.0.1", port)) == 0:
                    break
            assert server.poll() is None, f"{command[0]} has ended"
            time.sleep(0.1)
        yield
    finally:
        server.kill()
        server.wait()


def install(db, database, schema=None):
    """Does what Debian's dbconfig does: it creates the account `app`, and loads a schema as it."""
    account = "'app'@'127.0.0.1'"
    rows(db, f"DROP USER IF EXISTS {account}")
    rows(db, f"CREATE USER {account} IDENTIFIED WITH mysql_native_password BY 'secret'")
    rows(db, f"GRANT ALL PRIVILEGES ON `{database}`.* TO {account}")
    rows(db, "FLUSH PRIVILEGES")
    if schema:
        client = ["mariadb", "--no-defaults", "-h127.0.0.1", f"-P{PORTS[0]}", "-uapp", "-psecret"]
        run(*client, database, stdin=(ROOT / schema).read_text())
