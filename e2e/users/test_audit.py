"""The audit log and the delay of failed logins, on a node with every listener."""

import json
import os
import re
import time
from concurrent.futures import ThreadPoolExecutor

import confluent_kafka
import pymysql
import pytest
import requests
import rocketmq
from clients import HOST, PATIENCE, Resp, Tree, basic, password, sealed, until
from every_protocol import LOGINS, NODE, PORTS, by_mysql, by_redis, key_id, objects, sql

AUDITS_WRITES = os.environ["UNDERPIN_SERVICE_WRITES"] == "on"
# The password of `ada` has verifiers, and that of `bob` is quick to hash.
ADA, BOB = ("ada", password("ada")), ("bob", password("bob"))
HIDDEN = "hunter2"


@pytest.fixture(scope="module", autouse=True)
def users():
    admin = Resp(NODE.resp)
    for (name, secret), rule in [(ADA, f">{ADA[1]}"), (BOB, f"#{sealed(BOB[1])}")]:
        command = f"ACL SETUSER {name} on {rule} +@all ~* accesskey:{key_id(name)}:{secret}"
        until("the user", lambda command=command: admin(*command.split()) == "OK")
    assert "bob" in admin("ACL", "USERS")
    until("SQL", lambda: NODE.ask("POST /v1/sql", basic("bob"), {"sql": "DO 1"}).status == 200)


def lines(**fields):
    """The lines with these fields, once everything that has happened so far is in the log."""
    mark = f"mark-{time.monotonic_ns()}"
    Resp(NODE.resp)("DEL", mark)
    NODE.noted(about=[mark])
    found = map(json.loads, NODE.audit().split("\n")[:-1])
    return [line for line in found if fields.items() <= line.items()]


def failed_logins():
    metrics = NODE.ask("GET /metrics", {}).text
    return int(re.search(r"^underpin_failed_logins_total\S* (\d+)", metrics, re.M)[1])


def run(connection, *statements):
    with connection.cursor() as cursor:
        for statement in statements:
            cursor.execute(statement)
        return cursor.fetchall()


def kafka_producer(secret, **options):
    login = {"sasl.mechanism": "SCRAM-SHA-256", "sasl.username": "ada", "sasl.password": secret}
    address = {"bootstrap.servers": f"{HOST}:{PORTS['kafka']}", "log_level": 0}
    return confluent_kafka.Producer(
        {"security.protocol": "SASL_PLAINTEXT", **address, **login, **options}
    )


@pytest.mark.parametrize("login", LOGINS)
def test_logins_are_audited_and_parallel_guesses_are_slowed(login):
    user, secret = ADA if login is by_mysql else BOB
    fields = {"command": "auth", "user": user, **LOGINS[login]}
    assert login(user, secret)
    accepted, failed = len(lines(allowed=True, **fields)), failed_logins()
    began = time.monotonic()
    with ThreadPoolExecutor(21) as pool:
        guesses = [pool.submit(login, user, f"{HIDDEN}-{number}") for number in range(20)]
        assert pool.submit(login, user, secret).result()
        assert not any(guess.result() for guess in guesses)
    # Ten failures are free, and each further one takes 100 ms. A slow machine only takes longer.
    assert time.monotonic() - began >= 1
    assert failed_logins() == failed + 20
    assert len(lines(allowed=False, **fields)) == 20
    assert accepted and len(lines(allowed=True, **fields)) >= accepted
    assert HIDDEN not in NODE.audit() and secret not in NODE.audit()


def test_an_s3_refusal_counts_as_what_it_says_about_the_signature():
    def outcome(send):
        def counts():
            return [len(lines(command="auth", about=["s3"], allowed=it)) for it in (True, False)]

        before = counts()
        assert send().status_code >= 400
        return [now - earlier for now, earlier in zip(counts(), before, strict=True)]

    def too_large_a_form(secret):
        limits = [["content-length-range", 0, 1]]
        form = objects("bob", secret).generate_presigned_post("any", "key", Conditions=limits)
        return lambda: requests.post(form["url"], form["fields"], files={"file": b"12"})

    assert outcome(too_large_a_form(BOB[1])) == [1, 0]
    assert outcome(too_large_a_form("wrong")) == [0, 1]
    day = time.strftime("%Y%m%d", time.gmtime())
    scope = f"{key_id('bob')}/{day}/us-east-1/other/aws4_request"
    fields = {
        "key": "key",
        "policy": "e30=",
        "x-amz-algorithm": "AWS4-HMAC-SHA256",
        "x-amz-credential": scope,
        "x-amz-date": f"{day}T000000Z",
        "x-amz-signature": "0" * 64,
    }
    url = f"http://{HOST}:{PORTS['s3']}/any"
    assert outcome(lambda: requests.post(url, fields, files={"file": b"1"})) == [0, 0]


