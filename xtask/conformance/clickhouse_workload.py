"""Generates statements for every function, type and clause that the ClickHouse dialect accepts.

The names of the functions are read from the planner's lists, so a new name is tested without a change here.
"""

import itertools
import random
import re
from collections.abc import Iterator
from pathlib import Path

PLANNER = Path(__file__).resolve().parents[2] / "engine/services/columns/sql/src/bind/clickhouse"

SETUP = r"""
CREATE TABLE t (id UInt32, i Int32, u UInt64, o Nullable(Int32), f Float64, g Float32, d Decimal(10, 2), b Bool, s String, w String, n Nullable(String), day Date, at DateTime, a Array(Int32), l Array(String), m Map(String, Int32), j String, url String, k UUID, e Enum8('low' = 1, 'high' = 2), z Enum8('a' = 1, 'b' = 2)) ENGINE = MergeTree ORDER BY id
INSERT INTO t VALUES (1, -7, 3, NULL, 2.5, 0.1, 1.259, true, 'Hello World', 'Éa ß', NULL, '2025-01-05', '2025-01-05 23:59:59', [3, 1, 3], ['b', 'it''s'], map('k', 1), '{"k": 1.50, "s": "x y", "l": [1, 2]}', 'https://www.example.org/a/b?k=1&x=2#top', '00000000-0000-0000-0000-000000000001', 'high', 'b')
INSERT INTO t VALUES (2, 25, 40, 2, -0.285, 1.25, -7.35, false, ' a,b ', 'aéb', '12', '2024-02-29', '2024-12-30 00:00:00', [], [], map(), '[true, "7", null]', 'example.net:80', '10000000-0000-0000-0000-000000000000', 'low', 'a'), (3, 300, 7, 0, 1234.5, -3, 100, true, '', 'k', '', '2023-12-31', '2025-03-31 12:07:30', [2], [''], map('j', 2, 'k', 3), '{"k": "-3"}', 'http://u:p@host.io?k', '00000000-0000-0000-0000-000000000001', 'low', 'b')
CREATE TABLE r (id UInt32, i Int32, o Nullable(Int32), s String, day Date, f Float64, a Array(Int32), k UUID) ENGINE = MergeTree ORDER BY id
INSERT INTO r VALUES (2, 25, NULL, 'x', '2025-01-01', 0.5, [1], '10000000-0000-0000-0000-000000000000'), (4, 25, 2, 'y', '2025-01-02', 1.5, [], '10000000-0000-0000-0000-000000000000')
""".strip().splitlines()

