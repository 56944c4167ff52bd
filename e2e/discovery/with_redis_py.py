"""redis-py in Sentinel or Cluster mode. It prints a line for each write that it has read back.

    python with_redis_py.py sentinel|cluster

UNDERPIN_NODES has the nodes' addresses, and UNDERPIN_CA the certificate to trust if they use TLS.
"""

import itertools
import os
import sys
import time

import redis
from redis.cluster import ClusterNode, RedisCluster
from redis.sentinel import Sentinel

addresses = [address.split(":") for address in os.environ["UNDERPIN_NODES"].split(",")]
nodes = [(host, int(port)) for host, port in addresses]
options = {"socket_timeout": 1}
if ca := os.environ.get("UNDERPIN_CA"):
    options |= {"ssl": True, "ssl_ca_certs": ca}

if sys.argv[1] == "sentinel":
    sentinel = Sentinel(nodes, sentinel_kwargs=options, **options)
    writer, reader = sentinel.master_for("mymaster"), sentinel.slave_for("mymaster")
    assert len(sentinel.discover_slaves("mymaster")) == len(nodes) - 1
else:
    startup = [ClusterNode(host, port) for host, port in nodes]
    writer = reader = RedisCluster(startup_nodes=startup, **options)

for number in itertools.count():
    try:
        writer.set("redis-py", number)
        assert int(reader.get("redis-py")) >= number
        print("done", flush=True)
    except (redis.RedisError, redis.exceptions.RedisClusterException) as error:
        print(repr(error), file=sys.stderr, flush=True)
    time.sleep(0.01)
