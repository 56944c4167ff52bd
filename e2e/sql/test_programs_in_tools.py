"""Published programs that need triggers. The schema of Debian's zabbix-server-mysql is in the file
ZABBIX_SCHEMA."""

import gzip
import os
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor
from random import Random

from conftest import PORTS, connect, rows


def test_the_schema_of_zabbix_loads_and_logs_changes(db, database):
    client = ["mariadb", "--no-defaults", "-h127.0.0.1", f"-P{PORTS[0]}", "-uroot", database]
    with gzip.open(os.environ["ZABBIX_SCHEMA"]) as file:
        schema = file.read()
    subprocess.run(client, input=schema, check=True)
    assert len(rows(db, "SHOW TRIGGERS")) == schema.lower().count(b"create trigger") > 0
    rows(db, "INSERT INTO hosts (hostid, host, name, description) VALUES (1, 'h', 'web', '')")
    assert rows(db, "SELECT name_upper FROM hosts") == [("WEB",)]


def test_pt_online_schema_change_alters_a_table_under_writes(db, database):
    rows(db, "CREATE TABLE t (id INT PRIMARY KEY, a INT NOT NULL)")
    expected = dict.fromkeys(range(2000), 0)
    rows(db, "INSERT INTO t VALUES " + ",".join(f"({key}, 0)" for key in expected))
    is_done = threading.Event()

    def write():
        random, count = Random(1), 0
        with connect(database=database) as writer:
            while not is_done.wait(0.01):
                key, count = random.randrange(2200), count + 1
                if key not in expected:
                    rows(writer, f"INSERT INTO t (id, a) VALUES ({key}, {count})")
                    expected[key] = count
                elif count % 3:
                    rows(writer, f"UPDATE t SET a = a + 1 WHERE id = {key}")
                    expected[key] += 1
                else:
                    rows(writer, f"DELETE FROM t WHERE id = {key}")
                    del expected[key]
        return count

    command = ["pt-online-schema-change", "--no-version-check", "--execute", "--chunk-size=100"]
    command += ["--alter=MODIFY a BIGINT NOT NULL, ADD b INT DEFAULT 5"]
    command += [f"h=127.0.0.1,P={PORTS[0]},u=root,D={database},t=t"]
    with ThreadPoolExecutor() as pool:
        writes = pool.submit(write)
        done = subprocess.run(command, text=True, capture_output=True, check=False)
        is_done.set()
        assert done.returncode == 0, done.stdout + done.stderr
        assert writes.result() > 0
    assert rows(db, "SELECT * FROM t ORDER BY id") == [
        (*row, 5) for row in sorted(expected.items())
    ]
    assert (rows(db, "SHOW TABLES"), rows(db, "SHOW TRIGGERS")) == ([("t",)], [])
