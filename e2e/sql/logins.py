"""Runs a script whose statements belong to several users, and prints every answer.

    logins.py PORT TLS_PORT SCRIPT

The `.out` files in `accounts` were printed by MySQL 8.4 with `--skip-name-resolve`. Each line is a
statement of root, or begins with `u>` and runs on the connection of the last line of the form
`login NAME PASSWORD [tls] [from ADDRESS]`. The address is one of this machine's loopback addresses.
"""

import re
import ssl
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pymysql
from transcript import answer


def log_in(ports: tuple[int, int], name: str, password: str, *words: str) -> Any:
    options: dict[str, Any] = {"port": ports[0], "ssl_disabled": True}
    if "tls" in words:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        options = {"port": ports[1], "ssl": context}
    options |= {"bind_address": words[-1] if "from" in words else None, "autocommit": True}
    return pymysql.connect(host="127.0.0.1", user=name, password=password, **options)


def transcript(ports: tuple[int, int], script: Path) -> Iterator[str]:
    root, user = log_in(ports, "root", ""), None
    for line in filter(None, re.sub(r"(?m)^#.*", "", script.read_text()).splitlines()):
        yield f"> {line}"
        if not line.startswith("login "):
            yield from answer(user if line.startswith("u>") else root, line.removeprefix("u> "))
            continue
        try:
            user = log_in(ports, *line.split()[1:])
        except pymysql.MySQLError as error:
            yield f"error {error.args[0]}"


if __name__ == "__main__":
    print(*transcript((int(sys.argv[1]), int(sys.argv[2])), Path(sys.argv[3])), sep="\n")
