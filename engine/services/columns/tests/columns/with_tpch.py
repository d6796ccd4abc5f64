"""Asks the 22 queries of TPC-H, and reads published tables with deltalake and DuckDB."""

import datetime as dt
import json
import math
import os
import subprocess
import sys
import tempfile
from pathlib import Path

import duckdb
import pyarrow
import pyarrow.parquet
from deltalake import DeltaTable

from node import connect, engine, same

scratch = tempfile.TemporaryDirectory()
folder, db = Path(scratch.name), connect(autocommit=True)
subprocess.run([Path(sys.executable).with_name("tpchgen-cli"), "parquet", "--scale-factor", "0.01", "--output-dir", folder], check=True, capture_output=True)
engine("columns", "import", *sorted(folder.glob("*.parquet")))

queries = json.load(open(sys.argv[5]))
same(len(queries), 22)
for query in queries:
    rows = db.execute(query["sql"]).fetchall()
    same((query["query"], len(rows)), (query["query"], len(query["rows"])))
    for found, expected in ((found, expected) for row in zip(rows, query["rows"]) for found, expected in zip(*row, strict=True)):
        assert math.isclose(found, expected, rel_tol=1e-12) if isinstance(expected, float) else str(found) == str(expected), (query["query"], found, expected)

TOTALS = "select count(*), sum(o_totalprice), min(o_orderdate), max(o_comment) from orders"
# Only new rows and changed files are written, unless the columns have changed.
for change, written in [
    ("select 1", 15000),
    ("insert into orders select * from orders limit 10", 10),
    ("delete from orders where o_orderkey > 40", 15),
    ("alter table orders add column seen timestamp default '2026-01-02 03:04:05'", None),
]:
    db.execute(change)
    written = written or db.execute("select count(*) from orders").fetchone()[0]
    assert f": {written} rows written" in engine("columns", "publish", "orders", folder / "delta")
    published = DeltaTable(folder / "delta")
    orders = published.to_pyarrow_table()
    same(duckdb.sql(TOTALS).fetchall(), db.execute(TOTALS).fetchall())
    same(duckdb.sql(TOTALS.replace("orders", f"read_parquet({published.file_uris()})")).fetchall(), db.execute(TOTALS).fetchall())
same(str(orders["seen"][0]), "2026-01-02 03:04:05+00:00")
same(DeltaTable(folder / "delta", version=1).to_pyarrow_table().num_rows, 15010)

# VACUUM adds log entries that change no rows.
published.vacuum(0, dry_run=False, enforce_retention_duration=False)
db.execute("insert into orders select * from orders limit 1")
assert ": 1 row written" in engine("columns", "publish", "orders", folder / "delta")

# A change to the newest 1 % of the rows writes at most 5 % of the table. Readers need only the last checkpoint.
lake = folder / "lineitem"
whole = json.loads(engine("columns", "publish", "lineitem", lake, "--json"))
db.execute("update lineitem set l_comment = 'changed' where l_orderkey > 59400")
assert 0 < json.loads(engine("columns", "publish", "lineitem", lake, "--json"))["bytes"] <= 0.05 * whole["bytes"]
for _ in range(12):
    db.execute("insert into lineitem select * from lineitem limit 1")
    engine("columns", "publish", "lineitem", lake)
for version in range(10):
    (lake / f"_delta_log/{version:020}.json").unlink()
db.execute("delete from lineitem where l_orderkey = 1")
engine("columns", "publish", "lineitem", lake)
changed = DeltaTable(lake).to_pyarrow_table(filters=[("l_comment", "=", "changed")])
same([(changed.num_rows,)], db.execute("select count(*) from lineitem where l_comment = 'changed'").fetchall())
same([(DeltaTable(lake).to_pyarrow_table().num_rows,)], db.execute("select count(*) from lineitem").fetchall())

# Spark's timestamps keep their range, and nested columns become JSON.
FAR = dt.datetime(9999, 12, 31, 23, 59, 59)
for store_schema in (False, True):
    table = pyarrow.table({"until": [FAR], "tags": [[{"a": 1}]]})
    pyarrow.parquet.write_table(table, folder / "spark.parquet", use_deprecated_int96_timestamps=True, store_schema=store_schema)
    engine("columns", "import", "--replace", folder / "spark.parquet")
    same(db.execute("select * from spark").fetchall(), [(FAR, [{"a": 1}])])

# Every check has passed. pyarrow's threads sometimes abort the process while the interpreter shuts down, so skip that.
scratch.cleanup()
os._exit(0)
