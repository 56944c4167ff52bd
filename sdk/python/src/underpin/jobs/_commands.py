"""Pipes lines through a command, and ends one that stays silent, as the built-in engine does."""

import contextlib
import os
import selectors
import subprocess
import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import IO

from underpin.errors import UnderpinError

# The command has a process group of its own. A process in that group kills it once a pipe from this
# process is closed, so nothing is left behind even if this process is killed.
_GUARDED = """( (read -r _ <"/dev/fd/$0"; kill -s KILL 0) >/dev/null 2>&1 & ); exec "$@" """
_POLL_SECONDS = 0.2
_STDERR_BYTES = 1000


class CommandFailed(UnderpinError):
    """A mapper, combiner or reducer did not exit with 0, or was silent for too long."""


def pipe(
    words: Sequence[str],
    lines: Iterable[bytes],
    *,
    name: str,
    place: str,
    silence_s: float,
    folder: str | None = None,
    environment: Mapping[str, str] | None = None,
) -> Iterator[bytes]:
    """The command's output. `name` and `place` describe it in errors. A `silence_s` of 0 waits."""
    watched, alive = os.pipe()
    with (
        open(watched, "rb"),
        open(alive, "wb") as guard,
        subprocess.Popen(
            ["/bin/sh", "-c", _GUARDED, str(watched), *words],
            cwd=folder,
            env=environment,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            pass_fds=[watched],
            start_new_session=True,
        ) as child,
        ThreadPoolExecutor(1) as thread,
        guard,
    ):
        assert child.stdin is not None
        run = _Run(child)
        fed = thread.submit(run.feed, lines, child.stdin)
        yield from run.output(silence_s)
        code = child.poll()
        guard.close()
        fed.result()
    if run.is_silent or code != 0:
        end = f"exited with code {code}"
        if run.is_silent:
            end = f"neither read, wrote nor reported for {silence_s}s (--task-timeout)"
        raise CommandFailed(f"{name} {end}; {place}\n{run.stderr.decode(errors='replace')}")


class _Run:
    def __init__(self, child: "subprocess.Popen[bytes]") -> None:
        self._child = child
        self._lines_sent = 0
        self._waits_for_input = False
        self.is_silent = False
        self.stderr = b""

    def feed(self, lines: Iterable[bytes], stdin: IO[bytes]) -> None:
        """A command may stop reading early, as `head` does."""
        with contextlib.suppress(BrokenPipeError), stdin:
            self._waits_for_input = True
            try:
                for line in lines:
                    self._waits_for_input = False
                    stdin.write(line + b"\n")
                    self._lines_sent += 1
                    self._waits_for_input = True
            finally:
                self._waits_for_input = False

    def output(self, silence_s: float) -> Iterator[bytes]:
        """Ends when the command has, or when it has been silent for too long."""
        stdout, stderr = self._child.stdout, self._child.stderr
        assert stdout is not None and stderr is not None
        unfinished: list[bytes] = []
        active, sent = time.monotonic(), 0
        with selectors.DefaultSelector() as pipes:
            pipes.register(stdout, selectors.EVENT_READ)
            pipes.register(stderr, selectors.EVENT_READ)
            while True:
                has_ended = stdout.fileno() not in pipes.get_map()
                is_done = has_ended and self._child.poll() is not None
                ready = pipes.select(0 if is_done else 0.005 if has_ended else _POLL_SECONDS)
                for key, _ in ready:
                    data = os.read(key.fd, 64 << 10)
                    if not data:
                        pipes.unregister(key.fd)
                    elif key.fileobj is stderr:
                        self.stderr = (self.stderr + data)[-_STDERR_BYTES:]
                    else:
                        *whole, rest = data.split(b"\n")
                        if whole:
                            whole[0], unfinished = b"".join([*unfinished, whole[0]]), []
                        unfinished.append(rest)
                        yield from whole
                if is_done:
                    yield from filter(None, [b"".join(unfinished)])
                    return
                if ready or self._waits_for_input or sent != self._lines_sent:
                    active, sent = time.monotonic(), self._lines_sent
                elif 0 < silence_s < time.monotonic() - active:
                    self.is_silent = True
                    return
