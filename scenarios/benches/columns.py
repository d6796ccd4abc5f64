"""Everyday queries, TPC-H, ClickBench and TPC-DS in a node of the engine and in DuckDB's own format, on one core and on two.

The node is a process of its own, loaded by `engine columns import` and asked through PostgreSQL's protocol. DuckDB runs in a process
of its own, too. Both are bound to the same cores, asked in turns, and measured by their CPU time and their most resident memory.
Arguments select suites.
"""

import json
import multiprocessing
import os
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from decimal import Decimal
from pathlib import Path

import duckdb
import psycopg
from column_data import SHARED, everyday_queries, generate

ENGINE = os.environ["HOLDFAST_ENGINE"]
SUITES = {"everyday": "Everyday", "tpch": "TPC-H", "clickbench": "ClickBench", "tpcds": "TPC-DS"}
ROUNDS = 3


def cpu(pid):
    """The CPU seconds of all threads that a process has had."""
    return time.clock_gettime((~pid << 3) | 2)


def most_resident(pid):
    lines = Path(f"/proc/{pid}/status").read_text().splitlines()
    return next(int(line.split()[1]) for line in lines if line.startswith("VmHWM")) / 1024


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return listener.getsockname()[1]


class Ours:
    def __init__(self, folder, cores, *options):
        self.folder, self.endpoint, postgres = folder / "ours", f"127.0.0.1:{free_port()}", free_port()
        self.process = subprocess.Popen(
            [ENGINE, "serve", "--data", self.folder, "--listen", self.endpoint, "--peer-listen", f"127.0.0.1:{free_port()}",
             "--set", f"columns.postgres_listen=127.0.0.1:{postgres}", *options],
            stderr=subprocess.DEVNULL, preexec_fn=lambda: os.sched_setaffinity(0, cores))
        self.pid = self.process.pid
        self.engine("sql", "select 1")
        self.db = psycopg.connect(host="127.0.0.1", port=postgres, user="bench", autocommit=True)

    def engine(self, *arguments):
        subprocess.run([ENGINE, "--endpoint", self.endpoint, *arguments], check=True, capture_output=True)

    def load(self, file):
        self.engine("columns", "import", file)

    def ask(self, sql):
        return self.db.execute(sql).fetchall()

    def bytes(self):
        return self.ask("select sum(bytes)::bigint from holdfast.tables")[0][0]

    def close(self):
        self.process.terminate()
        self.process.wait()


def serve_duckdb(path, cores, pipe):
    os.sched_setaffinity(0, cores)
    db = duckdb.connect(path, config={"threads": len(cores), "integer_division": True})
    db.execute("CREATE TEMP MACRO to_char(time, format) AS strftime(time, replace(replace(format, 'YYYY', '%Y'), 'MM', '%m'))")
    for sql in iter(pipe.recv, None):
        pipe.send(db.execute(sql).fetchall())


class Theirs:
    def __init__(self, folder, cores):
        self.path, (self.pipe, far) = folder / "theirs.duckdb", multiprocessing.Pipe()
        self.process = multiprocessing.Process(target=serve_duckdb, args=(self.path, cores, far))
        self.process.start()
        self.pid = self.process.pid
        self.ask("select 1")

    def ask(self, sql):
        self.pipe.send(sql)
        return self.pipe.recv()

    def load(self, file):
        self.ask(f"create table {file.stem} as select * from '{file}'; checkpoint")

    def bytes(self):
        return self.path.stat().st_size

    def close(self):
        self.pipe.send(None)
        self.process.join()


def timed(side, work):
    before, began = cpu(side.pid), time.monotonic()
    result = work()
    return cpu(side.pid) - before, time.monotonic() - began, result


def rounded(rows):
    return [[f"{float(value):.9g}" if isinstance(value, (int, float, Decimal)) else value for value in row] for row in rows]


