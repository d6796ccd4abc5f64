"""Uses the JSON gateway of the server at a port through the package etcd3gw."""

import faulthandler
import sys

import etcd3gw

faulthandler.dump_traceback_later(120, exit=True)
# Without a path it asks /version which one the gateway has.
client = etcd3gw.client("127.0.0.1", int(sys.argv[1]))

# Keys and transactions
assert client.put("k/a", "1") and client.put("k/b", b"\0\xff")
((value, about),) = client.get("k/a", metadata=True)
assert (value, about["key"], about["version"]) == (b"1", b"k/a", "1")
assert [value for value, _ in client.get_prefix("k/", sort_order="descend")] == [b"\0\xff", b"1"]
assert client.create("new", "1") and not client.create("new", "2")
assert client.replace("k/a", "1", "2") and not client.replace("k/a", "1", "3")
assert client.delete("new") and not client.delete("new") and client.get("new") == []

# Watches
events, cancel = client.watch_prefix("k/", start_revision=about["create_revision"])
assert [next(events)["kv"]["value"] for _ in range(3)] == [b"1", b"\0\xff", b"2"]
client.delete("k/b")
event = next(events)
assert (event["type"], event["kv"]["key"]) == ("DELETE", b"k/b")
cancel()

# Leases and locks
lease = client.lease(600)
client.put("leased", "1", lease=lease)
assert (lease.keys(), lease.refresh()) == ([b"leased"], 600) and 0 < lease.ttl() <= 600
assert lease.revoke() and client.get("leased") == [] and lease.refresh() == -1
try:
    client.put("leased", "1", lease=lease)
    raise AssertionError("a dead lease was taken")
except etcd3gw.exceptions.Etcd3Exception as error:
    assert "etcdserver: requested lease not found" in error.detail_text, error.detail_text
with client.lock("door") as lock:
    assert lock.is_acquired() and not client.lock("door").acquire()
assert not lock.is_acquired()

# Members
(member,) = client.members()
assert (member["name"], member["ID"]) == ("node-1", client.status()["leader"])


# The package leaves authentication to its caller.
def post(path, **body):
    return client.post(client.get_url(path), json=body)


post("/auth/user/add", name="root", password="secret")
post("/auth/user/grant", user="root", role="root")
post("/auth/enable")
try:
    client.get("k/a")
    raise AssertionError("nobody has read a key")
except etcd3gw.exceptions.Etcd3Exception as error:
    assert "etcdserver: user name is empty" in error.detail_text, error.detail_text
client.session.headers["Authorization"] = post("/auth/authenticate", name="root", password="secret")["token"]
assert client.get("k/a") == [b"2"]
