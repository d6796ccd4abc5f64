"""Uses the server at a port through the package etcd3."""

import faulthandler
import io
import sys

import etcd3
import grpc
from etcd3 import etcdrpc

faulthandler.dump_traceback_later(120, exit=True)
PORT = int(sys.argv[1])
client = etcd3.client("127.0.0.1", PORT)


def refused(kind, call):
    try:
        call()
    except kind as error:
        return error
    raise AssertionError("it was not refused")


# Keys and transactions
first = client.put("k/a", "1").header.revision
assert client.put("k/a", "2", prev_kv=True).prev_kv.value == b"1"
client.put("k/b", b"\0\xff")
value, about = client.get("k/a")
assert (value, about.version, about.create_revision) == (b"2", 2, first)
assert [value for value, _ in client.get_prefix("k/", sort_order="descend")] == [b"\0\xff", b"2"]
assert client.replace("k/a", "2", "3") and not client.replace("k/a", "2", "4")
assert client.put_if_not_exists("new", "1") and not client.put_if_not_exists("new", "2")
steps = client.transactions
inner = steps.txn([steps.version("new") == 1], [steps.delete("new")], [])
succeeded, answers = client.transaction([steps.value("k/a") == "3"], [steps.get("k/a"), inner], [])
assert succeeded and answers[0][0][0] == b"3" and client.get("new") == (None, None)

# Watches
events, cancel = client.watch_prefix("k/", start_revision=first, prev_kv=True)
assert [next(events).value for _ in range(4)] == [b"1", b"2", b"\0\xff", b"3"]
assert client.delete("k/b")
event = next(events)
assert isinstance(event, etcd3.events.DeleteEvent) and event.prev_value == b"\0\xff"
cancel()
client.compact(first + 2, physical=True)
error = refused(etcd3.exceptions.RevisionCompactedError, lambda: next(client.watch("k/a", start_revision=first)[0]))
assert error.compacted_revision == first + 2

# Leases and locks
lease = client.lease(600)
client.put("leased", "1", lease=lease)
assert (lease.granted_ttl, list(lease.keys), lease.refresh()[0].TTL) == (600, [b"leased"], 600)
assert 0 < lease.remaining_ttl <= 600
lease.revoke()
assert client.get("leased") == (None, None)
with client.lock("door") as lock:
    assert lock.is_acquired() and not client.put_if_not_exists(lock.key, "other")
assert not lock.is_acquired()

# Members and maintenance
(member,) = client.members
status = client.status()
assert (member.name, status.leader.id, status.version[:4]) == ("node-1", member.id, "3.5.") and status.db_size > 0
assert [alarm.alarm_type for alarm in client.create_alarm(member.id)] == [etcdrpc.NOSPACE]
assert [alarm.member_id for alarm in client.list_alarms()] == [member.id]
assert "database space exceeded" in refused(grpc.RpcError, lambda: client.put("k/a", "5")).details()
client.disarm_alarm(member.id)
client.put("k/a", "5")
client.defragment()
assert client.hash() != 0
snapshot = io.BytesIO()
client.snapshot(snapshot)
assert len(snapshot.getvalue()) % 512 == 32

# The package logs in, and leaves the management of users to its stubs.
auth = etcdrpc.AuthStub(client.channel)
auth.UserAdd(etcdrpc.AuthUserAddRequest(name="root", password="secret"))
auth.UserGrantRole(etcdrpc.AuthUserGrantRoleRequest(user="root", role="root"))
auth.AuthEnable(etcdrpc.AuthEnableRequest())
assert "user name is empty" in refused(grpc.RpcError, lambda: client.get("k/a")).details()
root = etcd3.client("127.0.0.1", PORT, user="root", password="secret")
# The package sends its token twice. Without TLS, grpcio refuses one of the two ways, whatever the server is.
root.call_credentials = None
assert root.get("k/a")[0] == b"5"
