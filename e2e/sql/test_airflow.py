"""Apache Airflow, from the virtual environment in UNDERPIN_AIRFLOW."""

import os
import signal
import socket
import subprocess
import time
from pathlib import Path

from conftest import PORTS, rows

PROGRAMS = Path(os.environ["UNDERPIN_AIRFLOW"]) / "bin"
DAG = """
from airflow.sdk import dag, task

@dag(schedule="@once", is_paused_upon_creation=False)
def sums():
    @task
    def double(number):
        return 2 * number

    @task
    def total(numbers):
        return sum(numbers)

    total(double.expand(number=[1, 2, 3]))

sums()
"""


def test_a_scheduler_runs_a_dag_after_all_migrations(db, database, tmp_path):
    with socket.create_server(("127.0.0.1", 0)) as probe:
        port = probe.getsockname()[1]
    (tmp_path / "dags").mkdir()
    (tmp_path / "dags/sums.py").write_text(DAG)
    address = f"mysql+mysqldb://root@127.0.0.1:{PORTS[0]}/{database}"
    environment = {
        "PATH": f"{PROGRAMS}:{os.environ['PATH']}",
        "HOME": str(tmp_path),
        "AIRFLOW_HOME": str(tmp_path),
        "AIRFLOW__DATABASE__SQL_ALCHEMY_CONN": f"{address}?client_flag=65536",
        "AIRFLOW__CORE__LOAD_EXAMPLES": "False",
        "AIRFLOW__CORE__PARALLELISM": "2",
        "AIRFLOW__API__BASE_URL": f"http://127.0.0.1:{port}",
    }
    migrate = ["airflow", "db", "migrate", "--use-migration-files"]
    subprocess.run(migrate, env=environment, check=True)
    commands = [
        f"api-server -H 127.0.0.1 -p {port}",
        "dag-processor",
        "scheduler --skip-serve-logs",
    ]
    servers = []
    try:
        for command in commands:
            words = ["airflow", *command.split()]
            servers.append(subprocess.Popen(words, env=environment, start_new_session=True))
            wait_for(servers, lambda: is_listening(port))
        wait_for(servers, lambda: rows(db, "SELECT 1 FROM dag_run WHERE end_date IS NOT NULL"))
    finally:
        for server in servers:
            os.killpg(server.pid, signal.SIGKILL)
    assert rows(db, "SELECT state FROM task_instance") == [("success",)] * 4
    assert ("12",) in rows(db, "SELECT value FROM xcom_v2")


def is_listening(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def wait_for(servers, condition):
    deadline = time.monotonic() + 600
    while not condition():
        assert time.monotonic() < deadline and all(it.poll() is None for it in servers)
        time.sleep(0.5)
