"""What gRPC and Thrift clients see when their node gets SIGTERM."""

import os
import signal

import pytest
from clients import PATIENCE, Grpc, Thrift, endpoints
from grpc_health.v1 import health_pb2, health_pb2_grpc
from thriftpy2.thrift import TApplicationException


def test_running_calls_go_on_and_new_ones_are_refused():
    node, thrift = Grpc(endpoints("GRPC")[0]), Thrift(endpoints("THRIFT")[0])
    thrift.call("Get", key=b"key")
    changes = node.stream("Watch", key=b"key")
    next(changes)
    health = health_pb2_grpc.HealthStub(node.channel).Watch(
        health_pb2.HealthCheckRequest(), PATIENCE
    )
    assert any(response.status == response.SERVING for response in health)

    os.kill(int(os.environ["UNDERPIN_LEADER_PID"]), signal.SIGTERM)
    *_, last = health
    assert last.status == last.NOT_SERVING
    with pytest.raises(TApplicationException, match="is stopping"):
        thrift.call("Put", key=b"key", value=b"refused")
    Grpc(endpoints("GRPC")[1]).call("Put", key=b"key", value=b"accepted")
    first = next(event for response in changes for event in response["events"])
    assert first["value"] == b"accepted"
