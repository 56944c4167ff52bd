"""A root shell in PID, mount and network namespaces of its own.

Its processes, mounts and networks disappear with it, also when the test is killed.
"""

import os
import select
import subprocess
import sys
from pathlib import Path

import guide

HERE = Path(__file__).resolve().parent
PATIENCE = 900


class Shell:
    def __init__(self, work):
        self.work = work
        environment = {
            "PATH": f"{Path(sys.executable).parent}:/usr/sbin:/usr/bin:/sbin:/bin",
            "HOME": str(work),
            "WORK": str(work),
            "SOURCE": str(guide.ROOT),
            "UNDERPIN_BIN": str(Path(os.environ["UNDERPIN_BIN"]).resolve()),
            "AWS_EC2_METADATA_DISABLED": "true",
            "PYTHONDONTWRITEBYTECODE": "1",
        }
        namespaces = ["--net", "--mount", "--pid", "--mount-proc", "--kill-child"]
        self.shell = subprocess.Popen(
            ["unshare", *namespaces, "bash", "-eo", "pipefail"],
            cwd=work,
            env=environment,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )

    def run(self, command):
        """Returns the command's output. Any failure in it ends the shell."""
        (self.work / "command").write_text(command)
        line = 'source "$WORK/command" < /dev/null > "$WORK/out" 2> "$WORK/err"; echo done'
        print(line, file=self.shell.stdin, flush=True)
        answered = select.select([self.shell.stdout], [], [], PATIENCE)[0]
        done = answered and self.shell.stdout.readline() == "done\n"
        out, err = ((self.work / name).read_text() for name in ["out", "err"])
        assert done, f"{command}\n{out}\n{err}\nThe logs are below {self.work}"
        return out

    def __enter__(self):
        self.run(f'source "{HERE}/network.sh"')
        return self

    def __exit__(self, *_):
        self.shell.kill()
        self.shell.communicate()
