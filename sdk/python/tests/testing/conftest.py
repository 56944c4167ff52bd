"""The plugin's own tests. `cargo xtask deep tests packages` runs them."""

import os
from urllib.parse import urlsplit

import pymysql
import pytest

pytest_plugins = ["pytester"]


@pytest.fixture(scope="session")
def connect(underpin_cluster):
    def connect(environment=os.environ, **options):
        url = urlsplit(environment["DATABASE_URL"])
        place = {"host": url.hostname, "port": url.port, "database": url.path[1:]}
        return pymysql.connect(user=url.username, ssl_disabled=True, **place, **options)

    return connect


@pytest.fixture(scope="session")
def sql(connect):
    """One connection, which must survive all resets."""
    with connect(autocommit=True) as connection:

        def run(*statements):
            with connection.cursor() as cursor:
                for statement in statements:
                    cursor.execute(statement)
                return cursor.fetchall()

        yield run
