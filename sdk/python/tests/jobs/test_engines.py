"""Real Dask and Spark read what a node stores, and write it back under other names."""

import os
import subprocess
import sys

import dask.bag
import distributed
import pyspark.sql
import pytest

import underpin.jobs.dask
from underpin import Refused
from underpin.jobs import Connection
from underpin.jobs.spark import UnderpinDataSource

URL = os.environ["UNDERPIN_HTTP"]
CONNECTION = Connection(URL)
ORDERS = [(-5, "it's \\ é", b"\xff\x00", 1.5), (7, None, None, None)] + [
    (n, f"note {n}", b"", 0.25) for n in range(10, 2500)
]


def cli(*words, stdin=b""):
    command = [os.environ["BIN"], *words]
    return subprocess.run(command, input=stdin, stdout=subprocess.PIPE, check=True).stdout


def sql(text):
    answer = CONNECTION.json("/v1/sql", {"sql": text})
    assert answer["error"] is None
    return answer["results"][-1].get("rows")


class Dask:
    name = "dask"

    def read(self, url):
        return underpin.jobs.dask.read(CONNECTION, url).compute()

    def copy(self, source, target):
        underpin.jobs.dask.write(CONNECTION, target, underpin.jobs.dask.read(CONNECTION, source))

    def write_with_retries(self, make_rows, target):
        class Rows:
            def __iter__(self):
                return make_rows(None)

        bag = dask.bag.from_delayed([dask.delayed(Rows)()])
        with dask.annotate(retries=1), dask.config.set({"optimization.fuse.active": False}):
            underpin.jobs.dask.write(CONNECTION, target, bag)


class Spark:
    name = "spark"

    def __init__(self, session):
        self.session = session

    def load(self, url):
        return self.session.read.format("underpin").option("urls", URL).load(url)

    def read(self, url):
        return [row.asDict() for row in self.load(url).collect()]

    def copy(self, source, target):
        self.load(source).write.format("underpin").option("urls", URL).mode("append").save(target)

    def write_with_retries(self, make_rows, target):
        rows = self.session.sparkContext.parallelize([0], 1).flatMap(make_rows)
        writer = self.session.createDataFrame(rows, "value binary").write.format("underpin")
        writer.option("urls", URL).mode("append").save(target)


@pytest.fixture(scope="module", params=["dask", "spark"])
def engine(request):
    if request.param == "dask":
        local = {"threads_per_worker": 1, "host": "127.0.0.1", "dashboard_address": None}
        with distributed.Client(n_workers=2, **local):
            yield Dask()
        return
    os.environ["PYSPARK_PYTHON"] = sys.executable
    builder = pyspark.sql.SparkSession.builder.master("local[2,2]")
    with builder.config("spark.ui.enabled", "false").getOrCreate() as session:
        session.dataSource.register(UnderpinDataSource)
        yield Spark(session)


def test_objects(engine):
    folder = f"s3://data/{engine.name}/"
    engine.copy("s3://data/in", folder)
    listed = cli("fs", "ls", "-r", folder).split()
    names = [word.decode().removeprefix(folder) for word in listed if word.startswith(b"s3:")]
    assert names == ["_SUCCESS", "part-00000", "part-00001", "part-00002"]
    with open("all", "rb") as expected:
        assert cli("fs", "cat", *(folder + name for name in names)) == expected.read()
    with pytest.raises(Exception if engine.name == "spark" else Refused, match="not empty"):
        engine.copy("s3://data/in", folder)


def test_a_bucket(engine):
    cli("kv", "set", "user*:1", "one")
    cli("kv", "set", "users:2", "two")
    assert engine.read("kv://0/user*") == [{"key": b"user*:1", "value": b"one"}]
    engine.copy("kv://0/user*", f"kv://0/{engine.name}:")
    assert cli("kv", "get", f"{engine.name}:user*:1").strip() == b"one"


def test_a_topic(engine):
    source, target = f"{engine.name}-in", f"{engine.name}-out"
    values = [b"%d" % n for n in range(1000)]
    cli("topic", "create", source, "--partitions", "1")
    cli("topic", "create", target, "--partitions", "3")
    cli("topic", "produce", source, stdin=b"\n".join(values))
    records = engine.read(f"topic://{source}?from=5&to=8")
    assert [(it["offset"], it["value"]) for it in records] == [(5, b"5"), (6, b"6"), (7, b"7")]
    engine.copy(f"topic://{source}", f"topic://{target}")
    assert sorted(it["value"] for it in engine.read(f"topic://{target}")) == sorted(values)


def test_null_and_empty_stay_apart(engine):
    source, target = f"{engine.name}-nulls", f"{engine.name}-nulls-out"
    for topic in [source, target]:
        cli("topic", "create", topic, "--partitions", "1")
    records = [{"key": None, "value": ""}, {"key": "", "value": None}]
    CONNECTION.json(f"/v1/topics/{source}/records", {"records": records})
    engine.copy(f"topic://{source}", f"topic://{target}")
    copied = [(it["key"], it["value"]) for it in engine.read(f"topic://{target}")]
    assert copied == [(None, b""), (b"", None)]
    for url, why in [(f"s3://data/{source}/", "null and empty"), ("kv://0/n:", "key is null")]:
        with pytest.raises(Exception, match=why):
            engine.copy(f"topic://{source}", url)


def test_a_table(engine):
    name = engine.name
    columns = "(id BIGINT PRIMARY KEY, note VARCHAR(50), data VARBINARY(9), price DOUBLE)"
    sql(f"CREATE DATABASE {name}")
    sql(f"CREATE TABLE {name}.orders {columns}; CREATE TABLE {name}.copied {columns}")
    rows = ", ".join(f"({n}, 'note {n}', '', 0.25)" for n in range(10, 2500))
    first = r"(-5, 'it''s \\ é', X'FF00', 1.5), (7, NULL, NULL, NULL)"
    sql(f"INSERT INTO {name}.orders VALUES {first}, {rows}")
    assert [tuple(row.values()) for row in engine.read(f"sql://{name}/orders")] == ORDERS
    engine.copy(f"sql://{name}/orders", f"sql://{name}/copied")
    assert sql(f"SELECT * FROM {name}.copied") == sql(f"SELECT * FROM {name}.orders")


def test_a_value_with_a_newline_is_not_written_as_two_rows(engine):
    cli("kv", "set", "lines:1", "one\ntwo")
    with pytest.raises(Exception, match="another row"):
        engine.copy("kv://0/lines:", f"s3://data/{engine.name}-lines/")


def test_a_task_that_is_run_again_appends_nothing_twice(engine, tmp_path):
    topic, marker = f"{engine.name}-retried", tmp_path / "failed"
    cli("topic", "create", topic, "--partitions", "1")

    def fail_once(_):
        for number in range(30_000):
            if number == 25_000 and not marker.exists():
                marker.touch()
                raise OSError("the first attempt fails")
            yield {"value": b"%d" % number}

    with pytest.raises(Exception, match="started again"):
        engine.write_with_retries(fail_once, f"topic://{topic}")
    values = [it["value"] for it in engine.read(f"topic://{topic}")]
    assert len(values) == len(set(values))
