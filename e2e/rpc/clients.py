"""A gRPC and a Thrift client, made from the IDL files alone, behind one interface.

Requests are keyword arguments and responses are dicts, in which a field that is not set is None.
"""

import base64
import functools
import os
import tempfile
import time
import uuid
from pathlib import Path

import grpc
import thriftpy2
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory
from grpc_tools import protoc
from thriftpy2.protocol import TBinaryProtocolFactory, TCompactProtocolFactory
from thriftpy2.rpc import make_client
from thriftpy2.transport import (
    TBufferedTransportFactory,
    TFramedTransportFactory,
    TTransportException,
)

API = Path(__file__).resolve().parents[2] / "api"
PATIENCE = 120
THRIFT = thriftpy2.load(str(API / "underpin.thrift"), module_name="underpin_thrift")
DIALECTS = [
    (protocol(), transport())
    for protocol in (TBinaryProtocolFactory, TCompactProtocolFactory)
    for transport in (TBufferedTransportFactory, TFramedTransportFactory)
]


def endpoints(protocol):
    return os.environ[f"UNDERPIN_{protocol}"].split(",")


@functools.cache
def service():
    """The service as Google's compiler reads it from the .proto file."""
    with tempfile.NamedTemporaryFile() as out:
        words = ["protoc", f"-I{API}", f"--descriptor_set_out={out.name}"]
        assert protoc.main([*words, "underpin/v1/underpin.proto"]) == 0
        files = descriptor_pb2.FileDescriptorSet.FromString(out.read())
    pool = descriptor_pool.DescriptorPool()
    pool.Add(files.file[0])
    return pool.FindServiceByName("underpin.v1.Underpin")


class Failed(Exception):
    """The outcome is None if the error comes from the client library and not from the server."""

    def __init__(self, code, outcome, message):
        super().__init__(f"{code} ({outcome}): {message}")
        self.code, self.outcome, self.message = code, outcome, message


class Grpc:
    def __init__(self, endpoint, login=None, credentials=None):
        options = [("grpc.max_receive_message_length", 16 << 20)]
        if credentials:
            self.channel = grpc.secure_channel(endpoint, credentials, options)
        else:
            self.channel = grpc.insecure_channel(endpoint, options)
        self.metadata, self.timeout, self.token = [], PATIENCE, None
        if login:
            basic = base64.b64encode(":".join(login).encode()).decode()
            self.metadata.append(("authorization", f"Basic {basic}"))

    def call(self, method, /, **fields):
        stub, request = self._prepare(self.channel.unary_unary, method, fields)
        try:
            response, call = stub.with_call(request, metadata=self.metadata, timeout=self.timeout)
        except grpc.RpcError as error:
            raise grpc_failure(error) from None
        self.token = dict(call.initial_metadata()).get("underpin-token")
        return from_protobuf(response)

    def stream(self, method, /, **fields):
        stub, request = self._prepare(self.channel.unary_stream, method, fields)
        try:
            yield from map(
                from_protobuf, stub(request, metadata=self.metadata, timeout=self.timeout)
            )
        except grpc.RpcError as error:
            raise grpc_failure(error) from None

    @staticmethod
    def _prepare(kind, name, fields):
        method = service().methods_by_name[name]
        request, response = map(
            message_factory.GetMessageClass, (method.input_type, method.output_type)
        )
        path = f"/{service().full_name}/{name}"
        return kind(path, request.SerializeToString, response.FromString), request(**fields)


def grpc_failure(error):
    outcome = dict(error.trailing_metadata() or ()).get("underpin-outcome")
    return Failed(error.code().name, outcome, error.details())


def from_protobuf(value):
    if isinstance(value, str | bytes | int):
        return value
    if not hasattr(value, "DESCRIPTOR"):
        return [from_protobuf(item) for item in value]
    return {
        field.name: None
        if field.has_presence and not value.HasField(field.name)
        else from_protobuf(getattr(value, field.name))
        for field in value.DESCRIPTOR.fields
    }


class Thrift:
    def __init__(self, endpoint, login=None, dialect=DIALECTS[0], **options):
        host, port = endpoint.split(":")
        options |= {"proto_factory": dialect[0], "trans_factory": dialect[1]}
        try:
            self.client = make_client(
                THRIFT.Underpin, host, int(port), timeout=PATIENCE * 1000, **options
            )
        except TTransportException as error:
            raise Failed("UNAVAILABLE", None, str(error)) from None
        if login:
            self.send("Login", *login)

    def send(self, method, *arguments):
        try:
            return from_thrift(getattr(self.client, method)(*arguments))
        except THRIFT.UnderpinError as error:
            outcome = THRIFT.Outcome._VALUES_TO_NAMES[error.outcome].lower().replace("_", "-")
            code = THRIFT.ErrorCode._VALUES_TO_NAMES[error.code]
            raise Failed(code, outcome, error.message) from None
        except (TTransportException, OSError) as error:
            raise Failed("UNAVAILABLE", None, str(error)) from None

    def call(self, method, /, **fields):
        request = getattr(THRIFT.Underpin, f"{method}_args").thrift_spec[1][2]
        return self.send(method, to_thrift(request, fields))

    def stream(self, method, /, **fields):
        yield self.call(method, **fields)
        while responses := self.send(f"{method}Next", PATIENCE * 500):
            yield from responses


def to_thrift(kind, value):
    if isinstance(value, list):
        return [to_thrift(kind[1] if isinstance(kind, tuple) else None, item) for item in value]
    if not isinstance(value, dict):
        return value
    kinds = {spec[1]: spec[2] for spec in kind.thrift_spec.values()}
    return kind(**{name: to_thrift(kinds[name], item) for name, item in value.items()})


def from_thrift(value):
    if isinstance(value, list):
        return [from_thrift(item) for item in value]
    if not hasattr(value, "thrift_spec"):
        return value
    return {spec[1]: from_thrift(getattr(value, spec[1])) for spec in value.thrift_spec.values()}


class Failover:
    """Retries UNAVAILABLE on the next node, as a proxy would, and records the methods it used."""

    def __init__(self, connect, nodes):
        self.connect, self.nodes, self.used = connect, list(nodes), set()
        self.client, self.id, self.sequence = None, uuid.uuid4().hex, 0

    def call(self, method, /, **fields):
        return self._retry(method, lambda: self.client.call(method, **fields))

    def write(self, method, /, **fields):
        self.sequence += 1
        return self.call(method, request_id={"id": self.id, "sequence": self.sequence}, **fields)

    def stream(self, method, /, **fields):
        """Returns the first response, and an iterator over the others."""

        def start():
            responses = self.connect(self.nodes[0]).stream(method, **fields)
            return next(responses), responses

        return self._retry(method, start)

    def _retry(self, method, attempt):
        self.used.add(method)
        deadline = time.monotonic() + PATIENCE
        while True:
            try:
                self.client = self.client or self.connect(self.nodes[0])
                return attempt()
            except Failed as failed:
                if failed.code != "UNAVAILABLE" or time.monotonic() > deadline:
                    raise
            self.client, self.nodes = None, self.nodes[1:] + self.nodes[:1]
            time.sleep(0.05)
