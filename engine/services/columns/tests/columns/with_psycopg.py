"""Uses the column store with psycopg: types, transactions, COPY, versions, limits and cancelling."""

import datetime as dt
import json
import os
import signal
import threading
import time
import urllib.request
import uuid
from decimal import Decimal

from psycopg import errors
from psycopg.types.json import Jsonb

from node import PORT, connect, engine, refused, same

db, other = connect(autocommit=True), connect(autocommit=True)


def one(sql, *parameters, at=db):
    return at.execute(sql, parameters or None).fetchone()[0]


# Every type comes back as it was sent, as text and in binary, by INSERT and by COPY.
db.execute("""create table kinds (b bool, s smallint, i int, l bigint, n numeric(12,3), w numeric(38,10), r real, f float8, t text,
    y bytea, u uuid, d date, c time, ts timestamp, tz timestamptz, v interval)""")
row = (True, -3, 70000, -(2**62), Decimal("-12.340"), Decimal("1234567890123456789012.0000000001"), 0.5, 1e-300, "ä\t'\\\n", b"\0\xff",
       uuid.UUID(int=0x1234 << 90), dt.date(1969, 12, 31), dt.time(1, 2, 3, 400), dt.datetime(1999, 12, 31, 23, 59, 59, 999999),
       dt.datetime(2026, 1, 1, tzinfo=dt.timezone(dt.timedelta(hours=2))), dt.timedelta(days=3, seconds=5))
nulls = (None,) * len(row)
for place in ("%t", "%b"):
    db.cursor().executemany(f"insert into kinds values ({', '.join([place] * len(row))})", [row, nulls])
with db.cursor().copy("copy kinds from stdin") as copy:
    copy.write_row(row)
    copy.write_row(nulls)
for options in ("", "(format csv, header)", "(format binary)"):
    with db.cursor().copy(f"copy (select * from kinds limit 2) to stdout {options}") as copy:
        copied = b"".join(copy)
    with db.cursor().copy(f"copy kinds from stdin {options}") as copy:
        copy.write(copied)
for binary in (False, True):
    same(db.execute("select * from kinds", binary=binary).fetchall(), [row, nulls] * 6)
same(one("select %s ->> 'a'", Jsonb({"a": "b"})), "b")
same(one("select count(*) from kinds where i = any(%s) and n < %s", [1, 70000], "-12.3399"), 6)
with refused(errors.InvalidTextRepresentation, 'line 2, column i: "x" is not a valid integer'):
    with db.cursor().copy("copy kinds (i) from stdin") as copy:
        copy.write("1\nx\n")

# Times without an offset are in the session's zone, in parameters and in COPY, and the driver is told of a change.
with connect(autocommit=True) as tokyo:
    tokyo.execute("create table moments (at timestamptz); set time zone 'Asia/Tokyo'")
    same(tokyo.info.parameter_status("TimeZone"), "Asia/Tokyo")
    for parameter in ("2026-01-01 09:00", dt.datetime(2026, 1, 1, 9)):
        tokyo.execute("insert into moments values (%s)", [parameter])
    with tokyo.cursor().copy("copy moments from stdin") as copy:
        copy.write("2026-01-01 09:00\n")
    with tokyo.cursor().copy("copy moments to stdout") as copy:
        same(b"".join(copy), b"2026-01-01 09:00:00+09\n" * 3)
    for binary in (False, True):
        same(tokyo.execute("select distinct at from moments", binary=binary).fetchall(), [(dt.datetime(2026, 1, 1, tzinfo=dt.timezone.utc),)])

# A session keeps only the text of a large prepared statement, and runs it like any other.
large = f"select count(*) + %s from (values {', '.join(['(1)'] * 5000)}) as ones"
same([db.execute(large, [n], prepare=True).fetchone()[0] for n in (1, 2)], [5001, 5002])

# A transaction sees its own changes, others do not, and it is whole or not there.
db.execute("create table t (id int not null, n int default 7) order by id")
with db.transaction():
    db.execute("insert into t (id) select generate_series from generate_series(1, 100000)")
    db.execute("delete from t where id > 10")
    with refused(errors.NotNullViolation, "NOT NULL"), db.transaction():
        db.execute("update t set n = 0")
        db.execute("insert into t values (null)")
    other.execute("insert into t values (11, 1)")
    same([one("select sum(n) from t", at=at) for at in (db, other)], [70, 1])
