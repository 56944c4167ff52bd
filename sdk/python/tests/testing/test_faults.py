"""The faults are real: clients see them, and see them end."""

import time

import pytest
import redis

from underpin.testing import ClusterError


def keys(node):
    return redis.Redis.from_url(node.environment["REDIS_URL"], socket_timeout=60)


def eventually(attempt):
    deadline = time.monotonic() + 60
    while True:
        try:
            return attempt()
        except redis.RedisError:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.05)


@pytest.mark.parametrize("number", [1, 2])
def test_a_killed_node_refuses_clients_until_it_is_healed(
    underpin_cluster, underpin_faults, number
):
    victim = underpin_cluster.nodes[number - 1]
    assert keys(victim).incr("n") == 1
    underpin_faults.kill(number)
    with pytest.raises(redis.ConnectionError):
        keys(victim).ping()
    assert victim not in underpin_cluster.running
    assert eventually(lambda: keys(underpin_cluster.leader()).get("n")) == b"1"
    underpin_faults.heal()
    assert keys(victim).get("n") == b"1"


def test_an_isolated_node_fails_writes_and_the_others_go_on(underpin_cluster, underpin_faults):
    leader = underpin_cluster.leader()
    other = next(node for node in underpin_cluster.nodes if node != leader)
    underpin_faults.isolate(leader)
    eventually(lambda: keys(other).set("k", "majority"))
    with pytest.raises(redis.RedisError):
        keys(leader).set("other", "minority")
    assert underpin_cluster.leader() != leader
    underpin_faults.heal()
    assert keys(leader).get("k") == b"majority"


def test_nodes_work_around_one_cut_link(underpin_cluster, underpin_faults):
    leader = underpin_cluster.leader()
    other = next(node for node in underpin_cluster.nodes if node != leader)
    underpin_faults.cut(leader, other)
    eventually(lambda: keys(other).set("k", "v"))
    assert eventually(lambda: keys(leader).get("k")) == b"v"


def test_a_node_that_does_not_exist_is_named(underpin_faults):
    with pytest.raises(ClusterError, match="no node `4`; expected 1 to 3"):
        underpin_faults.kill(4)
