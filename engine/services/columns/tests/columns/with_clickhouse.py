"""Uses the column store with clickhouse-connect, and with plain HTTP."""

import datetime as dt
import urllib.parse
import urllib.request
import uuid
from decimal import Decimal

import clickhouse_connect
import pyarrow
from clickhouse_connect.driver.exceptions import DatabaseError

from node import CLICKHOUSE, connect, refused, same

client = clickhouse_connect.get_client(host="127.0.0.1", port=CLICKHOUSE)
assert client.ping()
client.command("create database if not exists shop")
client.command("""create table shop.books (id UInt32, Title String, price Decimal(10, 2), added DateTime, day Nullable(Date), weight Float32,
    tag LowCardinality(String), code Nullable(UUID), sold Bool) engine = MergeTree() partition by toYYYYMM(added) order by (id, Title)
    settings index_granularity = 8192""")
added = dt.datetime(2026, 3, 4, 5, 6, 7)
rows = [(id, f"Buch ä {id}", Decimal(id) / 4, added, dt.date(1960, 1, 1) if id % 2 else None, 0.5, "a", uuid.UUID(int=id << 70), id % 3 == 0)
        for id in range(20000)]
same(client.insert("shop.books", rows).written_rows, len(rows))
same(client.query("select * from shop.books order by id").result_rows, rows)
same(client.command("select count() from shop.books"), len(rows))
same(client.query("select Title from shop.books where id = {i:Int32} and Title != {t:String}", {"i": 7, "t": "it's"}).result_rows, [("Buch ä 7",)])
same(client.query("select count() from shop.books where id in {ids:Array(Int32)}", {"ids": [1, 2, -3]}).first_row, (2,))
same(client.query("select 7 / 2, uniqExact(tag), countIf(sold), toStartOfMonth(max(added)) from shop.books").first_row, (3.5, 1, 6667, dt.date(2026, 3, 1)))
same(client.query("select id from shop.books where id < 0").column_names, ("id",))
same(client.query_arrow("select id, Title from shop.books order by id limit 2").to_pydict(), {"id": [0, 1], "Title": ["Buch ä 0", "Buch ä 1"]})

for _ in range(2):
    client.insert("shop.books", [(-1,)], column_names=["id"], settings={"insert_deduplication_token": "once"})
client.insert_arrow("shop.books", pyarrow.table({"id": [-2], "Title": ["of Arrow"]}))
client.command("alter table shop.books delete where id >= 0")
with refused(DatabaseError, "UNKNOWN_TABLE"):
    client.query("select * from shop.none")


def http(query, body=None):
    return urllib.request.urlopen(f"http://127.0.0.1:{CLICKHOUSE}/?database=shop&query={urllib.parse.quote(query)}", body).read().decode()


http("insert into books (id, Title) format CSV", b'1,"a,b"\n')
http("insert into books format JSONEachRow", b'{"id": 2, "Title": "c\\td", "price": 1.5}')
http("insert into books (id, Title) values", b"(3, 'it\\'s')")
same(http("select id, Title, price from books order by id"), "-2\tof Arrow\t0\n-1\t\t0\n1\ta,b\t0\n2\tc\\td\t1.5\n3\tit\\'s\t0\n")
same(http("select id, Title from books where id = 2 format JSONEachRow"), '{"id":2,"Title":"c\\td"}\n')
with refused(urllib.error.HTTPError, "403"):
    http("drop table books")
same(connect().execute("select count(title) from shop.books").fetchone(), (5,))