def compare(suite, files, queries, cores):
    rows, where = [], f"{len(cores)} core" + "s" * (len(cores) > 1)

    def add(name, unit, values, note=""):
        rows.append({"name": f"{SUITES[suite]}, {name}", "unit": f"{unit} on {where}", "value": values[0], "rival": "DuckDB", "rival_value": values[1], "ratio": values[0] / values[1], "note": note})

    with tempfile.TemporaryDirectory() as scratch:
        sides = [kind(Path(scratch), cores) for kind in (Ours, Theirs)]
        try:
            # The largest table comes first, so that DuckDB's file has nothing else yet.
            first = [timed(side, lambda: side.load(files[0]))[0] for side in sides]
            add(f"{files[0].stem} on disk", "MB", [side.bytes() / 1e6 for side in sides])
            add("loading", "CPU s", [took + timed(side, lambda: [side.load(file) for file in files[1:]])[0] for side, took in zip(sides, first)], "all tables, from Parquet")
            add("peak RSS while loading", "MB", [most_resident(side.pid) for side in sides])
            [side.close() for side in sides]
            sides = [kind(Path(scratch), cores) for kind in (Ours, Theirs)]
            runs = {number: [[timed(side, lambda: side.ask(sql)) for side in sides] for _ in range(ROUNDS)] for number, sql in queries.items()}
            # The other suites do not order their rows completely.
            summary = rounded if suite in ("everyday", "tpch") else len
            different = [number for number, run in runs.items() if summary(run[0][0][2]) != summary(run[0][1][2])]
            assert not different, f"the results of {different} differ"
            best = lambda number, what: [min(turn[side][what] for turn in runs[number]) for side in (0, 1)]
            if len(cores) == 1 and suite == "everyday":
                for name in queries:
                    add(name, "CPU s", best(name, 0))
                add("geometric mean", "CPU s", [statistics.geometric_mean(times) for times in zip(*(best(name, 0) for name in queries))])
            elif len(cores) == 1:
                for number in sorted(queries, key=lambda number: best(number, 0)[1] - best(number, 0)[0])[:5]:
                    add(f"query {number}", "CPU s", best(number, 0), "one of the five that lose most time")
            for what, unit in enumerate(["CPU s", "s"]):
                add(f"{len(queries)} queries", unit, [sum(times) for times in zip(*(best(number, what) for number in queries))], f"the best of {ROUNDS} runs each" * (what == 0))
            add("peak RSS during queries", "MB", [most_resident(side.pid) for side in sides], "after a restart; DuckDB's includes Python")
            if suite == "tpch" and len(cores) > 1:
                sides[0].close()
                sides[0] = Ours(Path(scratch), cores, "--set", "columns.query_bytes=256MiB")
                sides[1].ask("set memory_limit = '256MiB'")
                limited = [timed(side, lambda: [rounded(side.ask(sql)) for sql in queries.values()]) for side in sides]
                assert limited[0][2] == limited[1][2], "the results differ with little memory"
                add("all queries in 256 MiB", "s", [took for _, took, _ in limited])
        finally:
            [side.close() for side in sides]
    return rows


def main():
    cores, rows = sorted(os.sched_getaffinity(0)), []
    if unknown := set(sys.argv[1:]) - set(SUITES):
        sys.exit(f"unknown suite {min(unknown)}: expected {', '.join(SUITES)}")
    for suite in sys.argv[1:] or SUITES:
        path = SHARED / suite / "queries.json"
        if suite == "everyday":
            queries = everyday_queries()
        elif path.exists():
            # Query 90 of TPC-DS divides by zero at this scale.
            queries = {query["query"]: query["sql"] for query in json.loads(path.read_text()) if (suite, query["query"]) != ("tpcds", "90")}
        else:
            print(f"SKIPPED: {SUITES[suite]}, because shared/data/{suite} is not beside the checkout", file=sys.stderr)
            continue
        with tempfile.TemporaryDirectory() as data:
            files = generate(suite, Path(data) / suite, lambda sql: duckdb.connect().execute(sql).close())
            rows += [row for count in (1, 2)[:len(cores)] for row in compare(suite, files, queries, set(cores[:count]))]
    if not rows:
        sys.exit("the queries of all suites are missing")
    print(json.dumps(rows))


if __name__ == "__main__":
    main()
