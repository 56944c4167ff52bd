"""What the coordinator's tests share. Addresses of servers come from the environment."""

import json
import os
import subprocess
import threading
import time
import uuid
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl, urlsplit

NODES = os.environ.get("UNDERPIN_HTTP", "").split(",")
DTM = [f"{node}/api/dtmsvr" for node in NODES]


def gid():
    return uuid.uuid4().hex


def until(what, look, seconds=120):
    deadline = time.monotonic() + seconds
    while not (found := look()):
        assert time.monotonic() < deadline, f"waited in vain for {what}"
        time.sleep(0.03)
    return found


def underpin(*words, code=0):
    done = subprocess.run([os.environ["UNDERPIN_BIN"], *words], capture_output=True, text=True)
    assert done.returncode == code, (words, done.returncode, done.stdout, done.stderr)
    return done.stdout + done.stderr


class Participant(ThreadingHTTPServer):
    """An HTTP server that records its calls. `answers` maps a path to a function of the call."""

    def __init__(self, port=0):
        super().__init__(("127.0.0.1", port), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.calls = []
        self.answers = {}
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def paths(self, gid):
        """The paths that a transaction has called. A call may be repeated at any time."""
        paths = [call["path"] for call in self.calls if call.get("gid") == gid]
        return [path for at, path in enumerate(paths) if paths[at - 1 : at] != [path]]

    def close(self):
        self.shutdown()
        self.server_close()


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        url = urlsplit(self.path)
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        call = {**dict(parse_qsl(url.query)), "path": url.path, "body": body}
        call.update(verb=self.command, headers=self.headers)
        self.server.calls.append(call)
        answer = self.server.answers.get(url.path, lambda call: (200, {"dtm_result": "SUCCESS"}))
        status, reply, *headers = answer(call)
        data = json.dumps(reply).encode()
        self.send_response_only(status)
        for header in [("Content-Length", str(len(data))), *headers]:
            self.send_header(*header)
        self.end_headers()
        self.wfile.write(data)

    do_GET = do_POST
