"""The pytest plugin. It does nothing until a test or a setting asks for the cluster."""

from collections.abc import Iterator
from typing import Any

import pytest

from underpin.testing import Cluster, ClusterError, Faults

_CLUSTER = pytest.StashKey[Cluster]()
# Whether no fixture that outlives a test has been set up or torn down since the checkpoint.
_HAS_CHECKPOINT = pytest.StashKey[bool]()


@pytest.fixture(scope="session")
def underpin_cluster(pytestconfig: pytest.Config) -> Cluster:
    """The session's cluster. Its variables, such as DATABASE_URL, are in os.environ.

    The changes of each test that depends on it are undone after that test.
    """
    try:
        return _cluster(pytestconfig)
    except ClusterError as error:
        raise pytest.fail.Exception(str(error), pytrace=False) from None


@pytest.fixture
def underpin_faults(underpin_cluster: Cluster) -> Iterator[Faults]:
    """Kills nodes and cuts links. The cluster is healed after the test."""
    yield underpin_cluster.faults
    underpin_cluster.faults.heal()


@pytest.fixture(autouse=True)
def _underpin_reset(request: pytest.FixtureRequest) -> Iterator[None]:
    """It is set up after the fixtures of wider scopes, so their data is in the checkpoint."""
    config = request.config
    if "underpin_cluster" not in request.fixturenames and not config.getini("underpin_autouse"):
        yield
        return
    cluster = _cluster(config)
    if not config.getini("underpin_reset") or request.node.get_closest_marker("underpin_no_reset"):
        config.stash[_HAS_CHECKPOINT] = False
        yield
        return
    if not config.stash.get(_HAS_CHECKPOINT, False):
        cluster.checkpoint()
        config.stash[_HAS_CHECKPOINT] = True
    yield
    cluster.reset()


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addini("underpin_init", "the file or folder that sets the cluster up, as for --init")
    parser.addini("underpin_nodes", "the number of nodes", default="3")
    parser.addini("underpin_database", "the database in DATABASE_URL", default="dev")
    parser.addini("underpin_reset", "undo the changes of each test", "bool", default=True)
    about = "start the cluster before any conftest.py is imported, and use it for all tests"
    parser.addini("underpin_autouse", about, "bool", default=False)


@pytest.hookimpl(tryfirst=True)
def pytest_load_initial_conftests(early_config: pytest.Config) -> None:
    if early_config.getini("underpin_autouse") and not early_config.known_args_namespace.help:
        try:
            _cluster(early_config)
        except ClusterError as error:
            raise pytest.UsageError(str(error)) from None


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "underpin_no_reset: keep this test's changes in the cluster")


@pytest.hookimpl(tryfirst=True)
def pytest_fixture_setup(
    fixturedef: "pytest.FixtureDef[Any]", request: pytest.FixtureRequest
) -> None:
    if fixturedef.scope != "function":
        request.config.stash[_HAS_CHECKPOINT] = False


def pytest_fixture_post_finalizer(
    fixturedef: "pytest.FixtureDef[Any]", request: pytest.FixtureRequest
) -> None:
    pytest_fixture_setup(fixturedef, request)


def _cluster(config: pytest.Config) -> Cluster:
    if _CLUSTER not in config.stash:
        init, nodes = config.getini("underpin_init"), str(config.getini("underpin_nodes"))
        if not nodes.isdecimal():
            raise ClusterError(f"underpin_nodes is {nodes!r}, expected a number from 1 to 9")
        folder = config.inipath.parent if config.inipath else config.rootpath
        cluster = Cluster(init and folder / init, int(nodes), config.getini("underpin_database"))
        config.stash[_CLUSTER] = cluster
        config.add_cleanup(cluster.close)
        variables = pytest.MonkeyPatch()
        config.add_cleanup(variables.undo)
        for name in cluster._foreign:
            variables.delenv(name, raising=False)
        for name, value in cluster.environment.items():
            variables.setenv(name, value)
    return config.stash[_CLUSTER]
