"""Runs every statement of `cases` with every set of grants, and compares the answers with MySQL's.

    python compare.py UNDERPIN_PORT                      a part, with the answers in recorded.txt
    python compare.py UNDERPIN_PORT MYSQL_PORT           all of it, with a running MySQL
    python compare.py UNDERPIN_PORT MYSQL_PORT --record  the same, and rewrites recorded.txt

An answer is an error's number, `ok`, or the number of rows of a list.
"""

import sys
from pathlib import Path

import pymysql
from cases import RECORDED, SCHEMA, Probe, all_grants, all_probes
from differences import is_known

RECORDING = Path(__file__).with_name("recorded.txt")
# The answers by the name of the grants, and by the statement.
Answers = dict[str, dict[str, str]]


class Server:
    def __init__(self, port: int) -> None:
        self.port = port
        self.root = self.connect("root")
        self.administer("CREATE USER IF NOT EXISTS other, owner", *SCHEMA)
        self.administer("GRANT ALL ON d.* TO owner", "GRANT ALL ON hidden.* TO owner")

    def connect(self, user: str) -> pymysql.Connection:
        return pymysql.connect(
            host="127.0.0.1",
            port=self.port,
            user=user,
            autocommit=user == "root",
            ssl_disabled=True,
        )

    def administer(self, *statements: str) -> None:
        for statement in statements:
            self.root.cursor().execute(statement)

    def answers(self, grants: list[str]) -> dict[str, str]:
        self.administer("DROP USER IF EXISTS probe", "CREATE USER probe")
        self.administer(*(f"{grant} TO probe" for grant in grants))
        with self.connect("probe") as connection:
            return {probe.text: self.answer(connection, probe) for probe in all_probes()}

    def answer(self, connection: pymysql.Connection, probe: Probe) -> str:
        cursor = connection.cursor()
        try:
            count = cursor.execute(probe.text.format(administrator=self.root.thread_id()))
        except pymysql.MySQLError as error:
            return str(error.args[0])
        finally:
            connection.rollback()
        if probe.text.startswith("LOCK"):
            cursor.execute("UNLOCK TABLES")
        self.administer(*probe.undo)
        return f"{count}_rows" if probe.counted else "ok"


def recording(answers: Answers) -> str:
    lines = [f"# MySQL 8.4's answers with these grants: {'; '.join(RECORDED)}"]
    for probe in all_probes():
        lines.append(" ".join(answers[name][probe.text] for name in RECORDED) + f" | {probe.text}")
    return "\n".join(lines) + "\n"


def recorded() -> Answers:
    answers: Answers = {name: {} for name in RECORDED}
    for line in RECORDING.read_text().splitlines()[1:]:
        row, text = line.split(" | ", 1)
        for name, answer in zip(RECORDED, row.split(), strict=True):
            answers[name][text] = answer
    return answers


def main(underpin_port: str, mysql_port: str | None = None, option: str | None = None) -> None:
    grants = all_grants()
    if mysql_port:
        mysql = Server(int(mysql_port))
        expected = {name: mysql.answers(statements) for name, statements in grants.items()}
        if option == "--record":
            RECORDING.write_text(recording(expected))
        assert RECORDING.read_text() == recording(expected), "the recording is outdated"
    else:
        expected = recorded()
    underpin, count, known, wrong = Server(int(underpin_port)), 0, 0, 0
    for name, theirs in expected.items():
        for text, ours in underpin.answers(grants[name]).items():
            count += 1
            if ours == theirs[text]:
                continue
            if is_known(text, name, theirs[text], ours):
                known += 1
            else:
                wrong += 1
                print(f"{text} with {name}: {ours}, and {theirs[text]} in MySQL")
    print(f"of {count} answers, {known} differ on purpose and {wrong} are wrong")
    sys.exit(wrong > 0)


if __name__ == "__main__":
    main(*sys.argv[1:])
