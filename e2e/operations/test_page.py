"""The web page below a path of a reverse proxy, in a real browser."""

import socket

from browser import Browser
from days import SPARE_PORT, succeeds
from servers import Background, Cluster, until


def test_the_page_works_below_a_path(tmp_path):
    with Cluster(tmp_path) as cluster:
        cluster.sql("CREATE DATABASE payroll")
        cluster.s3("PUT", "media")
        cluster.s3("PUT", "media/report.txt", b"text")
        (tmp_path / "balance.toml").write_text(f"""
            [service.node]
            servers = ["{cluster.address("http")}"]
            [[http]]
            listen = "127.0.0.1:{SPARE_PORT}"
            route = [{{ path = "/tools/underpin", service = "node", strip-prefix = true }}]
        """)
        with Background(tmp_path / "log", "balance", "--config", tmp_path / "balance.toml"):
            proxy = ("127.0.0.1", SPARE_PORT)
            until("the proxy", lambda: succeeds(socket.create_connection, proxy))
            with Browser() as browser:
                views = {"": "n1\tup", "sql": "payroll", "files?bucket=media": "report.txt"}
                for view, text in (views | {"sql?part=deadlocks": "There are none"}).items():
                    browser.go(f"http://127.0.0.1:{SPARE_PORT}/tools/underpin/#/{view}")
                    browser.sees(text)
                assert not browser.complaints()
