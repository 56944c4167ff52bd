"""HTTP/1 and HTTP/2 on plain sockets, without the corrections that a library would make."""

import socket
from collections.abc import Iterator
from dataclasses import dataclass, field
from io import BufferedReader

import h2.events
from cases import Fields, Framing
from h2.config import H2Configuration
from h2.connection import H2Connection


@dataclass
class Message:
    """A request or a response as it arrived. The start line is in pseudo-headers."""

    headers: Fields = field(default_factory=list)
    body: bytes = b""
    trailers: Fields = field(default_factory=list)
    interim: list[str] = field(default_factory=list)
    is_complete: bool = False

    def get(self, name: str) -> str:
        return ", ".join(value for known, value in self.headers if known == name)


def encode(start: str, fields: Fields) -> bytes:
    lines = [start, *(f"{name}: {value}" for name, value in fields), "", ""]
    return "\r\n".join(lines).encode("latin-1")


def encode_message(
    start: str, headers: Fields, body: bytes, framing: Framing, trailers: Fields
) -> tuple[bytes, bytes]:
    """The head and the framed body of an HTTP/1 message."""
    if framing == "stream":
        chunk = b"%x\r\n%b\r\n" % (len(body), body) if body else b""
        head = encode(start, [*headers, ("transfer-encoding", "chunked")])
        return head, chunk + encode("0", trailers)
    return encode(start, headers + declared_length(body, framing)), body


def declared_length(body: bytes, framing: Framing) -> Fields:
    return [("content-length", str(len(body)))] if framing == "length" else []


def read_line(stream: BufferedReader) -> str:
    line = stream.readline()
    if not line.endswith(b"\n"):
        raise EOFError
    return line.decode("latin-1").rstrip("\r\n")


def read_fields(stream: BufferedReader) -> Fields:
    pairs = (line.partition(":") for line in iter(lambda: read_line(stream), ""))
    return [(name.lower(), value.strip(" \t")) for name, _, value in pairs]


def read_body(stream: BufferedReader, message: Message, *, until_close: bool) -> None:
    if message.get("transfer-encoding"):
        while size := int(read_line(stream).split(";")[0], 16):
            message.body += stream.read(size)
            read_line(stream)
        message.trailers = read_fields(stream)
    elif length := message.get("content-length"):
        message.body = stream.read(int(length))
        if len(message.body) < int(length):
            raise EOFError
    elif until_close:
        message.body = stream.read()
    message.is_complete = True


class Http2:
    """One side of an HTTP/2 connection that carries one stream at a time."""

    def __init__(self, sock: socket.socket, *, is_client: bool) -> None:
        config = H2Configuration(
            client_side=is_client,
            validate_inbound_headers=False,
            validate_outbound_headers=False,
            normalize_inbound_headers=False,
            normalize_outbound_headers=False,
        )
        self.sock, self.state = sock, H2Connection(config)
        self.events: list[h2.events.Event] = []
        self.state.initiate_connection()
        self.flush()

    def flush(self) -> None:
        self.sock.sendall(self.state.data_to_send())

    def receive(self) -> None:
        data = self.sock.recv(65536)
        if not data:
            raise EOFError
        self.events += self.state.receive_data(data)
        self.flush()

    def send_fields(self, stream: int, fields: Fields, *, ends: bool = False) -> None:
        encoded = [(name.encode("latin-1"), value.encode("latin-1")) for name, value in fields]
        self.state.send_headers(stream, encoded, end_stream=ends)
        self.flush()

    def send_body(self, stream: int, body: bytes, trailers: Fields) -> None:
        while body:
            size = min(self.state.local_flow_control_window(stream), 16384, len(body))
            if size == 0:
                self.receive()
                continue
            self.state.send_data(stream, body[:size], size == len(body) and not trailers)
            body = body[size:]
            self.flush()
        if trailers:
            self.send_fields(stream, trailers, ends=True)

    def read(self, message: Message) -> int:
        """Reads one message to its end or its reset, and returns its stream."""
        for event in self.each_event():
            match event:
                case h2.events.RequestReceived() | h2.events.ResponseReceived():
                    message.headers = decoded(event.headers)
                case h2.events.InformationalResponseReceived():
                    message.interim.append(dict(decoded(event.headers))[":status"])
                case h2.events.TrailersReceived():
                    message.trailers = decoded(event.headers)
                case h2.events.DataReceived():
                    message.body += event.data
                    self.state.acknowledge_received_data(
                        event.flow_controlled_length, event.stream_id
                    )
                    self.flush()
                case h2.events.StreamEnded() | h2.events.StreamReset():
                    message.is_complete = isinstance(event, h2.events.StreamEnded)
                    return event.stream_id
        raise EOFError

    def each_event(self) -> Iterator[h2.events.Event]:
        while True:
            while self.events:
                yield self.events.pop(0)
            self.receive()


def decoded(fields: object) -> Fields:
    assert isinstance(fields, list)
    return [(name.decode("latin-1"), value.decode("latin-1")) for name, value in fields]
