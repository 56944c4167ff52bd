import resource

import node
import pytest


@pytest.fixture(scope="session", autouse=True)
def memory_cap():
    """The node believes that it has 512 MiB. The cap also counts memory that it only reserves."""
    resource.prlimit(node.PID, resource.RLIMIT_DATA, (3 << 30, 3 << 30))


@pytest.fixture
def quiet():
    return node.quiet_clients()
