"""Underpin as the storage of Dask and Spark.

`underpin.jobs.dask` and `underpin.jobs.spark` read and write objects, buckets, topics and tables
in parallel. `underpin job run --engine dask|spark` runs its job through this package too.
"""

from underpin.jobs.connection import Connection

__all__ = ["Connection"]
