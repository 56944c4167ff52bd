"""DTM's gRPC API with grpcio, as client and as participant. Messages are encoded by hand."""

import json
import os
from concurrent.futures import ThreadPoolExecutor

import grpc
from support import until

calls = []


def encode(*fields):
    """Length-delimited fields, as (number, text or bytes), each shorter than 16 KiB."""
    out = b""
    for number, value in fields:
        data = value.encode() if isinstance(value, str) else value
        size = len(data)
        out += bytes([number << 3 | 2, *([size] if size < 128 else [size & 127 | 128, size >> 7])])
        out += data
    return out


class Bank(grpc.GenericRpcHandler):
    def service(self, details):
        def branch(payload, context):
            told = dict(context.invocation_metadata())
            calls.append((told["dtm-gid"], told["dtm-branch_id"], told["dtm-op"], payload))
            if details.method == "/bank.Bank/Refuse":
                context.abort(grpc.StatusCode.ABORTED, "FAILURE")
            return b""

        return grpc.unary_unary_rpc_method_handler(branch)


server = grpc.server(ThreadPoolExecutor(2), [Bank()])
bank = f"127.0.0.1:{server.add_insecure_port('127.0.0.1:0')}/bank.Bank"
server.start()
channel = grpc.insecure_channel(os.environ["UNDERPIN_GRPC"])


def dtm(method, *fields):
    try:
        return channel.unary_unary(f"/dtmgimp.Dtm/{method}")(encode(*fields), timeout=120)
    except grpc.RpcError as error:
        return error.code()


gid = dtm("NewGid")[2:].decode()
steps = [{"action": f"{bank}/{name}", "compensate": f"{bank}/Undo"} for name in ["Out", "Refuse"]]
# WaitResult, and a RequestTimeout of 60 seconds.
options = b"\x08\x01\x30\x3c"
saga = [(1, gid), (2, "saga"), (3, options), (5, b"\xff"), (5, b""), (7, json.dumps(steps))]
assert dtm("Submit", *saga) == grpc.StatusCode.ABORTED
expected = [("01", "action", b"\xff"), ("02", "action", b"")]
expected += [("02", "compensate", b""), ("01", "compensate", b"\xff")]
assert calls == [(gid, *call) for call in expected], calls

tcc = [(1, "t"), (2, "tcc")]
urls = [(5, encode((1, op), (2, f"{bank}/Out"))) for op in ["confirm", "cancel"]]
assert dtm("Prepare", *tcc) == b""
assert dtm("RegisterBranch", *tcc, (3, "01"), *urls, (6, b"30")) == b""
assert dtm("Submit", *tcc) == b""
until("the confirm", lambda: ("t", "01", "confirm", b"30") in calls)
assert dtm("Abort", *tcc) == grpc.StatusCode.ABORTED

assert dtm("Subscribe", (1, "paid"), (2, f"{bank}/Out")) == b""
assert dtm("Submit", (1, "m"), (2, "msg"), (5, b"7"), (7, '[{"action": "topic://paid"}]')) == b""
until("the message", lambda: ("m", "01", "action", b"7") in calls)
assert [dtm("DeleteTopic", (1, "paid")) for _ in range(2)] == [b"", grpc.StatusCode.ABORTED]

flow = [(1, "w"), (2, "workflow"), (4, '{"name": "ship"}'), (6, f"{bank}/Out")]
assert dtm("PrepareWorkflow", *flow) == encode((1, encode((1, "w"), (2, "prepared"))))
assert dtm("Submit", (2, "saga")) == grpc.StatusCode.INVALID_ARGUMENT
assert dtm("Commit") == grpc.StatusCode.UNIMPLEMENTED
server.stop(0)
