"""A client that starts global transactions. Unlike dtmcli, it has XA and fails over."""

import base64
import contextlib
import http.client
import json
import time
import urllib.error
import urllib.parse
import urllib.request
import uuid
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass
from typing import Any

from .call import Call, Failure, Ongoing, Unavailable


@dataclass(frozen=True)
class Step:
    """One step of a saga or message. The payload is sent as JSON."""

    action: str
    payload: object
    compensate: str = ""


class Coordinator:
    """The coordinator, reached through the HTTP port of any node.

    Every request is idempotent, so one without a clear answer is sent again, to the next node,
    until `timeout` seconds have passed. Then `Unavailable` is raised. `options` are those of DTM,
    such as `timeout_to_fail`, `retry_interval` and `branch_headers`. Threads may share a client.
    """

    def __init__(
        self,
        endpoints: str | Sequence[str],
        *,
        user: str | None = None,
        password: str = "",
        timeout: float = 30.0,
    ) -> None:
        urls = [endpoints] if isinstance(endpoints, str) else list(endpoints)
        if not urls:
            raise ValueError("endpoints is empty; expected a URL such as http://127.0.0.1:7480")
        self._urls = [url.rstrip("/").removesuffix("/api/dtmsvr") for url in urls]
        self._next = 0
        self._headers = {}
        if user is not None:
            secret = base64.b64encode(f"{user}:{password}".encode()).decode()
            self._headers["Authorization"] = f"Basic {secret}"
        self.timeout = timeout

    @property
    def dtm_url(self) -> str:
        """The address of DTM's API on the node that this client currently uses."""
        return f"{self._urls[self._next % len(self._urls)]}/api/dtmsvr"

    @staticmethod
    def new_gid() -> str:
        """A new id for a global transaction."""
        return uuid.uuid4().hex

    def saga(self, gid: str, steps: Sequence[Step], *, wait: bool = False, **options: Any) -> None:
        """Submit a saga. With `wait`, raise `Failure` if it was rolled back and `Ongoing` if it
        has to retry a step."""
        self.request("submit", {**_body(gid, "saga", steps), "wait_result": wait, **options})

    def message(
        self,
        gid: str,
        steps: Sequence[Step],
        query_prepared: str,
        local: Callable[[Call], object],
        **options: Any,
    ) -> None:
        """Send a two-phase message if, and only if, a local transaction commits.

        `local` must run that transaction through a barrier, with the call that it is given. If it
        raises anything but `Failure`, the coordinator asks `query_prepared` what happened.
        """
        body = {**_body(gid, "msg", steps), "query_prepared": query_prepared, **options}
        self.request("prepare", body)
        try:
            local(Call.message(gid))
        except Failure:
            with contextlib.suppress(Unavailable):
                self.request("abort", body)
            raise
        # The local transaction has committed, so the check-back sends the message if this cannot.
        with contextlib.suppress(Unavailable):
            self.request("submit", body)

    def half_message(
        self,
        gid: str,
        topic: str,
        body: bytes,
        check_url: str,
        local: Callable[[Call], object],
        **options: Any,
    ) -> None:
        """Publish to a topic if, and only if, a local transaction commits.

        `local` and `check_url` work as in `message`. The topic must have the type `transaction`.
        `options` are `key`, `tag`, `properties` and `check_after_ms`.
        """
        route = f"v1/messages/{urllib.parse.quote(topic, safe='')}"
        encoded = base64.b64encode(body).decode()
        half = {"message_id": gid, "body_base64": encoded, "check_url": check_url, **options}
        held = f"{route}/held/{self._request(route, half)['held_id']}"
        try:
            local(Call.message(gid))
        except Failure:
            with contextlib.suppress(Unavailable):
                self._request(f"{held}/rollback", {})
            raise
        with contextlib.suppress(Unavailable):
            self._request(f"{held}/commit", {})

    @contextlib.contextmanager
    def tcc(self, gid: str, **options: Any) -> Iterator["TccTransaction"]:
        """Run a TCC transaction. It is submitted when the block ends, and aborted if it raises."""
        with self._prepared({"gid": gid, "trans_type": "tcc", **options}):
            yield TccTransaction(self, gid, options.get("branch_headers"))

    @contextlib.contextmanager
    def xa(self, gid: str, **options: Any) -> Iterator["XaTransaction"]:
        """Run an XA transaction. It is submitted when the block ends, and aborted if it raises."""
        with self._prepared({"gid": gid, "trans_type": "xa", **options}):
            yield XaTransaction(self, gid, options.get("branch_headers"))

    def register_xa(self, call: Call, url: str) -> None:
        """Register an XA branch. Participants do this when one of DTM's clients calls them."""
        branch = {"gid": call.gid, "trans_type": "xa", "branch_id": call.branch_id, "url": url}
        self.request("registerBranch", branch)

    def status(self, gid: str) -> str | None:
        """The status of a transaction, or None if it does not exist."""
        found = self.request("query?" + urllib.parse.urlencode({"gid": gid}))["transaction"]
        return None if found is None else str(found["status"])

    def request(self, route: str, body: object = None) -> Any:
        """Send a request to a route below /api/dtmsvr, and return the JSON of its answer."""
        return self._request(f"api/dtmsvr/{route}", body)

    def _request(self, route: str, body: object) -> Any:
        deadline, pause = time.monotonic() + self.timeout, 0.02
        while True:
            url = self._urls[self._next % len(self._urls)]
            try:
                # A node that hangs may not use up the time of the others.
                timeout = self.timeout / min(len(self._urls), 3)
                return json.loads(_send(f"{url}/{route}", body, self._headers, timeout))
            except Unavailable:
                self._next += 1
                if time.monotonic() + pause > deadline:
                    raise
            time.sleep(pause)
            pause = min(2 * pause, 1.0)

    @contextlib.contextmanager
    def _prepared(self, body: dict[str, Any]) -> Iterator[None]:
        self.request("prepare", body)
        try:
            yield
        except BaseException as error:
            # If the abort does not arrive, the transaction times out.
            with contextlib.suppress(Unavailable, Ongoing, Failure):
                self.request("abort", {**body, "rollback_reason": str(error)})
            raise
        self.request("submit", body)


