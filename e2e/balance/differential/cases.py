"""The requests that go through each proxy, and the responses that the server gives to them."""

from dataclasses import dataclass, field
from typing import Literal

Fields = list[tuple[str, str]]
Version = Literal["1.0", "1.1", "2"]
# "none" has no body, "stream" has no declared length, and "close" ends with the connection.
Framing = Literal["none", "length", "stream", "close"]

LARGE = bytes(range(256)) * 4096


@dataclass
class Reply:
    status: int = 200
    headers: Fields = field(default_factory=list)
    body: bytes = b"hello"
    framing: Framing = "length"
    trailers: Fields = field(default_factory=list)
    interim: list[int] = field(default_factory=list)
    # "early" answers before it reads the body. The others fail before or within the response.
    fault: Literal["", "early", "silent", "hang up", "stall", "cut"] = ""
    # Bytes that an HTTP/1.1 server sends in place of all the above.
    raw: bytes = b""


@dataclass
class Case:
    name: str
    method: str = "GET"
    target: str = "/"
    headers: Fields = field(default_factory=list)
    body: bytes = b""
    framing: Framing = "none"
    trailers: Fields = field(default_factory=list)
    reply: Reply = field(default_factory=Reply)
    # Bytes that an HTTP/1 client sends in place of all the above.
    raw: bytes = b""
    clients: tuple[Version, ...] = ("1.0", "1.1", "2")
    servers: tuple[Version, ...] = ("1.1", "2")
    # "strict" has short timeouts and a body limit. Behind "dead", two of three servers refuse.
    listener: Literal["usual", "strict", "dead"] = "usual"


def methods() -> list[Case]:
    cases = []
    for method in ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS", "PROPFIND", "TRACE"]:
        name = method.lower()
        cases += [
            Case(name, method),
            Case(f"{name}-empty", method, framing="length"),
            Case(f"{name}-length", method, body=b"abc", framing="length"),
            Case(f"{name}-chunked", method, body=b"abc", framing="stream", clients=("1.1", "2")),
        ]
    return cases


def bodies() -> list[Case]:
    new: tuple[Version, ...] = ("1.1", "2")
    sums, declared = [("x-sum", "6")], [("trailer", "x-sum")]
    expect = [("expect", "100-continue")]
    return [
        Case("large-upload", "POST", body=LARGE, framing="length"),
        Case("large-chunked-upload", "POST", body=LARGE, framing="stream", clients=new),
        Case("expect-continue", "POST", "/", expect, b"abc", "length", clients=new),
        Case("request-trailers", "POST", "/", declared, b"abc", "stream", sums, clients=new),
        Case("undeclared-request-trailers", "POST", "/", [], b"abc", "stream", sums, clients=new),
        Case("large-download", reply=Reply(body=LARGE)),
        Case("chunked-download", reply=Reply(body=LARGE, framing="stream")),
        Case("download-until-close", reply=Reply(framing="close"), servers=("1.1",)),
        Case("empty-download", reply=Reply(body=b"")),
        Case(
            "response-trailers",
            headers=[("te", "trailers")],
            reply=Reply(headers=declared, framing="stream", trailers=sums),
        ),
        Case("unrequested-trailers", reply=Reply(framing="stream", trailers=sums)),
        Case("early-hints", reply=Reply(interim=[103])),
    ]


def targets() -> list[Case]:
    named = {
        "query": "/a?b=c&d=%20+e",
        "empty-query": "/a?",
        "double-slash": "//a//b",
        "dot-segments": "/a/../b/./c",
        "encoded-slash": "/a%2Fb",
        "parameters": "/a;b=c,d",
        "brackets": "/a?b[]=1&c={d}|e^f",
        "braces-in-path": "/{a}|[b]",
        "quotes-in-query": '/a?b="c"',
        "angle-brackets": "/a?b=<c>",
        "backslash": "/a\\b",
        "utf8-target": "/caf\xc3\xa9?q=\xc3\xa9",
        "latin1-target": "/caf\xe9",
        "bad-percent": "/100%",
        "fragment": "/a#b",
        "long-target": "/" + "a" * 6000,
    }
    return [Case(name, target=target) for name, target in named.items()] + [
        Case("absolute-target", target="http://test/a?b", clients=("1.0", "1.1")),
        Case("options-star", "OPTIONS", "*"),
    ]


def headers() -> list[Case]:
    old: tuple[Version, ...] = ("1.0", "1.1")
    upgrade = [("connection", "upgrade"), ("upgrade", "tcp")]
    sent = {
        "repeated-header": [("x-a", "1"), ("x-a", "2")],
        "empty-header": [("x-a", "")],
        "underscore-header": [("x_a", "1")],
        "utf8-header": [("x-a", "caf\xc3\xa9")],
        "long-header": [("x-a", "a" * 7000)],
        "many-headers": [(f"x-{n}", "1") for n in range(80)],
        "too-many-headers": [(f"x-{n}", "1") for n in range(150)],
        "forwarded-for": [("x-forwarded-for", "192.0.2.1")],
        "authorization": [("authorization", "Basic YTpi")],
        "proxy-authorization": [("proxy-authorization", "Basic YTpi")],
        "conditional": [("range", "bytes=0-1"), ("if-none-match", '"a"')],
    }
    received = {
        "set-cookies": Reply(headers=[("set-cookie", "a=1"), ("set-cookie", "b=2")]),
        "redirect": Reply(302, [("location", "http://test/a")]),
        "no-content": Reply(204, body=b"", framing="none"),
        "not-modified": Reply(304, [("etag", '"a"')], b"", "none"),
        "partial": Reply(206, [("content-range", "bytes 0-4/9")]),
        "unauthorized": Reply(401, [("www-authenticate", "Basic")]),
        "server-error": Reply(500),
        "unknown-status": Reply(599),
        "long-response-header": Reply(headers=[("x-a", "a" * 3000)]),
        "compressed": Reply(headers=[("content-encoding", "gzip")]),
    }
    return [
        *(Case(name, headers=fields) for name, fields in sent.items()),
        *(Case(name, reply=reply) for name, reply in received.items()),
        Case("cookies", headers=[("cookie", "a=1"), ("cookie", "b=2")], clients=("2",)),
        Case("connection-option", headers=[("connection", "x-a"), ("x-a", "1")], clients=old),
        Case("keep-alive", headers=[("connection", "keep-alive")], clients=old),
        Case("upgrade-post", "POST", "/", upgrade, b"{}", "length", [], clients=("1.1",)),
    ]


