"""One user's slow or abandoned requests refuse nobody else."""

import http.client
import socket
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import urlsplit

import pymysql
import pytest
from cluster import HOST, PATIENCE, until

MIB = 1 << 20


def begin_download(link):
    """Gets the head of the answer, and leaves its body waiting."""
    url, client = urlsplit(link), socket.socket()
    client.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 64 << 10)
    client.settimeout(PATIENCE)
    client.connect((HOST, url.port))
    client.sendall(f"GET {url.path}?{url.query} HTTP/1.1\r\nHost: {url.netloc}\r\n\r\n".encode())
    answer = http.client.HTTPResponse(client)
    answer.begin()
    return answer


def test_slow_downloads_are_served_and_leave_room_for_an_upload(make):
    cluster = make().start()
    for name in ["greedy", "modest"]:
        cluster.add_user(name, "%S~files:*")
    greedy, modest, at = cluster.s3("greedy"), cluster.s3("modest"), {"Bucket": "films"}
    greedy.create_bucket(**at)
    greedy.put_object(**at, Key="long", Body=bytes(16 * MIB))
    link = greedy.generate_presigned_url("get_object", at | {"Key": "long"})
    with ThreadPoolExecutor(20) as pool:
        answers = list(pool.map(begin_download, [link] * 120))
        assert [it.status for it in answers].count(200) == 120
        assert len(answers.pop().read()) == 16 * MIB
        modest.put_object(**at, Key="short", Body=bytes(8 * MIB))
        answers += pool.map(begin_download, [link] * 140)
    assert {it.status for it in answers} == {200, 503}
    modest.put_object(**at, Key="short", Body=bytes(8 * MIB))


@pytest.mark.parametrize("step", ["SET @n = 1", "DO SLEEP(1000)", "REPLACE INTO t VALUES (1)"])
def test_a_procedure_ends_when_its_client_has_left(make, step):
    cluster = make().start()
    watcher, client = cluster.sql(), cluster.sql()
    for statement in ["CREATE DATABASE d", "USE d", "CREATE TABLE t (n INT PRIMARY KEY)"]:
        client.execute(statement)
    client.execute(f"CREATE PROCEDURE p() LOOP {step}; END LOOP")
    connection = client.connection
    own = f"SELECT 1 FROM information_schema.PROCESSLIST WHERE ID = {connection.thread_id()}"
    connection._execute_command(pymysql.constants.COMMAND.COM_QUERY, "CALL p()")
    until("the call", lambda: watcher.execute(f"{own} AND COMMAND = 'Query'"))
    connection._force_close()
    until("its end", lambda: not watcher.execute(own))