# Scripts that change data. Both servers run all of their statements in order.
SCRIPTS = r"""
CREATE TABLE stock (day Date, item UInt32, units Int32) ENGINE = ReplacingMergeTree PARTITION BY (toYYYYMM(day), day) ORDER BY item
INSERT INTO stock VALUES ('2025-01-01', 1, 10), ('2025-01-01', 2, 20)
INSERT INTO stock VALUES ('2025-01-02', 1, 11)
INSERT INTO stock VALUES ('2025-01-01', 2, 22)
SELECT * FROM stock FINAL ORDER BY item
SELECT * FROM stock ORDER BY item SETTINGS final = 1
OPTIMIZE TABLE stock FINAL
SELECT * FROM stock ORDER BY day, item
ALTER TABLE stock UPDATE units = units + 1 WHERE item = 2 SETTINGS mutations_sync = 1
SELECT s.units FROM default.stock AS s FINAL ORDER BY item
CREATE TABLE versions (id UInt32, part String, v UInt32) ENGINE = ReplacingMergeTree(v) PARTITION BY part ORDER BY id
INSERT INTO versions VALUES (1, 'a', 3), (1, 'b', 2), (1, 'b', 1)
OPTIMIZE TABLE versions FINAL
SELECT * FROM versions ORDER BY part
SELECT * FROM versions FINAL
CREATE TABLE indexed (a UInt32, b UInt32) ENGINE = ReplacingMergeTree ORDER BY (a, b) PRIMARY KEY a
INSERT INTO indexed VALUES (1, 1), (1, 2)
OPTIMIZE TABLE indexed FINAL
SELECT * FROM indexed ORDER BY b
CREATE TABLE orders (id UInt32, status String) ENGINE = ReplacingMergeTree ORDER BY id
INSERT INTO orders VALUES (1, 'new'), (2, 'new'), (3, 'new')
INSERT INTO orders VALUES (1, 'paid'), (3, 'void')
ALTER TABLE orders UPDATE status = 'late' WHERE status = 'new' SETTINGS mutations_sync = 1
SELECT * FROM orders FINAL ORDER BY id
ALTER TABLE orders DELETE WHERE id = 3 SETTINGS mutations_sync = 1
SELECT * FROM orders FINAL ORDER BY id
CREATE TABLE typed (id UInt32, d Decimal(30, 20), p Decimal(10, 2), i Int32, b Bool, e Enum8('y' = 2, 'z' = 1), k UUID) ENGINE = MergeTree ORDER BY id
INSERT INTO typed (id, d, p, i) VALUES (1, 1.12345678901234567891, -1.999, 2.7), (2, 0.1, '0.129', -2.7)
INSERT INTO typed (id, p, i, b) SELECT 3, d / 7, f, i > 0 FROM t WHERE id = 3
ALTER TABLE typed UPDATE p = p * 1.1, i = i / 2 WHERE id > 1 SETTINGS mutations_sync = 1
SELECT * FROM typed ORDER BY id
CREATE TABLE times (at DateTime) ENGINE = MergeTree ORDER BY at
INSERT INTO times VALUES ('2025-01-05T12:00:00+02:00')
SELECT * FROM times
CREATE TABLE sums (big UInt8, total Float64) ENGINE = MergeTree ORDER BY big
CREATE MATERIALIZED VIEW to_sums TO sums AS SELECT i > 1 AS big, sumIf(i, i < 5) * 0.1 AS total FROM typed GROUP BY big
INSERT INTO typed (id, i) VALUES (4, 1), (5, 9)
SELECT * FROM sums ORDER BY big
CREATE VIEW padded AS SELECT t.id AS id, r.s AS s, t.i > 0 AS positive FROM t LEFT JOIN r ON t.id = r.id
SELECT * FROM padded ORDER BY id
""".strip().splitlines()

COLUMNS = "i u o f g d b s w n day at a l m j url k e".split()
NUMBERS = "i u o f g d b 2 -3 0 1.5".split()
LITERALS = r"""1.0 0.1+0.2 1e21 1e15 1e-7 -0.0 18446744073709551615 123456789012345678901234 0x10 1/0 0/0 'a\tb\0' NULL
    true [1.0,1e21] [1,NULL] [true] -g -u -d -b""".split()
PAIRS = """i, 2; i, -1; o, i; f, 2; f, -1; g, 1; d, 1; d, i; u, i; f, 0; s, 2; s, -2; s, 0; s, 20; w, 3; n, 1; s, 'o'; s, ''; w, 'b'
    n, s; s, 'L'; ',', s; '', s; s, '(l+)o'; w, '\\\\w\\\\b'; a, 3; a, -1; a, o; a, [3]; [1, NULL], [NULL]; l, 'b'; a, ','; m, 'k'; j, 'k'
    j, 'l'; j, 's'; j, 1; j, 2; j, -1; n, 'k'; url, 'k'; day, 1; at, 25; day, 1.5; 'week', at; 'month', day; 'day', day; 'hour', at
    'second', at; 'dow', at; 'epoch', at; at, '%F %T %j %a %b %M %p %I %y %u %V %G %Q %W %%F'; day, '%d.%m.%Y %H'; f, 0/0; 0/0, f; e, 'low'"""
TRIPLES = """s, 2, 3; s, -3, 2; s, 0, 2; s, 2, -1; w, 3, 2; a, 2, 1; a, -5, 3; s, 'l', 'L'; s, 'lo', 'x'; s, '(o) ', '\\\\1\\\\0'; s, 14, 'ab'
    o, i, f; b, s, n; i > 0, b, 0; i > 0, 1, 0.5; ',', s, n; ',', f, d; j, 'l', 2; 'day', day, at; 'week', day, at; 'month', at, day
    'hour', at, day; 'quarter', day, at; 'year', at, day"""
