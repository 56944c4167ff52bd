"""HTTP requests to the nodes, from any process of an engine."""

import base64
import contextlib
import http.client
import json
import random
import ssl
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import IO, Any
from urllib.parse import urlsplit

from underpin.errors import NotFound, OutcomeUnknown, PermissionDenied, Refused, Unavailable

_RETRY_SECONDS = 60


@dataclass(frozen=True)
class Connection:
    """The HTTP addresses of some nodes, such as `http://db1:8080`, and a login.

    It holds no socket, so it can be sent to an engine's workers, together with its password.
    """

    urls: Sequence[str]
    user: str | None = None
    password: str | None = field(default=None, repr=False)
    ca_file: str | None = None
    certificate: Sequence[str] | None = None
    """The paths of a client certificate and of its key."""

    def __post_init__(self) -> None:
        if isinstance(self.urls, str):
            object.__setattr__(self, "urls", self.urls.split(","))
        if not self.urls or not all(url.startswith(("http://", "https://")) for url in self.urls):
            raise ValueError(f"got {self.urls!r}, expected addresses such as http://db1:8080")

    def request(
        self,
        method: str,
        target: str,
        body: bytes | IO[bytes] | None = None,
        headers: Mapping[str, str] | None = None,
        *,
        repeatable: bool = True,
    ) -> bytes:
        """Sends a request to a random node, and repeats it on the others while that is safe."""
        deadline, turn = time.monotonic() + _RETRY_SECONDS, random.randrange(len(self.urls))
        while True:
            turn += 1
            try:
                return self._send(self.urls[turn % len(self.urls)], method, target, body, headers)
            except (Unavailable, OutcomeUnknown) as error:
                unsafe = isinstance(error, OutcomeUnknown) and not repeatable
                if unsafe or time.monotonic() > deadline:
                    raise
            time.sleep(0.2)

    def json(self, target: str, body: Any = None, *, repeatable: bool = True) -> Any:
        """A GET, or with a body a POST, in JSON."""
        if body is None:
            return json.loads(self.request("GET", target))
        data, headers = json.dumps(body).encode(), {"Content-Type": "application/json"}
        return json.loads(self.request("POST", target, data, headers, repeatable=repeatable))

    def one_node(self) -> "Connection":
        """The same login for one node that accepts connections, as sessions and cursors need."""
        for url in random.sample(list(self.urls), len(self.urls)):
            with contextlib.suppress(Unavailable):
                self._connect(url).close()
                return replace(self, urls=[url])
        raise Unavailable(f"cannot connect to any of {', '.join(self.urls)}")

    def _send(
        self,
        url: str,
        method: str,
        target: str,
        body: bytes | IO[bytes] | None,
        headers: Mapping[str, str] | None,
    ) -> bytes:
        headers = dict(headers or {})
        if self.password is not None:
            pair = f"{self.user or ''}:{self.password}".encode()
            headers["Authorization"] = "Basic " + base64.b64encode(pair).decode()
        if body is not None and not isinstance(body, bytes):
            headers["Content-Length"] = str(body.seek(0, 2))
            body.seek(0)
        socket = self._connect(url)
        try:
            socket.request(method, target, body, headers)
            response = socket.getresponse()
            status, answer = response.status, response.read()
        except (OSError, http.client.HTTPException) as error:
            raise OutcomeUnknown(f"no answer from {url}: {error}") from error
        finally:
            socket.close()
        if status < 300:
            return answer
        kinds = {401: PermissionDenied, 403: PermissionDenied, 404: NotFound}
        kind = kinds.get(status, Refused if status < 500 else OutcomeUnknown)
        raise kind(f"{method} {target}: {status} {answer.decode(errors='replace')[:1000]}")

    def _connect(self, url: str) -> http.client.HTTPConnection:
        parts = urlsplit(url)
        socket = http.client.HTTPConnection(parts.netloc, timeout=120, blocksize=1 << 18)
        if parts.scheme == "https":
            tls = ssl.create_default_context(cafile=self.ca_file)
            if self.certificate:
                tls.load_cert_chain(self.certificate[0], self.certificate[1])
            socket = http.client.HTTPSConnection(parts.netloc, timeout=120, context=tls)
        try:
            socket.connect()
        except ssl.SSLCertVerificationError:
            raise
        except OSError as error:
            raise Unavailable(f"cannot connect to {url}: {error}") from error
        return socket


def to_json(data: bytes | str | None) -> Any:
    """Bytes as the HTTP API takes them."""
    return {"base64": base64.b64encode(data).decode()} if isinstance(data, bytes) else data


def from_json(data: Any) -> bytes | None:
    """Bytes as the HTTP API gives them."""
    if isinstance(data, dict):
        return base64.b64decode(data["base64"])
    return None if data is None else str(data).encode()
