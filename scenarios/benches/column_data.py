"""Generates the Parquet files for the column store's benchmarks."""

import re
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

SHARED = Path(__file__).resolve().parents[3] / "shared/data"
HITS = 1_000_000
EVENTS = 10_000_000
USERS = 500_000


def uniform(column: str, count: int) -> str:
    """Returns SQL for a number below `count` that depends on the row and the column."""
    return f"(hash(i, '{column}') % {count})::bigint"


def skewed(column: str, count: int) -> str:
    """Like `uniform`, but small numbers are much more frequent."""
    return f"floor(pow({uniform(column, 1_000_000)} / 1e6, 4) * {count})::bigint"


def sometimes(column: str, percent: int, value: str, otherwise: str) -> str:
    return f"CASE WHEN {uniform(column + '?', 100)} < {percent} THEN {value} ELSE {otherwise} END"


def url(column: str) -> str:
    page = skewed(column, 400_000)
    host = f"CASE WHEN {page} % 997 = 5 THEN 'www.google.com' ELSE 'site' || {page} % 3000 || '.example.org' END"
    return f"'http://' || {host} || '/catalogue/' || md5({page}::text)"


def hit_column(name: str, kind: str) -> str:
    """Returns SQL for a column of ClickBench's table, with roughly the cardinality of the real one."""
    time = f"TIMESTAMP '2013-07-01' + to_seconds({uniform('time', 31 * 86400)})"
    special = {
        "WatchID": "hash(i) >> 1",
        "UserID": f"hash({skewed(name, 300_000)}) >> 1",
        "ClientIP": f"hash({skewed('UserID', 300_000)}) >> 33",
        "CounterID": sometimes(name, 20, "62", skewed(name, 2000)),
        "URL": url(name),
        "Referer": sometimes(name, 80, url(name), "''"),
        "Title": f"CASE WHEN i % 499 = 0 THEN 'Google ' ELSE 'Page ' END || md5({skewed(name, 150_000)}::text)",
        "SearchPhrase": sometimes(name, 13, f"'where to buy ' || {skewed(name, 200_000)}", "''"),
        "MobilePhoneModel": sometimes(name, 6, f"'model ' || {skewed(name, 150)}", "''"),
        "AdvEngineID": sometimes(name, 1, f"1 + {skewed(name, 18)}", "0"),
        "ResolutionWidth": f"1024 + {skewed(name, 900)}",
    }
    by_kind = {
        "TIMESTAMP": time,
        "DATE": time,
        "SMALLINT": skewed(name, 2 if name.startswith(("Is", "Dont", "Has")) else 90),
        "INTEGER": skewed(name, 9000),
        "BIGINT": f"hash({skewed(name, 200_000)}) >> 1",
    }
    value = special.get(name) or by_kind.get(kind) or sometimes(name, 10, f"'text ' || {skewed(name, 500)}", "''")
    return f"({value})::{kind if kind in by_kind else 'TEXT'} AS {name}"


def one_of(column: str, *values: str) -> str:
    """Returns SQL for one of the values, the first of which is the most frequent."""
    return f"{list(values)}[1 + {skewed(column, len(values))}]"


def everyday_tables() -> dict[str, str]:
    """Returns the query that generates each table of `everyday.sql`: a year of events as they arrived, and users."""
    browser = one_of("browser", "chrome", "safari", "firefox", "edge")
    properties = f"json_object('width', 1024 + {skewed('width', 900)}, 'browser', {browser}, 'seq', i % 977)"
    events = {
        "id": "i",
        "time": f"TIMESTAMP '2026-01-01' + to_seconds(i * 3 + {uniform('delay', 60)})",
        "user_id": uniform("user", USERS),
        "kind": one_of("kind", "view", "click", "search", "purchase"),
        "country": f"'C' || {skewed('country', 50)}",
        "url": url("url"),
        "amount": f"({skewed('amount', 100_000)} * 0.01)::decimal(10, 2)",
        "latency": f"-100 * ln((1 + {uniform('latency', 10**9)}) / 1e9)",
        "properties": f"{properties}::text",
    }
    values = ", ".join(f'{value} AS "{name}"' for name, value in events.items())
    return {
        "events": f"SELECT {values} FROM range({EVENTS}) t(i)",
        "users": f"SELECT i AS id, {one_of('plan', 'free', 'team', 'business')} AS plan FROM range({USERS}) t(i)",
    }


def everyday_queries() -> dict[str, str]:
    """Returns the queries of `everyday.sql` by name."""
    text = Path(__file__).with_name("everyday.sql").read_text()
    return dict(re.findall(r"(?m)^-- (.*)\n(SELECT[^;]*);", text))


def generate(suite: str, folder: Path, in_duckdb: Callable[[str], object]) -> list[Path]:
    """Writes the tables of a suite, and returns them with the largest first."""
    folder.mkdir()
    if suite == "clickbench":
        columns = re.findall(r"(?m)^\s+(\w+) (\w+)", (SHARED / "clickbench/create.sql").read_text())
        values = ", ".join(hit_column(name, kind.upper()) for name, kind in columns)
        rows = f"SELECT {values} FROM range({HITS}) t(i) ORDER BY CounterID, EventDate, UserID, EventTime"
        in_duckdb(f"COPY ({rows}) TO '{folder}/hits.parquet'")
    elif suite == "everyday":
        for table, rows in everyday_tables().items():
            in_duckdb(f"COPY ({rows}) TO '{folder}/{table}.parquet'")
    else:
        program = Path(sys.executable).with_name("tpcgen-cli")
        options = ["--scale-factor", "1" if suite == "tpch" else "0.1", "--output-dir", str(folder)]
        subprocess.run([str(program), suite, "parquet", *options], check=True, capture_output=True)
    return sorted(folder.glob("*.parquet"), key=lambda file: -file.stat().st_size)
