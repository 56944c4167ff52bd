"""`underpin sql` with scripts and dumps on its standard input."""

import json
import os
import subprocess
from pathlib import Path

import pytest
from conftest import connect, rows

DUMPS = Path(__file__).parent / "dumps"
SELECT = "SELECT id, HEX(bytes), bits + 0, HEX(western), words FROM dumped.`semi;colon` ORDER BY id"
# What MySQL 8.4 answers after it has loaded any of the dumps.
DUMPED = [
    (1, "00010D0A1A22273B5C7F80C3A9E9FF5C", 0xFF27, "E980FF", "Ã© é;\r\n-- \\"),
    (2, "C3A9", 0x5C00, "273B202F2A2022", "# */ exit;\n"),
    (3, "", None, "", None),
]


def shell(*words, given=b"", file=None):
    command = [os.environ["UNDERPIN_BIN"], "sql", *words]
    source = {"stdin": file} if file else {"input": given}
    done = subprocess.run(command, capture_output=True, **source)
    return done.returncode, done.stdout.decode(), done.stderr.decode()


def load(dump, tmp_path):
    path = tmp_path / "dump.sql"
    path.write_bytes(dump)
    with path.open("rb") as file:
        return shell(file=file)


@pytest.fixture
def server():
    with connect() as connection:
        rows(connection, "DROP DATABASE IF EXISTS dumped")
        yield connection


@pytest.mark.parametrize("name", sorted(path.stem for path in DUMPS.glob("*.dump")))
def test_a_dump_loads_byte_for_byte(server, name, tmp_path):
    code, _, said = load((DUMPS / f"{name}.dump").read_bytes(), tmp_path)
    assert code == 0, said
    assert rows(server, SELECT) == DUMPED
    assert rows(server, "SELECT western FROM dumped.short WHERE id = 1") == [("é€ÿ",)]


def test_a_dump_that_was_saved_on_windows_loads_from_a_pipe(server):
    dump = (DUMPS / "mysql.dump").read_bytes().replace(b"\n", b"\r\n")
    code, _, said = shell(given=b"\xef\xbb\xbf" + dump)
    assert code == 0, said
    assert rows(server, SELECT) == DUMPED


def test_a_dump_that_is_cut_short_fails_and_as_a_file_changes_nothing(server, tmp_path):
    dump = (DUMPS / "mysql-hex-blob.dump").read_bytes()
    after_a_row, after_a_statement = dump.index(b",(2,"), dump.index(b"LOCK TABLES")
    for end in [after_a_row, after_a_statement]:
        code, _, said = load(dump[:end], tmp_path)
        assert code == 1 and "cut short" in said, said
        assert rows(server, "SHOW DATABASES LIKE 'dumped'") == []
    code, _, said = shell(given=dump[:after_a_row])
    line = dump[:after_a_row].count(b"\n") + 1
    assert code == 1 and f"inside the statement at line {line}" in said, said
    assert rows(server, SELECT) == []


def test_an_error_names_its_line_in_the_script(database):
    start = b"-- one\nCREATE TABLE IF NOT EXISTS t (a TEXT); /* two\n*/ DO '\n';\n\n"
    code, _, said = shell("-D", database, given=start + b"SELECT 1,\n2 +* 3;\nDROP TABLE t;")
    assert code == 1 and "1064 (42000)" in said and said.strip().endswith("at line 7"), said
    code, _, said = shell("-D", database, given=start + b"SELECT b\nFROM t;")
    assert code == 1 and "1054 (42S22)" in said and "at line 6" in said, said


def test_quotes_are_read_by_the_mode_of_the_session():
    script = b"SET sql_mode = 'NO_BACKSLASH_ESCAPES';\nSELECT 'a\\' AS x;\nSELECT ';' AS y;\n"
    code, printed, said = shell(given=script)
    assert (code, printed.splitlines()[-4:]) == (0, ["x", "a\\", "y", ";"]), said


def test_a_script_that_ends_inside_a_transaction_fails(db, database):
    rows(db, "CREATE TABLE t (a INT)")
    code, _, said = shell("-D", database, given=b"BEGIN;\nINSERT INTO t VALUES (1);\n")
    assert code == 1 and "rolled back" in said, said
    assert rows(db, "SELECT * FROM t") == []


def test_a_statement_may_be_larger_than_a_json_request():
    value = bytes(range(128, 256)) * 20_000
    code, printed, said = shell(given=b"SELECT LENGTH(_binary '" + value + b"') AS n;")
    assert (code, printed.split()) == (0, ["n", str(len(value))]), said


def test_printed_values_keep_their_bytes():
    select = "SELECT x'000109' a, x'ff' b, _binary '0xFF' c, _binary 'plain' d, 'x\\ty ' e"
    assert shell(select)[1].splitlines()[1] == "0x000109  0xFF  0x30784646  plain  x\ty "
    expected = ["\0\1\t", "0xFF", "0x30784646", "plain", "x\ty "]
    assert json.loads(shell("--json", select)[1])["rows"] == [expected]


def test_a_script_sources_files_but_a_dump_does_not(database, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("a table.sql").write_text("CREATE TABLE t (source INT);\n\\. rows.sql\n")
    Path("rows.sql").write_text("INSERT INTO t (\nsource \n) VALUES (1)")
    script = b"SOURCE a table.sql\r\nsource rows.sql; SELECT COUNT(*) n FROM t;"
    code, printed, said = shell("-D", database, given=script)
    assert code == 0 and printed.endswith("n\n2\n"), said
    code, _, said = shell("-D", database, given=b"\nsource a table.sql;")
    assert code == 1 and "1050" in said and "`source a table.sql` at line 2" in said
    Path("loop.sql").write_text("source loop.sql")
    assert "source each other" in shell(given=b"source loop.sql")[2]
    assert "cannot read missing.sql" in shell(given=b"source missing.sql")[2]
    dump = b"-- MySQL dump 10.13\nsource rows.sql;\n-- Dump completed\n"
    assert "1064" in shell("-D", database, given=dump)[2]
