"""Riak's client against the engine's port: riak_client.py PORT"""
import collections
import collections.abc
import sys

# Names that the client needs, and newer Pythons have moved.
for name in collections.abc.__all__:
    setattr(collections, name, getattr(collections.abc, name))
plain = collections.namedtuple
collections.namedtuple = lambda *a, verbose=None, **k: plain(*a, **k)
import riak  # noqa: E402

client = riak.RiakClient(protocol="http", host="127.0.0.1", http_port=int(sys.argv[1]))
assert client.ping()
shop = client.bucket("shop")
shop.allow_mult = True
for price in (1, 2):
    shop.new("lamp", data={"price": price}).store()
lamp = shop.get("lamp")
assert sorted(one.data["price"] for one in lamp.siblings) == [1, 2]
lamp.siblings = [lamp.siblings[1]]
lamp.usermeta = {"by": "me"}
lamp.store()
lamp = shop.get("lamp")
assert (lamp.data, lamp.usermeta) == ({"price": 2}, {"by": "me"})
maps = client.bucket_type("maps").bucket("shop")
maps.new("lamp", data=7).store()
lamp.delete()
assert not shop.get("lamp").exists and maps.get("lamp").data == 7
shop.new("raw", encoded_data=b"\0\xff", content_type="application/octet-stream").store()
assert shop.get("raw").encoded_data == b"\0\xff"
for key in ("red shoes", "red+shoes", "a/b", "keys"):
    shop.new(key, data=key).store()
    assert shop.get(key).data == key
    shop.delete(key)
lamp = shop.new("lamp", data=1)
lamp.usermeta = {"city": "K\xf6ln"}
lamp.store()
assert shop.get("lamp").usermeta == {"city": "K\xf6ln"}
shop.delete("lamp")
assert [one.name for one in client.get_buckets()] == ["shop"]
try:
    shop.new("raw", data=1).store(if_none_match=True)
    sys.exit("a key that is there was written as a new one")
except riak.RiakError:
    pass
made = shop.new(data="x")
made.store()
assert sorted(shop.get_keys()) == sorted(["raw", made.key])
shop.delete("raw")
assert not shop.get("raw").exists
site = client.bucket("site")
site.update_counter("visits", 3)
assert site.get_counter("visits") == 3 and site.get_keys() == ["visits"]
site.delete("visits")
assert site.get_counter("visits") is None and site.get_keys() == []
