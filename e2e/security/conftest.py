import pytest
from cluster import Cluster


@pytest.fixture
def make(tmp_path):
    """Makes clusters, and stops them after the test."""
    made = []

    def make(name="cluster", **options):
        made.append(Cluster(tmp_path / name, **options))
        return made[-1]

    yield make
    for cluster in made:
        cluster.close()