TEXTS = "'12' '-1' '300' '+1' '1.5' '1e3' '' 'x' '18446744073709551615' '2025-01-05' '2025-02-30' '2025-01-05T12:00:00.7'".split()
TYPES = "Int8 Int16 Int32 Int64 UInt8 UInt16 UInt32 UInt64 Float32 Float64 String Date Date32 DateTime UUID".split()
CAST_TYPES = TYPES + "Bool Float Decimal Decimal(9,1) Decimal64(3) Nullable(Int32) varchar(2) FixedString(20) int Array(String)".split()
UNITS = "second minute hour day week month quarter year".split()
OPERATORS = "+ - * / % = != < >= || AND OR".split()
# Functions whose result depends on the clock, the server or the order of rows.
UNSTABLE = """now now64 today randcanonical version user currentuser current_user session_user current_date current_timestamp
    localtimestamp current_database current_schema any any_value grouparray groupuniqarray array_agg string_agg arrayjoin unnest""".split()

EXPRESSIONS = r"""
o IN (2, NULL); o NOT IN (2, NULL); i NOT IN (25, NULL); i IN (NULL); f IN (2.5, 1); d IN (1.25); (o, i) IN ((2, 25)); (o, i) NOT IN ((1, -7))
o IN (SELECT o FROM r); i NOT IN (SELECT o FROM r); o NOT IN (SELECT o FROM r WHERE 0); (o, i) NOT IN (SELECT o, i FROM r); e IN ('low')
f BETWEEN 0 AND 3; 0/0 BETWEEN 0 AND 1; f/0*0 NOT BETWEEN 0 AND 1; d BETWEEN 1.25 AND 2; day BETWEEN '2024-01-01' AND '2025-01-05'; o IS NULL
s LIKE '%l_o%'; 'a\\b' LIKE 'a\\b'; s ILIKE 'h%'; n NOT LIKE '1%'; w LIKE 'a_b'; NOT b; NOT i; NOT o; 2 = i IN (0); (i > 0) = true; (i > 0) + (f > 0)
CASE WHEN o > 1 THEN 'x' END; CASE i WHEN 25 THEN 1.5 ELSE 2 END; CASE o WHEN NULL THEN 1 ELSE 2 END; CASE WHEN b THEN i > 0 ELSE false END
a[1]; a[-1]; a[9]; l[2]; m['k']; m['x']; position('b' IN w); substring(s FROM 2 FOR 3); trim(BOTH ' a' FROM s); trim(LEADING 'H' FROM s)
extract(second FROM at); extract(epoch FROM at); extract(week FROM day); extract(year FROM day); ceil(f); floor(d); overlay(w PLACING 'x' FROM 3)
at - toDateTime(day); (at - toDateTime(day)) / 7; day - toDate(at); at + 90; day - 1; at > day; day + INTERVAL '1 month'; day + INTERVAL '1 day 2 hours'
e = 'low'; e < 'low'; z < 'b'; toString(e); (SELECT max(i) FROM r WHERE 0); (SELECT i FROM r WHERE 0); EXISTS (SELECT 1 FROM r); o IS DISTINCT FROM 2
at > '2025-01-06T00:30:00+02:00'; at IN ('2024-12-30 00:00:00'); day = '2025-01-05'; day IN ('2025-01-05'); DATE '2025-01-05'
k < toUUID('00000000-0000-0000-0000-000000000002'); row_number() OVER (ORDER BY k, id); a = [2]; a || [1]; (i, s) < (25, 'z')
TIMESTAMP '2025-01-05 10:00:00' + INTERVAL 1 DAY; INTERVAL 1 DAY + day; toYear(at) / 100; toUnixTimestamp(at) / 7; sum(u) OVER () / 7
if(b, g, 70000); if(b, 1, b); if(b, b, 1); i = '25'; d > '1.255'; d < 1.251; 1.25 = d; d IN (1.250, 100); d * 100 / 7; 10 / d; u / 7; (u + 1) / 7
round(d / 3, 1); round(i, -1); round(u / 7); toString(d * d); toInt32(d); intDiv(u, 2) - 9; u % 7 / 2; abs(u) / 7; greatest(u, 5) / 7
toUInt64(i * i) / 7; if(b, u, 0) / 7; toUInt8(b); length(s) / 2; coalesce(n, s) || 'x'; nullIf(f, 2.5); nullIf(i > 0, 1); b = 1; b IN (1)
protocol('mailto:a@b'); protocol('/a?u=http://b'); path('http://a.b?x=/y'); queryString('a#b?c'); domain('http://a.b./')
extractURLParameter('a?x=1#k=2', 'k'); JSONExtractInt('{"a": 5, "a": 6}', 'a'); JSONExtractInt('{"a": 5, "b": x}', 'a'); 0b101; 1_000; 010
toInt32(n); toFloat64(n); CAST(s AS Nullable(Float64)); CAST(o AS Nullable(String)); toDate(toDate(at)) - 1; -i % 3; - -i; f * -1
u - 10; u * 18446744073709551615; 18446744073709551615 - u; toString(i > 0); toString(0/0); toString([f]); d = 1.25; g = 0.1; multiIf(o = 2, 1, b, 2, 3)
"""
WINDOWS = """row_number(); rank(); dense_rank(); percent_rank(); cume_dist(); ntile(2); lag(i); lag(s); lead(o); lag(i, 1, o); lag(day, 2)
    lead(f, 1, 0.5); first_value(i); last_value(s); first_value(o); last_value(n); nth_value(i, 2); nth_value(o, 2); sum(i); sum(o); avg(i)
    min(s); max(f); count(o); sumIf(i, b)"""