def malformed() -> list[Case]:
    get, post = "GET / HTTP/1.1\r\nhost: test\r\n", "POST / HTTP/1.1\r\nhost: test\r\n"
    chunked = "transfer-encoding: chunked\r\n"
    requests = {
        "no-host": "GET / HTTP/1.1\r\n\r\n",
        "http10-without-host": "GET / HTTP/1.0\r\n\r\n",
        "two-hosts": f"{get}host: other\r\n\r\n",
        "leading-empty-line": f"\r\n{get}\r\n",
        "bare-line-feeds": "GET / HTTP/1.1\nhost: test\n\n",
        "folded-header": f"{get}x-a: 1\r\n 2\r\n\r\n",
        "space-before-colon": f"{get}x-a : 1\r\n\r\n",
        "space-in-target": "GET /a b HTTP/1.1\r\nhost: test\r\n\r\n",
        "null-in-header": f"{get}x-a: 1\x002\r\n\r\n",
        "two-lengths": f"{post}content-length: 1\r\ncontent-length: 2\r\n\r\nab",
        "same-length-twice": f"{post}content-length: 1\r\ncontent-length: 1\r\n\r\na",
        "negative-length": f"{post}content-length: -1\r\n\r\n",
        "length-and-chunks": f"{post}content-length: 5\r\n{chunked}\r\n0\r\n\r\n",
        "chunk-extension": f"{post}{chunked}\r\n1;a=b\r\na\r\n0\r\n\r\n",
        "bad-chunk-size": f"{post}{chunked}\r\nx\r\na\r\n0\r\n\r\n",
        "unknown-coding": f"{post}transfer-encoding: gzip\r\n\r\n",
        "head-too-large": get + "".join(f"x-{n}: {'a' * 7000}\r\n" for n in range(6)) + "\r\n",
    }
    ok = "HTTP/1.1 200 OK\r\n"
    responses = {
        "http10-response": "HTTP/1.0 200 OK\r\n\r\nhello",
        "no-reason": "HTTP/1.1 200\r\ncontent-length: 0\r\n\r\n",
        "response-line-feeds": "HTTP/1.1 200 OK\ncontent-length: 1\n\na",
        "response-two-lengths": f"{ok}content-length: 1\r\ncontent-length: 2\r\n\r\nab",
        "response-length-and-chunks": f"{ok}content-length: 9\r\n{chunked}\r\n1\r\na\r\n0\r\n\r\n",
        "response-folded-header": f"{ok}x-a: 1\r\n 2\r\ncontent-length: 0\r\n\r\n",
        "not-http": "nonsense\r\n\r\n",
    }
    return [
        *(
            Case(name, raw=text.encode(), clients=("1.1",), servers=("1.1",))
            for name, text in requests.items()
        ),
        *(
            Case(name, reply=Reply(raw=text.encode()), servers=("1.1",))
            for name, text in responses.items()
        ),
    ]


def failures() -> list[Case]:
    def strict(name: str, raw: str = "", reply: Reply | None = None) -> Case:
        case = Case(name, raw=raw.encode(), reply=reply or Reply(), listener="strict")
        case.clients, case.servers = ("1.1",) if raw else ("1.1", "2"), ("1.1",)
        return case

    post = "POST / HTTP/1.1\r\nhost: test\r\n"
    large = f"7d0\r\n{'a' * 2000}\r\n0\r\n\r\n"
    early = Reply(413, fault="early")
    return [
        strict("head-timeout", "GET / HTTP/1.1\r\nhost: te"),
        strict("body-timeout", f"{post}content-length: 9\r\n\r\na"),
        strict("answer-timeout", reply=Reply(fault="silent")),
        strict("download-timeout", reply=Reply(fault="stall")),
        strict("body-too-large", f"{post}content-length: 2000\r\n\r\n{'a' * 2000}"),
        strict("chunks-too-large", f"{post}transfer-encoding: chunked\r\n\r\n{large}"),
        Case("server-hangs-up", "POST", reply=Reply(fault="hang up")),
        Case("download-cut", reply=Reply(fault="cut"), clients=("1.1", "2"), servers=("1.1",)),
        Case(
            "early-refusal",
            "POST",
            body=LARGE * 20,
            framing="length",
            reply=early,
            clients=("1.1",),
            servers=("1.1",),
        ),
        *(
            Case(f"dead-servers-{n}", "POST", "/", [], b"abc", "length", listener="dead")
            for n in range(3)
        ),
    ]


ALL = methods() + bodies() + targets() + headers() + malformed() + failures()