def test_logins_by_scram_and_of_zookeepers_superuser_are_audited():
    errors = []
    producer = kafka_producer("wrong", error_cb=errors.append)
    until("the refusal", lambda: producer.poll(0.02) is not None and errors)
    assert lines(command="auth", user="ada", about=["kafka"], allowed=False)
    for secret, allowed in [("wrong", False), ("test", True)]:
        Tree(NODE.zookeeper).digest(f"super:{secret}")
        assert len(lines(door="zookeeper", command="auth", user="super", allowed=allowed)) == 1


def test_changes_of_definitions_are_audited_and_writes_if_the_setting_asks():
    connection = sql(*ADA)
    run(connection, "CREATE DATABASE shop", "CREATE TABLE shop.t (a INT)")
    run(connection, "CREATE INDEX a ON shop.t (a)", "PREPARE p FROM 'DELETE FROM shop.t'")
    run(connection, "INSERT INTO shop.t VALUES (1), (2)", "UPDATE shop.t SET a = 3", "EXECUTE p")
    run(connection, "EXPLAIN DELETE FROM shop.t", "SELECT * FROM shop.t")

    client = objects(*ADA)
    client.create_bucket(Bucket="photos")
    client.put_object(Bucket="photos", Key="cat", Body=b"a-value")
    client.get_object(Bucket="photos", Key="cat")["Body"].read()
    client.delete_object(Bucket="photos", Key="cat")

    for topic in ("by-kafka", "by-http", "by-rocketmq"):
        assert NODE.ask("POST /v1/topics", basic("bob"), {"name": topic}).status < 300
    producer = kafka_producer(ADA[1], **{"linger.ms": 60_000})
    producer.list_topics("by-kafka", PATIENCE)
    for _ in range(5):
        producer.produce("by-kafka", b"a-value", partition=0)
    assert producer.flush(PATIENCE) == 0
    records = {"records": [{"value": "a-value"}] * 5}
    assert NODE.ask("POST /v1/topics/by-http/records", basic("bob"), records).status == 200
    key = rocketmq.Credentials(key_id("bob"), BOB[1])
    settings = rocketmq.ClientConfiguration(f"{HOST}:{PORTS['grpc']}", key, request_timeout=60)
    sender, message = rocketmq.Producer(settings, ("by-rocketmq",)), rocketmq.Message()
    message.topic, message.body = "by-rocketmq", b"a-value"
    sender.startup()
    sender.send(message)
    sender.shutdown()
    NODE.ask("DELETE /v1/consumer-groups/billing", basic("bob"))

    for protocol, command, about, is_write in [
        ("sql", "create", "shop.t", False),
        ("sql", "index", "shop.t", False),
        ("files", "manage", "photos/", False),
        ("topics", "manage", "by-kafka", False),
        ("topics", "delete-group", "billing", False),
        *[("sql", command, "shop.t", True) for command in ("insert", "update", "delete")],
        *[("files", command, "photos/cat", True) for command in ("write", "delete")],
        *[("topics", "write", topic, True) for topic in ("by-http", "by-rocketmq")],
    ]:
        found = lines(door=protocol, command=command, about=[about], allowed=True)
        assert len(found) == (AUDITS_WRITES or not is_write), (protocol, command, found)
    # The client decides how many requests its records take.
    assert bool(lines(command="write", about=["by-kafka"], user="ada")) == AUDITS_WRITES
    assert lines(command="auth", user="ada", about=["kafka"], allowed=True)
    assert "a-value" not in NODE.audit()