FRAMES = ["ORDER BY id", "PARTITION BY b ORDER BY id DESC", "ORDER BY id ROWS BETWEEN 2 PRECEDING AND 1 PRECEDING"]
QUERIES = """
SELECT * FROM t ORDER BY id
SELECT b, count() FROM t GROUP BY ROLLUP(b) ORDER BY 2, 1
SELECT s, o, day, count() FROM t GROUP BY s, o, day WITH CUBE ORDER BY 4, 1, 2, 3
SELECT s, grouping(s), count() FROM t GROUP BY GROUPING SETS ((s), ()) ORDER BY 3, 1
SELECT s, count() FROM t GROUP BY ROLLUP(s) ORDER BY 2, 1 SETTINGS group_by_use_nulls = 1
SELECT i > 0 AS positive, count() FROM t GROUP BY positive HAVING positive OR count() = 1 ORDER BY positive
SELECT if(i > 0, 'x', 'y'), count() FROM t GROUP BY i > 0 ORDER BY 1
SELECT i > 0, count() FROM t GROUP BY ALL ORDER BY ALL
SELECT DISTINCT i > 0 FROM t ORDER BY i > 0
SELECT DISTINCT f FROM t ORDER BY f DESC
SELECT o / o AS q FROM t ORDER BY q DESC
SELECT o / o AS q FROM t ORDER BY q NULLS FIRST
SELECT max(o / o), min(o / o), median(o / o) FROM t
SELECT b FROM t GROUP BY b HAVING avgIf(i, i > 100) > 1
SELECT sum(i), avg(f), count(), groupArray(i) FROM t WHERE 0 SETTINGS aggregate_functions_null_for_empty = 1
SELECT any(s), groupArray(i), groupUniqArray(i), array_agg(o), string_agg(s, ',') FROM t WHERE 0
SELECT any(s), array_agg(o), string_agg(s, ',') FROM t WHERE id = 1
SELECT quantiles(0.1, 0.5)(i), quantile(0.3)(d), quantileExact(0.5)(f), quantile(0.9)(o) FROM t
SELECT quantiles(0.1, 0.5)(i), quantile(0.3)(d), quantileExact(0.5)(f), quantile(0.9)(o) FROM t WHERE 0
SELECT count(DISTINCT b), sum(DISTINCT i), countIf(o), sum(i) FILTER (WHERE i > 999) FROM t
SELECT sum(number), max(number) FROM numbers(0)
SELECT sumIf(x, x > 9) FROM t ARRAY JOIN a AS x
SELECT id, x FROM t LEFT ARRAY JOIN a AS x ORDER BY id, x
SELECT arrayJoin(l) AS x FROM t ORDER BY x
SELECT id FROM t ORDER BY e, id
SELECT id FROM t ORDER BY z, id
SELECT e, count() FROM t GROUP BY e ORDER BY 2
SELECT id FROM t ORDER BY n DESC, k
SELECT id FROM t ORDER BY a
SELECT DISTINCT k FROM t ORDER BY k
SELECT argMax(id, k) FROM t WHERE id < 3
SELECT sumIf(m['k'], id > 9), maxIf(a[1] + 1, id > 9), sumIf(length(l[1]), id > 9) FROM t
SELECT sum(u) / 7, max(u) / 7, sum(d) / count(), sum(i) / sum(d), avg(u), sum(u) - 100 FROM t
SELECT sumIf(i, id > 9) / sumIf(i, id > 8), round(100.0 * countIf(b) / count(), 1) FROM t
SELECT i + 1 AS i, i * 2 AS j FROM t WHERE j > 0 ORDER BY j
SELECT toDate(at) AS day, count() FROM t WHERE day > '2025-01-01' GROUP BY day ORDER BY day
SELECT count(), 5 FROM t WHERE 0 GROUP BY 2
SELECT count() FROM t WHERE 0 GROUP BY ROLLUP(s)
SELECT count(r.id), sum(r.i), countIf(r.s = '') FROM t LEFT JOIN r USING (id)
SELECT id, i FROM t AS x FULL JOIN r USING (id, i) ORDER BY id
SELECT t.id FROM t JOIN r ON t.o = r.o ORDER BY 1
SELECT t.id, r.id FROM t, r WHERE t.f > r.f ORDER BY 1, 2
SELECT count() FROM t ANY INNER JOIN r ON t.i = r.i
SELECT id FROM t WHERE i NOT IN (SELECT o FROM r) ORDER BY id
SELECT id FROM t WHERE NOT (o IN (SELECT id FROM r)) ORDER BY id
SELECT flag FROM (SELECT i > 0 AS flag FROM t) WHERE flag ORDER BY flag
SELECT sum(f) OVER (ORDER BY i RANGE BETWEEN 40 PRECEDING AND CURRENT ROW) FROM t ORDER BY id
SELECT id FROM t ORDER BY id LIMIT 1 BY b
SELECT id FROM t ORDER BY id LIMIT 1, 1
SELECT count() FROM (SELECT id FROM t UNION ALL SELECT id FROM r LIMIT 1)
SELECT sum(id) FROM (SELECT id FROM t UNION ALL SELECT id FROM r ORDER BY id DESC LIMIT 1) SETTINGS max_threads = 1
SELECT count() FROM (SELECT i FROM r UNION DISTINCT SELECT i FROM t)
SELECT i FROM r INTERSECT SELECT i FROM r
SELECT i FROM r EXCEPT SELECT i FROM t
SELECT i FROM r INTERSECT DISTINCT SELECT i FROM r
SELECT * FROM r AS x FULL JOIN (SELECT id, u FROM t) AS y USING (id) ORDER BY id
SELECT t.id, r.i, q.s FROM t LEFT JOIN r ON t.id = r.id RIGHT JOIN r AS q ON q.id = r.id ORDER BY 1
SELECT r.s, count() FROM t LEFT JOIN r ON t.id = r.id GROUP BY r.s ORDER BY 1
SELECT t.id FROM t LEFT JOIN r ON t.id = r.id WHERE r.id = 0 ORDER BY 1
SELECT t.id, r.id FROM t ASOF LEFT JOIN r ON t.i = r.i AND t.f <= r.f ORDER BY 1
SELECT t.id, r.s FROM t ANY LEFT JOIN r ON t.id = r.id ORDER BY 1
SELECT t.id FROM t LEFT SEMI JOIN r ON t.i = r.i ORDER BY 1
SELECT t.id FROM t LEFT ANTI JOIN r ON t.i = r.i ORDER BY 1
SELECT r.id, t.e FROM r LEFT JOIN t ON t.id = r.id ORDER BY 1
WITH 0.5 AS half, big AS (SELECT i FROM t WHERE i > 0) SELECT sum(i) * half FROM big
""".strip().splitlines()


