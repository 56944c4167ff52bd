"""The command line, and users with access keys."""

import os
import subprocess
import time
import uuid

from s3 import client


def underpin(*words, **options):
    command = [os.environ["UNDERPIN_BIN"], *map(str, words)]
    return subprocess.run(command, capture_output=True, text=True, check=False, **options)


def succeed(*words, **options):
    done = underpin(*words, **options)
    assert done.returncode == 0, done
    return done.stdout


def new_user(*rules):
    """The name, the access key and a client of a user with these `%S~` rules."""
    name = f"u{uuid.uuid4().hex[:8]}"
    succeed("user", "set", name, "--generate", *(f"%S~{rule}" for rule in rules))
    key = [line.split("=", 1)[1] for line in succeed("user", "key", "create", name).splitlines()]
    return name, key, client(key=key)


def wait_until(condition):
    deadline = time.monotonic() + 120
    while not (result := condition()):
        assert time.monotonic() < deadline
        time.sleep(0.05)
    return result
