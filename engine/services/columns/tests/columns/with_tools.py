"""Uses the column store with SQLAlchemy, pandas, asyncpg and ADBC."""

import asyncio
import datetime as dt
import tempfile
from pathlib import Path

import adbc_driver_postgresql.dbapi as adbc
import asyncpg
import deltalake
import pandas
import sqlalchemy as sa
from node import POSTGRES, engine, same
from pyarrow import fs

URL = f"postgresql://ada@127.0.0.1:{POSTGRES}/shop"
database = sa.create_engine(URL.replace(":", "+psycopg:", 1))

books = sa.Table(
    "books",
    sa.MetaData(),
    sa.Column("id", sa.Integer, primary_key=True),
    sa.Column("isbn", sa.String(13), unique=True, comment="without dashes"),
    sa.Column("tags", sa.ARRAY(sa.Text)),
)
books.metadata.create_all(database)
with database.begin() as connection:
    same(connection.execute(books.insert().returning(books.c.id), [{"tags": ["a"]}, {"tags": []}]).all(), [(1,), (2,)])
    same(len(connection.execution_options(stream_results=True).execute(books.select()).all()), 2)
reflected = sa.Table("books", sa.MetaData(), autoload_with=database)
same([str(column.type) for column in reflected.columns], ["INTEGER", "VARCHAR(13)", "ARRAY"])
same((reflected.primary_key.columns.keys(), reflected.c.isbn.comment), (["id"], "without dashes"))
same([key["column_names"] for key in sa.inspect(database).get_unique_constraints("books")], [["isbn"]])

frame = pandas.DataFrame({"n": [1, 2], "text": ["a", "b"]})
for _ in range(2):
    frame.to_sql("frame", database, if_exists="replace", index=False)
same(pandas.read_sql_table("frame", database).to_dict(), frame.to_dict())

with adbc.connect(URL) as connection, connection.cursor() as cursor:
    cursor.execute("select id, tags from books order by id")
    same(cursor.fetch_arrow_table().to_pydict(), {"id": [1, 2], "tags": [["a"], []]})


async def with_asyncpg():
    async with asyncpg.create_pool(URL, min_size=1) as pool:
        same(await pool.fetchval("select array_agg(id order by id) from books where id = any($1)", [2, 1, 7]), [1, 2])
        row = await pool.fetchrow(
            """select $1::date, '{"b": 1, "a": 2}'::jsonb, 'books'::regclass::oid > 0""", dt.date.max
        )
        same(tuple(row), (dt.date.max, '{"a": 2, "b": 1}', True))


asyncio.run(with_asyncpg())

with tempfile.TemporaryDirectory() as folder:
    files = [Path(folder, name) for name in ["1.csv", "2.csv"]]
    files[0].write_text("zip,price,late\n10115,1.5,\n")
    files[1].write_text("zip,price,late\n01067,0.0049,7\n")
    engine("columns", "import", *files, "--table", "months")
    same(
        engine("sql", "--format", "csv", "select zip, price, late + 1 as n from months where late > 0"),
        "zip,price,n\n01067,0.0049,8\n",
    )

    lake = folder + "/lake"
    engine("columns", "publish", "months", lake)
    engine("sql", "alter table months drop late, add late bigint")
    engine("columns", "publish", "months", lake)
    # deltalake's own file system is a Python object. Arrow's threads release it after the read has returned, and abort
    # the process if the interpreter is exiting by then.
    dataset = deltalake.DeltaTable(lake).to_pyarrow_dataset(filesystem=fs.SubTreeFileSystem(lake, fs.LocalFileSystem()))
    same(dataset.to_table()["late"].to_pylist(), [None, None])
