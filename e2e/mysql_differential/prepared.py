"""Prepared statements on the binary protocol, which PyMySQL lacks."""

import re
import struct

import pymysql
from pymysql.constants import COMMAND
from pymysql.protocol import FieldDescriptorPacket

import servers

# The formats of the types whose binary form has a fixed width.
FORMATS = {1: "b", 2: "h", 3: "i", 4: "f", 5: "d", 8: "q", 9: "i", 13: "h"}
# A whole number or a string that a column is compared with, or a limit.
LITERAL = re.compile(r"(\b[ab]\.\w+ [=<>]=? |LIMIT )(\d+|'[^'\\]*')(?=[ ),]|$)")


def run(connection, statement):
    """Runs a query with some of its literals sent as parameters."""
    literals = [match[2] for match in LITERAL.finditer(statement)]
    return run_each(connection, LITERAL.sub(r"\1?", statement), [literals])[0]


def run_each(connection, statement, runs):
    """Prepares a query once, and runs it with each list of literals as its parameters."""
    try:
        connection._execute_command(COMMAND.COM_STMT_PREPARE, statement)
        _, handle, columns, parameters = connection._read_packet().read_struct("<BIHH")
    except pymysql.Error as error:
        return [servers.failure(connection, statement, error)]
    read_definitions(connection, parameters)
    read_definitions(connection, columns)
    answers = [execute(connection, statement, execution(handle, each)) for each in runs]
    connection._execute_command(COMMAND.COM_STMT_CLOSE, struct.pack("<I", handle))
    return answers


def execute(connection, statement, request):
    try:
        connection._execute_command(COMMAND.COM_STMT_EXECUTE, request)
        count = connection._read_packet().read_length_encoded_integer()
        columns, rows = read_definitions(connection, count), []
        while not (packet := connection._read_packet()).is_eof_packet():
            rows.append(read_row(packet, columns))
    except pymysql.Error as error:
        return servers.failure(connection, statement, error)
    return servers.result(statement, columns, rows)


def execution(handle, literals):
    nulls, types, values = 0, b"", b""
    for at, literal in enumerate(literals):
        text = literal.strip("'").encode()
        if literal == "NULL":
            nulls, types = nulls | 1 << at, types + b"\x06\0"
        elif literal.isdigit():
            types, values = types + b"\x08\0", values + struct.pack("<q", int(text))
        else:
            types += b"\xfd\0" if literal.startswith("'") else b"\xf6\0"
            values += bytes([len(text)]) + text
    parameters = nulls.to_bytes((len(literals) + 7) // 8, "little") + b"\1" + types + values
    return struct.pack("<IBI", handle, 0, 1) + (parameters if literals else b"")


def read_definitions(connection, count):
    definitions = [connection._read_packet(FieldDescriptorPacket) for _ in range(count)]
    if count:
        assert connection._read_packet().is_eof_packet()
    return definitions


def read_row(packet, columns):
    nulls = int.from_bytes(packet.read(1 + (len(columns) + 9) // 8)[1:], "little") >> 2
    return [None if nulls >> at & 1 else read_value(packet, c) for at, c in enumerate(columns)]


def read_value(packet, column):
    if letter := FORMATS.get(column.type_code):
        is_unsigned = column.flags & servers.UNSIGNED and letter not in "fd"
        return packet.read_struct("<" + (letter.upper() if is_unsigned else letter))[0]
    value = packet.read_length_coded_string()
    # Dates and times may leave out the zeros at their end.
    return list(value.rstrip(b"\0")) if column.type_code in (7, 10, 11, 12) else value