class _Branches:
    def __init__(
        self, coordinator: Coordinator, gid: str, headers: Mapping[str, str] | None = None
    ) -> None:
        self.coordinator = coordinator
        self.gid = gid
        # The coordinator sends values in UTF-8, and urllib writes each character as one byte.
        self._headers = {
            name: value.encode().decode("latin-1") for name, value in (headers or {}).items()
        }
        self._count = 0

    def _next_call(self, trans_type: str, op: str) -> Call:
        self._count += 1
        return Call(trans_type, self.gid, f"{self._count:02}", op)

    def _call(self, url: str, call: Call, payload: object) -> bytes:
        if not url:
            return b""
        # Participants that use DTM's libraries register their branches with these parameters.
        query = {**asdict(call), "dtm": self.coordinator.dtm_url}
        if call.trans_type == "xa":
            query["phase2_url"] = url
        url = url.partition("#")[0]
        url += ("&" if "?" in url else "?") + urllib.parse.urlencode(query)
        body = {} if payload is None else payload
        answer = _send(url, body, self._headers, self.coordinator.timeout)
        # The rule of the coordinator: `dtm_result` decides, or else the words anywhere in the body.
        words = answer.decode(errors="replace")
        with contextlib.suppress(ValueError, KeyError, TypeError):
            words = str(json.loads(answer)["dtm_result"])
        if "ONGOING" in words:
            raise Ongoing(words)
        if "FAILURE" in words:
            raise Failure(words)
        return answer


class TccTransaction(_Branches):
    """A TCC transaction that is prepared."""

    def call(self, try_url: str, confirm_url: str, cancel_url: str, payload: object) -> bytes:
        """Register a branch, call its try, and return the body of the answer."""
        call = self._next_call("tcc", "try")
        urls = {"confirm": confirm_url, "cancel": cancel_url}
        self.coordinator.request(
            "registerBranch", {**asdict(call), **urls, "data": json.dumps(payload)}
        )
        return self._call(try_url, call, payload)


class XaTransaction(_Branches):
    """An XA transaction that is prepared."""

    def call(self, url: str, payload: object) -> bytes:
        """Register a branch and call it with `op=action`. The coordinator later calls the same
        address with `op=commit` or `op=rollback`."""
        call = self._next_call("xa", "action")
        self.coordinator.register_xa(call, url)
        return self._call(url, call, payload)


def _body(gid: str, trans_type: str, steps: Sequence[Step]) -> dict[str, Any]:
    return {
        "gid": gid,
        "trans_type": trans_type,
        "steps": [{"action": step.action, "compensate": step.compensate} for step in steps],
        "payloads": [json.dumps(step.payload) for step in steps],
    }


class _NoRedirects(urllib.request.HTTPRedirectHandler):
    """A redirect would turn a POST into a GET, whose success says nothing about the work."""

    def redirect_request(self, *arguments: Any, **keywords: Any) -> None:
        return None


_OPENER = urllib.request.build_opener(_NoRedirects)


def _send(url: str, body: object, headers: dict[str, str], timeout: float) -> bytes:
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(url, data, {"Content-Type": "application/json", **headers})
    try:
        try:
            with _OPENER.open(request, timeout=timeout) as response:
                return bytes(response.read())
        except urllib.error.HTTPError as error:
            status, message = error.code, error.read().decode(errors="replace")
    except (OSError, http.client.HTTPException) as error:
        raise Unavailable(f"{url}: {error}") from error
    with contextlib.suppress(ValueError, KeyError, TypeError):
        message = json.loads(message)["message"]
    if status == 409:
        raise Failure(message)
    if status == 425:
        raise Ongoing(message)
    if status in (401, 403):
        raise PermissionError(message)
    if status < 500 and status not in (408, 429):
        raise ValueError(f"{url}: HTTP {status}: {message}")
    raise Unavailable(f"{url}: HTTP {status}: {message}")
