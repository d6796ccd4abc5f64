"""Compares the ClickHouse listener with ClickHouse itself. A statement must give the same rows, or be rejected.

Usage: clickhouse.py ENGINE SEED [RECORDING.jsonl.gz]

Each line of the recording has a statement and ClickHouse's rows, or null if the engine rejects the statement.
"""

import gzip
import http.client
import json
import math
import re
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager

from clickhouse_workload import SCRIPTS, SETUP, queries

SKIPPED = 77


def original(seed: int) -> list[tuple[str, str]]:
    """Returns the statements that ClickHouse accepts, with their rows."""
    try:
        import chdb.session  # type: ignore[import-not-found]
    except ImportError:
        print("skipped: chdb is not installed")
        sys.exit(SKIPPED)

    session = chdb.session.Session()
    session.query("SET session_timezone = 'UTC', max_threads = 1")

    def run(sql: str) -> str:
        rows: bytes = session.query(sql, "TSV").bytes()
        return rows.decode(errors="replace")

    spellings = {name.lower(): name for name in run("SELECT name FROM system.functions").split()}
    results = [(sql, run(sql)) for sql in SETUP + SCRIPTS]
    for sql in dict.fromkeys(queries(spellings, seed)):
        try:
            results.append((sql, run(sql)))
        except RuntimeError:
            continue
    return results


def free_address() -> str:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return f"127.0.0.1:{listener.getsockname()[1]}"


def post(connection: http.client.HTTPConnection, sql: str) -> str | None:
    """Returns the rows of a statement, or None if it is rejected."""
    connection.request("POST", "/", sql.encode())
    response = connection.getresponse()
    body = response.read().decode(errors="replace")
    assert response.status != 500, f"{sql}: {body}"
    return body if response.status == 200 else None


@contextmanager
def engine(program: str) -> Iterator[http.client.HTTPConnection]:
    address = free_address()
    with tempfile.TemporaryDirectory() as directory:
        command = [program, "serve", "--data", directory, "--listen", free_address(), "--peer-listen", free_address()]
        process = subprocess.Popen(
            [*command, "--set", f"columns.clickhouse_listen={address}"], stderr=subprocess.DEVNULL
        )
        try:
            connection = http.client.HTTPConnection(address, timeout=60)
            for _ in range(600):
                try:
                    if post(connection, "SHOW TABLES") is not None:
                        break
                except OSError:
                    connection.close()
                time.sleep(0.1)
            yield connection
        finally:
            process.kill()
            process.wait()


def is_same_value(one: str, other: str) -> bool:
    """Floats may differ in their last digits, which depend on the order of operations."""
    try:
        return one == other or "." in one + other and math.isclose(float(one), float(other), rel_tol=1e-12)
    except ValueError:
        return False


def is_same(one: str, other: str) -> bool:
    values = [re.split(r"([\t\n,\[\]])", rows) for rows in (one, other)]
    return len(values[0]) == len(values[1]) and all(map(is_same_value, *values))


def main(program: str, seed: str, recording: str | None = None) -> int:
    expected = original(int(seed))
    with engine(program) as connection:
        results = [(sql, rows, post(connection, sql)) for sql, rows in expected]

    rejected = [sql for sql, _, ours in results if ours is None]
    failures = [f"{sql}\n  is rejected" for sql in rejected if sql in SETUP + SCRIPTS]
    failures += [
        f"{sql}\n  expected {rows!r}\n  got      {ours!r}"
        for sql, rows, ours in results
        if ours is not None and not is_same(rows, ours)
    ]
    print(*failures, f"{len(results)} statements: {len(failures)} differ, {len(rejected)} are rejected", sep="\n")

    if recording:
        lines = (json.dumps([sql, None if ours is None else rows]) + "\n" for sql, rows, ours in results)
        with open(recording, "wb") as file:
            file.write(gzip.compress("".join(lines).encode(), mtime=0))
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