def items(text: str) -> list[str]:
    return [item.strip() for item in re.split(r"[;\n]", text) if item.strip()]


def listed(file: str, *constants: str) -> list[str]:
    """Returns the names in some of the planner's lists."""
    source = (PLANNER / file).read_text()
    lists = (re.search(rf'const {constant}: &str =\s*"([^"]+)"', source)[1] for constant in constants)
    return [name for names in lists for name in names.replace("\\", "").split() if name not in UNSTABLE]


def expressions(spellings: dict[str, str]) -> Iterator[str]:
    arguments = ["", *COLUMNS, *items(PAIRS), *items(TRIPLES)]
    for name in listed("calls.rs", "SCALARS", "PREDICATES"):
        yield from (f"{spellings.get(name, name)}({values})" for values in arguments)
    for ty, value in itertools.product(TYPES, COLUMNS + TEXTS):
        yield from (f"to{ty}{suffix}({value})" for suffix in ["", "OrNull", "OrZero"])
    for ty, value in itertools.product(CAST_TYPES, COLUMNS + TEXTS + ["0.29"]):
        yield f"CAST({value} AS {ty})"
    for unit, time, count in itertools.product(UNITS, ["day", "at"], [1, 5, 36]):
        yield f"toStartOfInterval({time}, INTERVAL {count} {unit})"
        yield f"{time} - INTERVAL {count} {unit}"
        yield f"add{unit.title()}s({time}, {count})"
        yield f"{time} + toInterval{unit.title()}({count})"
    for left, operator, right in itertools.product(NUMBERS[:7], OPERATORS, NUMBERS):
        yield f"{left} {operator} {right}"
    yield from LITERALS + items(EXPRESSIONS)
    yield from (f"{call} OVER ({frame})" for call in items(WINDOWS) for frame in FRAMES)