same(one("select sum(n) from t"), 71)
with refused(errors.SerializationFailure, "same rows"), db.transaction():
    db.execute("update t set n = n + 1 where id = 1")
    other.execute("update t set n = n + 10 where id = 1")


def count_up():
    with connect(autocommit=True) as own:
        for _ in range(10):
            own.execute("update t set n = n + %s where id = 2", [1])


threads = [threading.Thread(target=count_up) for _ in range(3)]
[thread.start() for thread in threads], [thread.join() for thread in threads]
same(db.execute("select n from t where id <= 2 order by id").fetchall(), [(17,), (37,)])

# Earlier versions keep their rows and columns.
db.execute("alter table t add column note text default 'old', rename column n to m")
db.execute("vacuum t")
same(db.execute("select * from t version as of 1").fetchall(), [(11, 1)])
same(one("select count(*) from t timestamp as of %s", one("select time from holdfast.versions where name = 't' and version = 2")), 11)
same(db.execute("select m, note from t where id = 11").fetchall(), [(1, "old")])
with refused(errors.DatabaseError, "are retained"):
    db.execute("select * from t version as of 1000")

# Zone maps skip rows, and memory and time are bounded.
db.execute("create table big order by id as select g as id, g % 1000 as k, 'row ' || g as t from generate_series(1, 300000) g")
assert "1 read" in db.execute("explain analyze select * from big where id between 5 and 9").fetchall()[-2][0]
with refused(errors.OutOfMemory, "columns.query_bytes"):
    db.execute("select percentile_disc(0.5) within group (order by g) from generate_series(1, 100000000) g")
ENDLESS = "select count(*) from generate_series(1, 1000000000000) g where g % 7 = 9"
timer = threading.Timer(1, db.cancel)
timer.start()
db.execute("set statement_timeout = '20s'")
with refused(errors.QueryCanceled, "cancelled"):
    db.execute(ENDLESS)
db.execute("set statement_timeout = 100")
with refused(errors.QueryCanceled, "statement_timeout"):
    db.execute(ENDLESS)
db.execute("reset statement_timeout")
for sql, kind, words in [
    ("select 9223372036854775807 + 1", errors.NumericValueOutOfRange, "bigint"),
    ("select idd from t", errors.UndefinedColumn, "did you mean id"),
    ("select id, count(*) from t", errors.ProgrammingError, "GROUP BY"),
    ("select (select id from t)", errors.CardinalityViolation, "more than one row"),
    ("create trigger x before insert on t execute function f()", errors.FeatureNotSupported, "TRIGGER"),
    ("create table u (a int) inherits (t)", errors.FeatureNotSupported, "INHERITS"),
    ("select 1 +\n  from t", errors.DatabaseError, ""),
]:
    with refused(kind, words):
        db.execute(sql)


# The data of other services are tables.
def post(path, body):
    request = urllib.request.Request(f"http://127.0.0.1:{PORT}{path}", json.dumps(body).encode(), {"content-type": "application/json"})
    return json.load(urllib.request.urlopen(request))


post("/v1/links/jobs", {"start_urls": [f"http://127.0.0.1:{PORT}/healthz"]})
same(one("select count(*) from holdfast.audit where service = 'links'"), 1)
same(one("select target from holdfast.link_results"), f"http://127.0.0.1:{PORT}/healthz")
for account in (1, 2):
    engine("ledger", "open", account, "--ledger", 1, "--code", 1)
for id in (1, 2):
    engine("ledger", "transfer", id, "--debit", 1, "--credit", 2, "--amount", 50 * id, "--code", 1)
same(db.execute("select credit_account_id, sum(amount) from holdfast.ledger_transfers group by 1").fetchall(), [("2", 150)])

# A node that is told to stop lets a transaction finish, and begins no other.
late, idle = connect(), connect()
late.execute("create table last_words as select 1 as n")
os.kill(int(os.environ["NODE_PROCESS"]), signal.SIGTERM)
with refused(errors.AdminShutdown, "shutting down"):
    for _ in range(500):
        idle.execute("select 1")
        idle.commit()
        time.sleep(0.02)
late.commit()
