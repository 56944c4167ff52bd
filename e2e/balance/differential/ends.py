"""The client in front of a proxy, and the server behind it."""

import socket
import threading
from contextlib import suppress

from cases import Case, Reply, Version
from h2.exceptions import H2Error
from wire import (
    Http2,
    Message,
    declared_length,
    encode,
    encode_message,
    read_body,
    read_fields,
    read_line,
)

# No case should come near this, on any machine.
PATIENCE_SECONDS = 60
BROKEN = (OSError, EOFError, H2Error)


class Server:
    """Gives `reply` to every request, and keeps the complete requests in `received`."""

    def __init__(self, port: int, version: Version) -> None:
        self.reply = Reply()
        self.received: list[Message] = []
        self.version = version
        self.listener = socket.create_server(("127.0.0.1", port))
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self) -> None:
        while True:
            sock, _ = self.listener.accept()
            threading.Thread(target=self.serve, args=[sock], daemon=True).start()

    def serve(self, sock: socket.socket) -> None:
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        with sock, suppress(*BROKEN, ValueError):
            (self.serve_http2 if self.version == "2" else self.serve_http1)(sock)

    def serve_http1(self, sock: socket.socket) -> None:
        with sock.makefile("rb") as stream:
            while True:
                method, target, _ = read_line(stream).split(" ")
                request = Message([(":method", method), (":path", target), *read_fields(stream)])
                reply, received = self.reply, self.received
                if request.get("expect"):
                    sock.sendall(encode("HTTP/1.1 100 Continue", []))
                if reply.fault != "early":
                    read_body(stream, request, until_close=False)
                    received.append(request)
                sock.sendall(http1_response(reply, method))
                if reply.fault in ("silent", "stall"):
                    stream.read()
                if reply.fault or reply.raw or reply.framing == "close":
                    return

    def serve_http2(self, sock: socket.socket) -> None:
        connection = Http2(sock, is_client=False)
        while True:
            request = Message()
            stream, reply = connection.read(request), self.reply
            if not request.is_complete:
                continue
            self.received.append(request)
            if reply.fault:
                return
            for status in reply.interim:
                connection.send_fields(stream, [(":status", str(status))])
            head = [(":status", str(reply.status)), ("x-origin", "1"), *reply.headers]
            body = b"" if request.get(":method") == "HEAD" else reply.body
            head += declared_length(reply.body, reply.framing)
            connection.send_fields(stream, head, ends=not body)
            connection.send_body(stream, body, reply.trailers)


def http1_response(reply: Reply, method: str) -> bytes:
    if reply.raw or reply.fault in ("silent", "hang up"):
        return reply.raw
    interim = b"".join(encode(f"HTTP/1.1 {status} Interim", []) for status in reply.interim)
    start, headers = f"HTTP/1.1 {reply.status} Reason", [("x-origin", "1"), *reply.headers]
    head, body = encode_message(start, headers, reply.body, reply.framing, reply.trailers)
    if reply.fault in ("stall", "cut"):
        body = body[:-1]
    return interim + head + (b"" if method == "HEAD" else body)


def ask(port: int, version: Version, case: Case) -> Message:
    """Sends the whole request, and only then reads as much of a response as comes."""
    response = Message()
    with socket.create_connection(("127.0.0.1", port), PATIENCE_SECONDS) as sock:
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        try:
            if version == "2":
                ask_http2(sock, case, response)
            else:
                ask_http1(sock, version, case, response)
        except TimeoutError:
            response.headers = [(":status", "hangs")]
        except BROKEN:
            pass
    return response


def ask_http1(sock: socket.socket, version: Version, case: Case, response: Message) -> None:
    start, headers = f"{case.method} {case.target} HTTP/{version}", [("host", "test")]
    parts = encode_message(start, headers + case.headers, case.body, case.framing, case.trailers)
    sock.sendall(case.raw or b"".join(parts))
    with sock.makefile("rb") as stream:
        while (status := [*read_line(stream).split(" "), ""][1]).startswith("1"):
            response.interim.append(status)
            read_fields(stream)
        response.headers = [(":status", status), *read_fields(stream)]
        if case.method == "HEAD" or status in ("204", "304"):
            response.is_complete = True
        else:
            read_body(stream, response, until_close=True)


def ask_http2(sock: socket.socket, case: Case, response: Message) -> None:
    connection = Http2(sock, is_client=True)
    head = [(":method", case.method), (":scheme", "http"), (":authority", "test")]
    head += [(":path", case.target), *case.headers, *declared_length(case.body, case.framing)]
    connection.send_fields(1, head, ends=not case.body)
    with suppress(H2Error):
        connection.send_body(1, case.body, case.trailers)
    connection.read(response)
