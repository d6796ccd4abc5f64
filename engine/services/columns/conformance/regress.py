#!/usr/bin/env python3
"""Runs PostgreSQL's regression SQL against PostgreSQL and the engine, and compares the results.

    regress.py REGRESS_DIR POSTGRES_PORT ENGINE_PORT [FILE ...]

REGRESS_DIR is `src/test/regress` of PostgreSQL 15's source. Both servers listen on loopback. The engine must be
empty. In PostgreSQL, the role `holdfast` needs no password, and the database `holdfast_regress` is replaced.

Only statements that PostgreSQL accepts are counted. One that the engine rejects is rolled back in PostgreSQL, so that
both keep the same tables. Standard output has a JSON line for each statement that is rejected or differs, standard
error the totals.
"""

import collections
import decimal
import json
import pathlib
import re
import socket
import struct
import sys
from collections.abc import Iterator

FILES = """
boolean char varchar text int2 int4 int8 float4 float8 numeric strings date time timestamp timestamptz interval
horology case select select_distinct select_distinct_on select_having select_implicit subselect union join aggregates
groupingsets window with limit arrays json jsonb update delete
"""

# Plans, functions, indexes, roles and planner settings are out of scope. The runner controls transactions itself.
SKIPPED = re.compile(
    r"(explain|begin|start|commit|rollback|abort|end|savepoint|release|do|grant|revoke|vacuum|analyze|reindex|cluster)\b"
    r"|(create|drop|alter)\s+(or\s+replace\s+|unique\s+)?(function|procedure|index|role|user|tablespace)\b"
    r"|(set|reset)\s+(local\s+)?(enable_|session\s+auth|role|.*_cost|min_parallel|jit|geqo|.*collapse_limit)",
    re.IGNORECASE,
)
TOKEN = re.compile(
    r"--[^\n]*|/\*.*?\*/|\\[^\n]*|\b[eE]'(?:[^'\\]|\\.|'')*'|'[^']*'|\"[^\"]*\"|(\$[a-zA-Z_]*\$).*?\1|\w+|.", re.DOTALL
)
NUMBER = re.compile(r"-?\d+(\.\d+)?(e[-+]?\d+)?")
NUMBER_TYPES = {20, 21, 23, 700, 701, 1700}
NUMBER_ARRAY_TYPES = {1021, 1022, 1231}

Row = list[str | None]


class Rejected(Exception):
    """A server returned an error."""


class Connection:
    """A client of PostgreSQL's simple query protocol."""

    def __init__(self, port: int, database: str) -> None:
        self.socket = socket.create_connection(("127.0.0.1", port))
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.stream = self.socket.makefile("rb")
        self.types: list[int] = []
        self.send(b"", struct.pack("!i", 3 << 16) + f"user\0holdfast\0database\0{database}\0\0".encode())
        self.receive(b"")

    def send(self, kind: bytes, body: bytes) -> None:
        self.socket.sendall(kind + struct.pack("!i", len(body) + 4) + body)

    def run(self, sql: str, data: bytes = b"") -> list[Row]:
        self.send(b"Q", sql.encode() + b"\0")
        return self.receive(data)

    def receive(self, data: bytes) -> list[Row]:
        rows: list[Row] = []
        error = None
        while True:
            kind, length = struct.unpack("!ci", self.stream.read(5))
            body = self.stream.read(length - 4)
            if kind == b"T":
                self.types = list(column_types(body))
            elif kind == b"D":
                rows.append(list(row_values(body)))
            elif kind == b"G":
                self.send(b"d", data)
                self.send(b"c", b"")
            elif kind == b"E":
                error = next(field[1:] for field in body.split(b"\0") if field[:1] == b"M")
            elif kind == b"Z" and error:
                raise Rejected(error.decode(errors="replace"))
            elif kind == b"Z":
                return rows


def column_types(body: bytes) -> Iterator[int]:
    offset = 2
    while offset < len(body):
        end = body.index(0, offset)
        yield struct.unpack_from("!i", body, end + 7)[0]
        offset = end + 19


def row_values(body: bytes) -> Iterator[str | None]:
    offset = 2
    while offset < len(body):
        (size,) = struct.unpack_from("!i", body, offset)
        offset += 4
        yield None if size < 0 else body[offset : offset + size].decode(errors="replace")
        offset += max(size, 0)


