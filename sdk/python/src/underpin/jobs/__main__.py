"""Runs a job on Dask or Spark. `underpin job run --engine` sends it as JSON on standard input."""

import heapq
import json
import os
import re
import sys
from typing import Any

from underpin.jobs._tasks import Shuffled, Tasks

_PLAN_FORMATS = (1, 2)


def _sorted_partitions(tasks: Tasks, task: int) -> list[list[Shuffled]]:
    partitions: list[list[Shuffled]] = [[] for _ in range(tasks.reducers)]
    for line in sorted(tasks.map_for_reducers(task)):
        partitions[line[0]].append(line)
    return partitions


def _merge_and_reduce(tasks: Tasks, task: int, *runs: list[Shuffled]) -> int:
    return tasks.reduce_to_part(task, heapq.merge(*runs))


def _on_dask(tasks: Tasks, scheduler: str | None, slots: int) -> int:
    import dask
    import distributed

    shared, delayed = dask.delayed(tasks), dask.delayed
    if tasks.reducers == 0:
        parts = [delayed(Tasks.map_to_part)(shared, task) for task in range(tasks.maps)]
    else:
        maps = [delayed(_sorted_partitions)(shared, task) for task in range(tasks.maps)]
        parts = [
            delayed(_merge_and_reduce)(shared, task, *(it[task] for it in maps))
            for task in range(tasks.reducers)
        ]
    local: dict[str, Any] = {
        "n_workers": slots,
        "threads_per_worker": 1,
        "host": "127.0.0.1",
        "dashboard_address": None,
    }
    with distributed.Client(scheduler) if scheduler else distributed.Client(**local) as client:
        return int(sum(client.gather(client.compute(parts, retries=tasks.attempts - 1))))


def _on_spark(tasks: Tasks, master: str | None, slots: int) -> int:
    os.environ.setdefault("PYSPARK_PYTHON", sys.executable)
    import pyspark

    # A local master takes the number of attempts only from its name.
    local = re.fullmatch(r"local(?:\[\s*(\d+|\*)\s*\])?", master or f"local[{slots}]")
    name = f"local[{local[1] or 1},{tasks.attempts}]" if local else master
    settings = pyspark.SparkConf().setAppName("underpin").setMaster(name)
    settings.set("spark.task.maxFailures", str(tasks.attempts))
    settings.set("spark.ui.showConsoleProgress", "false")
    if not master:
        os.environ.setdefault("SPARK_LOCAL_IP", "127.0.0.1")
        settings.set("spark.ui.enabled", "false")
    with pyspark.SparkContext(conf=settings) as spark:
        maps = spark.parallelize(range(tasks.maps), max(tasks.maps, 1))
        if tasks.reducers == 0:
            return int(maps.map(tasks.map_to_part).sum())
        lines = maps.flatMap(tasks.map_for_reducers).map(lambda line: (line, None))
        shuffled = lines.repartitionAndSortWithinPartitions(tasks.reducers, lambda line: line[0])
        parts = shuffled.keys().mapPartitionsWithIndex(lambda n, it: [tasks.reduce_to_part(n, it)])
        return int(parts.sum())


def main() -> None:
    request = json.load(sys.stdin)
    if request["plan"]["format"] not in _PLAN_FORMATS:
        sys.exit("this package is too old for the job: upgrade it with pip")
    engine = request["engine"]
    run = {"dask": _on_dask, "spark": _on_spark}[engine]
    try:
        lines = run(Tasks(request), request["scheduler"], request["slots"])
    except ImportError as error:
        sys.exit(f"{error}: run `pip install 'underpin[{engine}]'`")
    except Exception as error:
        # Spark wraps a task's error in pages of Java's stack traces.
        cause = re.search(r"underpin\.[\w.]+: (.*?)\n\s*\tat ", str(error), re.DOTALL)
        sys.exit(cause[1] if cause else f"{type(error).__name__}: {str(error)[:3000]}")
    print(f"reporter:counter:job,output_lines,{lines}", file=sys.stderr)


if __name__ == "__main__":
    main()
