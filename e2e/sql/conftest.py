"""The cluster's MySQL ports are in UNDERPIN_MYSQL, and its user root has no password."""

import os
import time

import pymysql
import pytest

PORTS = [int(port) for port in os.environ["UNDERPIN_MYSQL"].split(",")]


def connect(node=0, **options):
    options = {"port": PORTS[node], "user": "root", "autocommit": True, **options}
    return pymysql.connect(host="127.0.0.1", **options)


def rows(connection, statement, arguments=None):
    with connection.cursor() as cursor:
        cursor.execute(statement, arguments)
        return list(cursor.fetchall())


def error_of(call, *arguments, **options):
    with pytest.raises(pymysql.MySQLError) as failure:
        call(*arguments, **options)
    return failure.value.args[0]


def until(condition):
    """Returns the first true result. An error counts as false."""
    deadline = time.monotonic() + 120
    while True:
        try:
            if result := condition():
                return result
        except pymysql.MySQLError:
            if time.monotonic() > deadline:
                raise
        assert time.monotonic() < deadline, "the condition never held"
        time.sleep(0.05)


@pytest.fixture
def database(request):
    """The name of an empty database."""
    name = request.node.originalname[:60]
    with connect() as connection:
        rows(connection, f"DROP DATABASE IF EXISTS {name}")
        rows(connection, f"CREATE DATABASE {name} CHARACTER SET utf8mb4")
    return name


@pytest.fixture
def db(database):
    """A connection to an empty database."""
    with connect(database=database) as connection:
        yield connection
