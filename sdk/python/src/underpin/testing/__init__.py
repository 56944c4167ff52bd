"""A temporary cluster for your tests. With pytest, use the fixtures of `underpin.testing.plugin`.

with Cluster(init="tests/init") as cluster:
    cluster.checkpoint()
    run_a_test(cluster.environment["DATABASE_URL"])
    cluster.reset()
"""

from underpin.testing._api import ClusterError
from underpin.testing.cluster import Cluster, Faults, Node

__all__ = ["Cluster", "ClusterError", "Faults", "Node"]
