"""Asks written and random queries here and in DuckDB, on the same rows with many nulls."""

import datetime as dt
import random
from decimal import Decimal
from pathlib import Path

import duckdb
import psycopg

from node import connect

ours, theirs, draw = connect(autocommit=True), duckdb.connect(), random.Random(26)
theirs.execute("set integer_division = true; set default_null_order = 'nulls_last_on_asc_first_on_desc'; set timezone = 'UTC'")
WORDS = ["", "a", "ab", "Bär", "a longer text than twelve bytes", "a longer text than twelve bytes, and than its zone", "%_"]
COLUMNS = {
    "k int": lambda: draw.randrange(8),
    "n bigint": lambda: draw.randrange(-50, 50),
    "m numeric(9,2)": lambda: Decimal(draw.randrange(-9999, 9999)) / 100,
    "f float8": lambda: draw.randrange(-40, 40) / 8,
    "t text": lambda: f"'{draw.choice(WORDS)}'",
    "d date": lambda: f"'{dt.date(2023, 12, 20) + dt.timedelta(draw.randrange(90))}'",
    "b bool": lambda: draw.random() < 0.5,
}
for table, count in [("a", 300), ("b", 60), ("e", 0)]:
    create = f"create table {table} (id int not null, {', '.join(COLUMNS)})"
    ours.execute(create + " order by n")
    theirs.execute(create)
    for first in range(0, count, 30):
        rows = (f"({id}, {', '.join('null' if draw.random() < 0.15 else str(value()) for value in COLUMNS.values())})" for id in range(first, first + 30))
        insert = f"insert into {table} values {', '.join(rows)}"
        ours.execute(insert), theirs.execute(insert)
for change in ["delete from a where id % 17 = 0", "update a set n = n + 1, t = upper(t) where k in (select k from b where id < 3)"]:
    ours.execute(change), theirs.execute(change)


def number(of, depth=2):
    if depth == 0 or draw.random() < 0.4:
        return draw.choice([f"{of}.{column}" for column in "kknmf"] + [str(draw.randrange(-3, 9)), "1.25"])
    x, y = number(of, depth - 1), number(of, depth - 1)
    return draw.choice([f"({x} + {y})", f"({x} - {y})", f"({of}.n * {y})", f"coalesce({x}, {y})", f"abs({x})", f"greatest({x}, {y})",
                        f"case when {test(of, depth - 1)} then {x} else {y} end", f"({of}.n / nullif({of}.k, 0))", f"length({of}.t)"])


def test(of, depth=2):
    compare = draw.choice(["=", "<>", "<", "<=", ">", ">="])
    if depth == 0 or draw.random() < 0.5:
        return draw.choice([f"{of}.n {compare} {draw.randrange(-55, 55)}", f"{number(of, depth)} {compare} {number(of, 0)}", f"{of}.b",
                            f"{of}.t {compare} '{draw.choice(WORDS)}'", f"{of}.{draw.choice('knt')} is null", f"{of}.t like '{draw.choice(['a%', '%e_t%', '%'])}'",
                            f"{of}.k in (1, 3{draw.choice(['', ', null', ', 4, 5, 6, 7, 9'])})", f"{of}.d {compare} date '2024-02-01'", f"{of}.m between -5.5 and 20"])
    x, y = test(of, depth - 1), test(of, depth - 1)
    return draw.choice([f"({x} and {y})", f"({x} or {y})", f"(not {x})"])


def query():
    other, key, compare = draw.choice("bbbe"), draw.choice("kkntdm"), draw.choice(["=", "=", "<", "<>"])
    on = f"x.{key} {compare} y.{key}" + draw.choice(["", f" and {test('y', 1)}", f" and {test('x', 1)}", " and x.n < y.n", " and x.b = y.b"])
    left, right = draw.choice([("a", other), (other, "a")])
    rows, fold = f"from {right} y where {draw.choice([on, test('y')])}", draw.choice(["count", "sum", "min", "max", "avg"])
    subquery = draw.choice([f"exists (select 1 {rows})", f"x.n in (select y.n {rows})", f"x.k < all (select y.k {rows})", f"x.n > (select {fold}(y.k) {rows})"])
    frame = draw.choice(["", "order by k", "order by id rows between 2 preceding and 1 following", "order by n desc range between 5 preceding and current row",
                         "order by id rows between 3 following and unbounded following"])
    return draw.choice([
        f"select id, {number('x')}, {test('x')} from a x where {test('x')}",
        f"select x.id, y.id from {left} x {draw.choice(['', 'left', 'right', 'full'])} join {right} y on {on} where {test(draw.choice('xy'), 1)}",
        f"select x.id, y.id, z.id from a x {draw.choice(['', 'left'])} join {other} y on x.k = y.k join b z on z.n = {draw.choice('xy')}.n where {test('z', 0)}",
        f"select id from {left} x where {draw.choice(['', 'not'])} {subquery}",
        f"select id, {subquery} from {left} x",
        f"select {key}, b, count(*), count(distinct t), {fold}({number('x')}) filter (where {test('x', 0)}) from {left} x group by {draw.choice([f'{key}, b', f'rollup ({key}, b)'])}",
        f"select id, {fold}(m) over (partition by b {frame}), rank() over (partition by t order by {key}) from a",
        f"select k, t from a x where {test('x')} {draw.choice(['union', 'union all', 'except', 'intersect'])} select k, t from {other}",
        f"select * from (select id, {key} from a x where {test('x')} order by {key} {draw.choice(['', 'desc', 'nulls first'])}, id limit 7 offset 2) s where id > 50",
    ])


def plain(value):
    if isinstance(value, dt.date) and not isinstance(value, dt.datetime):
        value = dt.datetime.combine(value, dt.time())
    return round(float(value), 7) + 0.0 if isinstance(value, (int, float, Decimal)) and not isinstance(value, bool) else value


def alike(ours, theirs):
    """Floats are summed in another order, and may be rounded to different sides."""
    close = lambda a, b: isinstance(a, float) and isinstance(b, float) and abs(a - b) < 1.5e-7
    return len(ours) == len(theirs) and all(a == b or close(a, b) for a, b in zip(ours, theirs))


written = [line for line in Path(__file__).with_name("queries.sql").read_text().splitlines() if line and not line.startswith("--")]
wrong = []
for sql in written + [query() for _ in range(1500)]:
    expected = [tuple(map(plain, row)) for row in theirs.execute(sql).fetchall()]
    try:
        found = [tuple(map(plain, row)) for row in ours.execute(sql).fetchall()]
    except psycopg.Error as error:
        found = [(str(error),)]
    if sql not in written:
        found.sort(key=repr), expected.sort(key=repr)
    first = next((pair for pair in zip(found, expected) if not alike(*pair)), None)
    if first or len(found) != len(expected):
        first = first or (len(found), len(expected))
        wrong.append(f"{sql}\n    here {first[0]}\n    DuckDB {first[1]}")
assert not wrong, f"{len(wrong)} answers differ:\n" + "\n".join(wrong[:15])