def nested(rng: random.Random, depth: int) -> str:
    """Returns a random numeric expression."""
    if depth == 0:
        return rng.choice(NUMBERS)
    forms = ["({} + {})", "({} - {})", "({} * {})", "({} / {})", "({} > {})", "({} = {})", "({} AND {})", "if({} > 0, {}, {})"]
    forms += ["abs({})", "round({}, 1)", "floor({})", "toInt64({})", "coalesce({}, {})", "nullIf({}, {})", "length(toString({}))"]
    return rng.choice(forms).format(*(nested(rng, rng.randrange(depth)) for _ in range(3)))


def queries(spellings: dict[str, str], seed: int) -> Iterator[str]:
    """Yields queries, of which ClickHouse rejects many. `spellings` maps lowercase function names to ClickHouse's."""
    rng = random.Random(seed)
    for expression in [*expressions(spellings), *(nested(rng, 3) for _ in range(400))]:
        yield f"SELECT {expression} FROM t ORDER BY id"

    arguments = [*"i u o f g d b s n day at k e z".split(), "o, id", "s, o", "i, f", "f, o"]
    for name, values in itertools.product(listed("aggregates.rs", "WITH_DEFAULT", "WITH_NAN", "OTHERS"), arguments):
        # The manual lists this difference: ClickHouse accumulates these in 32 bits.
        if values == "g" and name.startswith(("var", "stddev")):
            continue
        name = spellings.get(name, name)
        yield from (f"SELECT {name}({values}) FROM t WHERE id < {limit}" for limit in [1, 2, 4])
        yield f"SELECT {name}If({values}, id = 2) FROM t GROUP BY b ORDER BY b"

    for kind, setting in itertools.product(["INNER", "LEFT", "RIGHT", "FULL"], [0, 1]):
        columns = "t.id, t.d, t.b, t.at, r.id, r.o, r.s, r.day, r.f, r.k" + ("" if setting else ", r.a, t.m")
        yield f"SELECT {columns} FROM t {kind} JOIN r ON t.id = r.id ORDER BY t.id, r.id SETTINGS join_use_nulls = {setting}"
    yield from QUERIES
