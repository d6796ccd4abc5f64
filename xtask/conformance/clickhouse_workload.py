"""Generates statements for every function, type and clause that the ClickHouse dialect accepts.

The names of the functions are read from the planner's lists, so a new name is tested without a change here.
"""

import itertools
import random
import re
from collections.abc import Iterator
from pathlib import Path

PLANNER = Path(__file__).resolve().parents[2] / "engine/services/columns/sql/src/bind/clickhouse"


def section(name: str) -> list[str]:
    """Returns the lines below a heading of the input file."""
    text = Path(__file__).with_name("clickhouse_inputs.txt").read_text()
    return text.split(f"# {name}: ")[1].split("\n\n")[0].splitlines()[1:]


SETUP = section("setup")
SCRIPTS = section("scripts")
TEXTS = section("texts")
COLUMNS = ["i", "u", "o", "f", "g", "d", "b", "s", "w", "n", "day", "at", "a", "l", "m", "j", "url", "k", "e"]
NUMBERS = ["i", "u", "o", "f", "g", "d", "b", "2", "-3", "0", "1.5"]
TYPES = [f"{sign}Int{bits}" for sign in ["", "U"] for bits in [8, 16, 32, 64]]
TYPES += ["Float32", "Float64", "String", "Date", "Date32", "DateTime", "UUID"]
CAST_TYPES = [*TYPES, "Bool", "Float", "Decimal", "Decimal(9,1)", "Decimal64(3)", "Nullable(Int32)"]
CAST_TYPES += ["varchar(2)", "FixedString(20)", "int", "Array(String)"]
UNITS = ["second", "minute", "hour", "day", "week", "month", "quarter", "year"]
OPERATORS = ["+", "-", "*", "/", "%", "=", "!=", "<", ">=", "||", "AND", "OR"]
FRAMES = ["ORDER BY id", "PARTITION BY b ORDER BY id DESC", "ORDER BY id ROWS BETWEEN 2 PRECEDING AND 1 PRECEDING"]
# Functions whose result depends on the clock, the server or the order of rows.
UNSTABLE = re.compile(
    "now.*|today|rand.*|version|.*user|current_.*|localtimestamp|any.*|group.*array|.*_agg|arrayjoin|unnest"
)


def listed(file: str, *constants: str) -> list[str]:
    """Returns the names in some of the planner's lists."""
    source = (PLANNER / file).read_text()
    lists = (re.findall(rf'const {constant}: &str =\s*"([^"]+)"', source)[0] for constant in constants)
    return [name for names in lists for name in names.replace("\\", "").split() if not UNSTABLE.fullmatch(name)]


def expressions(spellings: dict[str, str]) -> Iterator[str]:
    arguments = ["", *COLUMNS, *section("arguments")]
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
    yield from section("expressions")
    yield from (f"{call} OVER ({frame})" for call in section("windows") for frame in FRAMES)


def nested(rng: random.Random, depth: int) -> str:
    """Returns a random numeric expression."""
    if depth == 0:
        return rng.choice(NUMBERS)
    forms = [
        "({} + {})",
        "({} - {})",
        "({} * {})",
        "({} / {})",
        "({} > {})",
        "({} = {})",
        "({} AND {})",
        "if({} > 0, {}, {})",
    ]
    forms += [
        "abs({})",
        "round({}, 1)",
        "floor({})",
        "toInt64({})",
        "coalesce({}, {})",
        "nullIf({}, {})",
        "length(toString({}))",
    ]
    return rng.choice(forms).format(*(nested(rng, rng.randrange(depth)) for _ in range(3)))


def queries(spellings: dict[str, str], seed: int) -> Iterator[str]:
    """Yields queries, of which ClickHouse rejects many. `spellings` maps lowercase function names to ClickHouse's."""
    rng = random.Random(seed)
    for expression in [*expressions(spellings), *(nested(rng, 3) for _ in range(400))]:
        yield f"SELECT {expression} FROM t ORDER BY id"

    arguments = [*"iuofgdbsnkez", "day", "at", "o, id", "s, o", "i, f", "f, o"]
    for name, values in itertools.product(listed("aggregates.rs", "WITH_DEFAULT", "WITH_NAN", "OTHERS"), arguments):
        # The manual lists this difference: ClickHouse accumulates these in 32 bits.
        if values == "g" and name.startswith(("var", "stddev")):
            continue
        name = spellings.get(name, name)
        yield from (f"SELECT {name}({values}) FROM t WHERE id < {limit}" for limit in [1, 2, 4])
        yield f"SELECT {name}If({values}, id = 2) FROM t GROUP BY b ORDER BY b"

    for kind, setting in itertools.product(["INNER", "LEFT", "RIGHT", "FULL"], [0, 1]):
        columns = "t.id, t.d, t.b, t.at, r.id, r.o, r.s, r.day, r.f, r.k" + ("" if setting else ", r.a, t.m")
        tables = f"t {kind} JOIN r ON t.id = r.id"
        yield f"SELECT {columns} FROM {tables} ORDER BY t.id, r.id SETTINGS join_use_nulls = {setting}"
    yield from section("queries")
