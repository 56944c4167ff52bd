"""Objects, buckets, topics and tables as Dask bags of dictionaries.

bag = underpin.jobs.dask.read(Connection("http://db1:8080"), "sql://shop/orders")
"""

from typing import Any

import dask
import dask.bag

from underpin.jobs._sinks import Sink
from underpin.jobs._sources import Partition, open_source
from underpin.jobs.connection import Connection


def read(connection: Connection, url: str) -> Any:
    """A bag with one dictionary for each line, key, record or row."""
    source = open_source(connection, url)
    names = [name for name, _ in source.columns]
    parts = [dask.delayed(_load)(names, partition) for partition in source.partitions]
    return dask.bag.from_delayed(parts) if parts else dask.bag.from_sequence([])


def write(connection: Connection, url: str, bag: Any) -> None:
    """Computes a bag of dictionaries and stores it."""
    sink = Sink(connection, url)
    try:
        parts = dask.compute(*map(dask.delayed(sink.write), bag.to_delayed()))
    except BaseException:
        sink.abort()
        raise
    sink.commit(parts)


def _load(names: list[str], partition: Partition) -> list[dict[str, Any]]:
    return [dict(zip(names, row, strict=True)) for row in partition()]