def statements(directory: pathlib.Path, name: str) -> Iterator[tuple[str, bytes]]:
    """Yields the statements of a psql script, each with the input of its `COPY`."""
    text = (directory / "sql" / f"{name}.sql").read_text(errors="replace")
    offset, sql, data_file = 0, "", ""
    while token := TOKEN.match(text, offset):
        offset = token.end()
        if path := re.match(r"\\set filename .*'/(data/.*)'", token[0]):
            data_file = path[1]
        if token[0] != ";":
            sql += "" if token[0].startswith(("--", "\\")) else token[0]
            continue

        sql, data = sql.strip(), b""
        if re.match(r"copy\b.*from stdin", sql, re.IGNORECASE):
            end = text.index("\n\\.", offset)
            data = text[offset + 1 : end + 1].encode()
            offset = end + 3
        elif "FROM :'filename'" in sql:
            sql = sql.replace(":'filename'", "STDIN")
            data = (directory / data_file).read_bytes()
        if sql and not SKIPPED.match(sql):
            yield sql, data
        sql = ""


def normalized(value: str | None, oid: int) -> str:
    """Removes the documented differences between numbers: trailing zeros, and digits beyond the twelfth."""

    def number(match: re.Match[str]) -> str:
        digits = 6 if oid == 700 else 12 if match[1] and match[1].strip(".0") or match[2] else 100
        return str(decimal.Context(prec=digits).normalize(decimal.Decimal(match[0])))

    if value is None:
        return "\0"
    return NUMBER.sub(number, value) if oid in NUMBER_TYPES | NUMBER_ARRAY_TYPES else value


def compare(postgres: Connection, engine: Connection, sql: str, data: bytes) -> dict[str, object] | None:
    """Runs a statement in both servers. Returns `None` if PostgreSQL rejects it."""
    postgres.run("BEGIN")
    try:
        expected = postgres.run(sql, data)
    except Rejected:
        postgres.run("ROLLBACK")
        return None
    try:
        found = engine.run(sql, data)
    except Rejected as error:
        postgres.run("ROLLBACK")
        return {"outcome": "rejected", "error": str(error)}
    postgres.run("COMMIT")

    types = postgres.types + [0] * len(engine.types)
    one, other = ([list(map(normalized, row, types)) for row in rows] for rows in (expected, found))
    if one == other:
        return {"outcome": "agrees"}
    if sorted(one) == sorted(other):
        # Only an `ORDER BY` outside all parentheses determines the order. Even then, ties may differ.
        while (outer := re.sub(r"\([^()]*\)", "", sql)) != sql:
            sql = outer
        if not re.search(r"order\s+by", sql, re.IGNORECASE):
            return {"outcome": "agrees"}
    return {
        "outcome": "differs",
        "expected": [row for row, key in zip(expected, one, strict=True) if key not in other][:3] or expected[:10],
        "found": [row for row, key in zip(found, other, strict=True) if key not in one][:3] or found[:10],
    }


def main() -> None:
    directory = pathlib.Path(sys.argv[1])
    ports = [int(port) for port in sys.argv[2:4]]
    admin = Connection(ports[0], "postgres")
    admin.run("DROP DATABASE IF EXISTS holdfast_regress WITH (FORCE)")
    admin.run("CREATE DATABASE holdfast_regress")

    totals: collections.Counter[object] = collections.Counter()
    for name in ["test_setup", *(sys.argv[4:] or FILES.split())]:
        postgres, engine = (Connection(port, "holdfast_regress") for port in ports)
        for connection in (postgres, engine):
            connection.run("SET TIME ZONE 'UTC'; SET statement_timeout = '5s'")
        counts: collections.Counter[object] = collections.Counter()
        for sql, data in statements(directory, name):
            if result := compare(postgres, engine, sql, data):
                counts[result["outcome"]] += 1
                if result["outcome"] != "agrees":
                    print(json.dumps({"file": name, "sql": sql, **result}), flush=True)
        print(name, dict(counts), file=sys.stderr)
        if name != "test_setup":
            totals += counts
    print(f"total {dict(totals)}: {totals['agrees'] / totals.total():.1%} agree", file=sys.stderr)


if __name__ == "__main__":
    main()
