"""The Archive view with a real archiver, for `tour.py`."""

import contextlib
import json
import os
import signal
import subprocess
import tempfile
from pathlib import Path

import shop
from page import HOSTILE, count, redis, visit
from tour_services import refresh_until
from views import check_widths


def own(*words):
    """Runs a command in the archivers' bucket."""
    select = ["UNDERPIN.BUCKET", "SYSTEM", "SELECT", "_archive"]
    return shop.api("/v1/redis", [select, words])[1]["answer"]


@contextlib.contextmanager
def archiver(location, every):
    run = shop.command("archive", "run", location, f"--every={every}")
    with subprocess.Popen(**run, stdout=subprocess.DEVNULL) as process:
        try:
            yield process
        finally:
            process.terminate()


@contextlib.contextmanager
def paused(process):
    process.send_signal(signal.SIGSTOP)
    os.waitpid(process.pid, os.WUNTRACED)
    try:
        yield
    finally:
        process.send_signal(signal.SIGCONT)


def archive(browser):
    visit(browser, "archive")
    browser.sees("This cluster has no archive.")
    with tempfile.TemporaryDirectory() as folder:
        location = Path(folder, HOSTILE[0])
        with archiver(location, "1s") as process:
            refresh_until(browser, " ago")
            browser.sees(str(location), "main h2")
            refresh_until(browser, "Archiver\nrunning")
            assert count(browser, "main .problem") == 0
            check_widths(browser, "archive running")
            failure(browser, location, process)
    refresh_until(browser, "No archiver is running.")
    stale(browser)


def failure(browser, location, process):
    """The page warns for as long as the location cannot be written."""
    with paused(process):
        moved = location.rename(location.with_name("moved"))
        location.touch()
    redis("INCR", "visits")
    refresh_until(browser, "The archiver has been failing since")
    browser.sees("Archiver\nfailing", "main")
    check_widths(browser, "archive failing")
    with paused(process):
        location.unlink()
        moved.rename(location)
    refresh_until(browser, "Archiver\nrunning")
    assert count(browser, "main .problem") == 0


def stale(browser):
    """An old point alone is no reason for a warning, since an idle cluster gets few."""
    [key] = own("KEYS", "progress/*")
    progress = json.loads(own("GET", key))
    own("SET", key.replace("progress", "last"), progress["point"])
    progress["point_ms"] -= 3 * 86_400_000
    own("SET", key, json.dumps(progress))
    refresh_until(browser, "Point made\n3\u00a0days ago")
    assert "behind" not in browser.find("main").text
    own("SET", key, json.dumps(progress | {"current_ms": progress["point_ms"]}))
    refresh_until(browser, "The archive is 3\u00a0days behind.")
    check_widths(browser, "archive stale")