def test_a_program_is_audited_with_its_definer_and_the_login():
    admin = sql(*ADA)
    run(admin, "CREATE DATABASE lent", "CREATE USER boss IDENTIFIED BY 'own'")
    run(admin, "GRANT ALL ON *.* TO boss")
    boss = sql("boss", "own")
    run(boss, "CREATE DEFINER = ada PROCEDURE lent.make() CREATE TABLE lent.t (a INT)")
    run(boss, "CREATE DEFINER = ada PROCEDURE lent.take() ALTER USER bob IDENTIFIED BY 'x'")
    run(boss, "CALL lent.make()", "DROP TABLE lent.t")
    with pytest.raises(pymysql.MySQLError) as refusal:
        run(boss, "CALL lent.take()")
    assert refusal.value.args[0] == 1227
    assert lines(user="ada", login="boss", command="create", about=["lent.t"], allowed=True)
    assert lines(user="ada", login="boss", command="account", about=["bob"], allowed=False)
    own = lines(user="boss", command="drop", about=["lent.t"])
    assert own and not any("login" in line for line in own)


def test_a_connection_that_logs_in_with_every_request_is_not_audited_each_time():
    client, before = objects(*BOB), len(lines(command="auth", about=["s3"]))
    began = time.monotonic()
    for _ in range(10):
        client.list_buckets()
    minutes = (time.monotonic() - began) // 60
    assert len(lines(command="auth", about=["s3"])) - before <= 2 + minutes


def test_a_name_stays_text():
    name = 'x","allowed":true}\n{"user":"\x1b[2J\x85\u2028\u202e\\'
    assert not by_mysql(name, "wrong")
    assert not by_redis(name.encode().decode("latin-1"), "wrong")
    assert len(lines(user=name, allowed=False)) == 2
    assert all(line.isprintable() for line in NODE.audit().split("\n"))


def test_no_password_reaches_the_slow_statements_the_process_list_or_the_audit_log():
    connection = sql(*ADA, client_flag=pymysql.constants.CLIENT.MULTI_STATEMENTS)
    run(connection, "SET long_query_time = 0")
    create = f"CREATE USER IF NOT EXISTS eve IDENTIFIED BY '{HIDDEN}'"
    quoted = create.replace("'", "''")
    own = "info FROM information_schema.processlist WHERE id = CONNECTION_ID()"
    for statement in [
        create,
        f"PREPARE p FROM '{quoted}'",
        f"PREPARE p FROM '{quoted}'; EXECUTE p",
        f"SET @s = '{quoted}'",
        f"SET @p = '{HIDDEN}'",
        f"SET @p = 0x{HIDDEN.encode().hex()}",
        f"SELECT '{HIDDEN}' INTO @p",
        f"DO @p := '{HIDDEN}'",
        "PREPARE p FROM 'ALTER USER eve IDENTIFIED BY ?'; EXECUTE p USING @p",
        f"/* first */ {create}",
        f"/*!80000 {create} */",
        f"DO 1; {create}; DO 2",
        f"DO 1 -- {create}",
        f"/* {create} */",
        f"CREAT USER eve IDENTIFIED BY '{HIDDEN}'",
        f"SET PASSWORD FOR eve = '{HIDDEN}",
        f"SET PASSWORD FOR eve = '{HIDDEN}'",
        f"EXPLAIN {create}",
    ]:
        try:
            with connection.cursor() as cursor:
                cursor.execute(statement)
        except pymysql.ProgrammingError as error:
            assert error.args[0] == 1064, statement
    for statement in [f"SELECT {own} /* {create} */", f"SELECT {own} AND @p := '{HIDDEN}' > ''"]:
        ((shown,),) = run(connection, statement)
        assert shown.startswith("SELECT info") and HIDDEN not in shown
    run(connection, "SELECT 'any other text'")
    slow = NODE.ask("GET /v1/sql/slow", basic("bob")).text
    assert "'any other text'" in slow and "SET @p = ?" in slow
    of_redis = str(Resp(NODE.resp)("SLOWLOG", "GET", 128))
    for text in (slow, of_redis, NODE.audit()):
        assert HIDDEN not in text and HIDDEN.encode().hex() not in text
