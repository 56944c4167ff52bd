"""These tests need a cluster of three nodes, and they kill its leader at the end.

`cargo xtask e2e python_package` starts one and sets UNDERPIN_GRPC and UNDERPIN_LEADER_PID.
"""

import os
import uuid

import pytest

import underpin


@pytest.fixture(scope="session")
def endpoints():
    return os.environ["UNDERPIN_GRPC"]


@pytest.fixture
def client(endpoints):
    with underpin.Client(endpoints, timeout=120) as client:
        yield client


@pytest.fixture
def name():
    return uuid.uuid4().hex


def pytest_collection_modifyitems(items):
    items.sort(key=lambda item: "failover" in item.name)
