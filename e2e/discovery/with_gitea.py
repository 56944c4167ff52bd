"""Gitea, which keeps its sessions through go-redis in Sentinel mode, as the user shop. It prints a
line for each page that has made a session.

    python with_gitea.py GITEA PORT

The environment is that of with_redis_py.py.
"""

import os
import shutil
import sys
import tempfile
import time
import urllib.request
from pathlib import Path

gitea, port = sys.argv[1:]
home = Path(tempfile.mkdtemp(prefix="gitea"))
options = "mastername=mymaster&sentinelusername=shop&sentinelpassword=secret&prefix=shop:session:"
(home / "app.ini").write_text(f"""
WORK_PATH = {home}
I_AM_BEING_UNSAFE_RUNNING_AS_ROOT = true
[server]
HTTP_ADDR = 127.0.0.1
HTTP_PORT = {port}
DISABLE_SSH = true
OFFLINE_MODE = true
[database]
DB_TYPE = sqlite3
[security]
INSTALL_LOCK = true
[cron.update_checker]
ENABLED = false
[log]
LEVEL = Warn
[session]
PROVIDER = redis
PROVIDER_CONFIG = redis+sentinel://shop:secret@{os.environ["UNDERPIN_NODES"]}/0?{options}
""")

# The test ends this process, so it becomes Gitea, and its child is the visitor.
server = os.getpid()
if os.fork():
    environment = os.environ | {"HOME": str(home)}
    os.execve(gitea, [gitea, "web", "--config", home / "app.ini"], environment)

visitor = urllib.request.build_opener(urllib.request.ProxyHandler({}))
while os.getppid() == server:
    try:
        with visitor.open(f"http://127.0.0.1:{port}/user/login", timeout=10) as page:
            if "i_like_gitea" in str(page.headers):
                print("done", flush=True)
    except OSError as error:
        print(repr(error), file=sys.stderr, flush=True)
    time.sleep(0.1)
shutil.rmtree(home)
