"""Word count and sort of a local file, as the users of Spark and Dask write them.

Usage: engines.py ENGINE JOB CORES INPUT OUTPUT
"""

import sys
from collections import Counter
from collections.abc import Iterable
from pathlib import Path


def on_spark(job: str, cores: int, source: str, target: str) -> None:
    """Data frames run in the JVM, which is much faster than Python functions on an RDD."""
    from pyspark.sql import SparkSession
    from pyspark.sql import functions as sql

    builder = SparkSession.builder.master(f"local[{cores}]").config("spark.ui.enabled", "false")
    builder = builder.config("spark.driver.memory", "4g")
    with builder.config("spark.ui.showConsoleProgress", "false").getOrCreate() as spark:
        lines = spark.read.text(source)
        if job == "sort":
            lines.orderBy("value").write.text(target)
        else:
            words = lines.select(sql.explode(sql.split("value", " ")).alias("word"))
            counts = words.groupBy("word").count()
            counts.select(sql.concat_ws("\t", "word", "count")).write.text(target)


def count_words(lines: Iterable[str]) -> Counter[str]:
    return Counter(" ".join(lines).split())


def add_counts(parts: Iterable[Counter[str]]) -> Counter[str]:
    total: Counter[str] = Counter()
    for part in parts:
        total.update(part)
    return total


def on_dask(job: str, cores: int, source: str, target: str) -> None:
    """Counting needs processes. Sorting runs in Arrow, for which threads are faster."""
    import dask.bag
    import dask.dataframe

    if job == "sort":
        lines = dask.dataframe.read_csv(
            source, sep="\t", names=["line"], dtype="string[pyarrow]", na_filter=False
        )
        lines.sort_values("line").to_csv(f"{target}/part-*", header=False, index=False)
    else:
        counts = dask.bag.read_text(source, blocksize="32MiB").reduction(count_words, add_counts)
        counted = counts.compute(scheduler="processes", num_workers=cores, chunksize=1)
        Path(target).mkdir()
        Path(target, "part").write_text("".join(f"{it}\t{n}\n" for it, n in counted.items()))


if __name__ == "__main__":
    engine, job, cores, source, target = sys.argv[1:]
    {"spark": on_spark, "dask": on_dask}[engine](job, int(cores), source, target)
