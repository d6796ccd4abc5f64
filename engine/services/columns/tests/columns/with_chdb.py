"""Compares the ClickHouse listener with ClickHouse itself."""

import itertools
import urllib.error
import urllib.request

import chdb.session
import clickhouse_connect
from node import CLICKHOUSE, same

SETUP = """
CREATE TABLE ev (id UInt32, user UInt64, at DateTime, kind LowCardinality(String), url String, \
    n Int32, price Float64, opt Nullable(Int32), tags Array(String), facts Map(String, Int32)) \
    ENGINE = MergeTree ORDER BY (kind, at)
CREATE TABLE totals (kind String, n Int64) ENGINE = MergeTree ORDER BY kind
CREATE MATERIALIZED VIEW to_totals TO totals AS SELECT kind, sum(n) AS n FROM ev GROUP BY kind
INSERT INTO ev VALUES (1, 18000000000000000000, '2025-01-31 23:30:00', 'view', 'https://example.org/a?x=1', \
    -7, 1.5, NULL, ['a', 'it''s'], map('k', 1))
INSERT INTO ev VALUES (2, 7, '2025-02-01 08:16:09', 'buy', 'https://www.example.org/b', 2, 2.25, 5, [], map()), \
    (3, 7, '2025-02-02 09:00:00', 'view', 'http://example.net/', 3, -0.25, 9, ['b'], map('j', 2, 'k', 3))
CREATE TABLE latest (id UInt32, v UInt32, text String) ENGINE = ReplacingMergeTree(v) ORDER BY id
INSERT INTO latest VALUES (1, 2, 'new'), (2, 1, 'first')
INSERT INTO latest VALUES (1, 1, 'old'), (2, 1, 'second')
CREATE TABLE brief (at DateTime) ENGINE = MergeTree ORDER BY at TTL at + INTERVAL 1 DAY
INSERT INTO brief VALUES ('2020-01-01 00:00:00'), ('2100-01-01 00:00:00')
OPTIMIZE TABLE brief FINAL
"""
QUERIES = """
SELECT * FROM ev ORDER BY id
SELECT kind, sum(n), count() FROM totals GROUP BY kind ORDER BY kind
SELECT * FROM latest FINAL ORDER BY id
SELECT * FROM brief
SELECT id FROM ev ORDER BY id LIMIT 1 BY kind
SELECT id FROM ev ORDER BY id SETTINGS limit = 1, offset = 1
SELECT id, tag FROM ev ARRAY JOIN tags AS tag ORDER BY id, tag
SELECT a.id, b.id FROM ev a ASOF JOIN ev b ON a.user = b.user AND a.at > b.at ORDER BY 1
WITH 2 AS k SELECT n * k AS m, m + 1 FROM ev WHERE m > 0 ORDER BY id
"""
TIMES = "toDate toYear toMonth toDayOfMonth toDayOfWeek toHour toMinute toYYYYMM toYYYYMMDD"
TIMES += " toStartOfDay toStartOfHour toStartOfMonth toStartOfWeek toMonday toUnixTimestamp"
FAMILIES = [
    (TIMES, ["at", "at + INTERVAL 1 MONTH", "at - 3600"]),
    ("toInt32 toString abs floor ceil toFloat64", ["n", "price", "opt", "n / 2"]),
    (
        "length lower upper empty notEmpty domain path reverse toInt32OrZero toFloat64OrNull",
        ["url", "kind", "toString(n)"],
    ),
    ("length empty arraySort", ["tags", "splitByChar('/', url)"]),
    ("intDiv modulo greatest ifNull", ["n, 2", "id, n"]),
]
AGGREGATES = [
    ("sum min max avg count uniqExact median", ["n", "price", "opt"]),
    ("argMax argMin", ["url, n"]),
    ("sumIf", ["n, id > 1"]),
]


def ours(sql):
    try:
        return urllib.request.urlopen(f"http://127.0.0.1:{CLICKHOUSE}/", sql.encode()).read().decode()
    except urllib.error.HTTPError as error:
        return error.read().decode()


def calls(families):
    for names, arguments in families:
        yield from itertools.starmap("{}({})".format, itertools.product(names.split(), arguments))


clickhouse = chdb.session.Session()
clickhouse.query("SET session_timezone = 'UTC'")
for statement in SETUP.strip().splitlines():
    clickhouse.query(statement)
    same(ours(statement), "")
queries = QUERIES.strip().splitlines()
queries += [f"SELECT {call} FROM ev ORDER BY id" for call in calls(FAMILIES)]
queries += [f"SELECT kind, {call} FROM ev GROUP BY kind ORDER BY kind" for call in calls(AGGREGATES)]
results = [
    (sql, ours(sql).replace("true", "1").replace("false", "0"), clickhouse.query(sql, "TSV").bytes().decode())
    for sql in queries
]
same([result for result in results if result[1] != result[2]], [])

client = clickhouse_connect.get_client(host="127.0.0.1", port=CLICKHOUSE)
row = (2**64 - 1, ["x", 'a "b"'], {"k": 4})
client.insert("ev", [row], column_names=["user", "tags", "facts"])
same(client.query("SELECT user, tags, facts FROM ev WHERE id = 0").result_rows, [row])
