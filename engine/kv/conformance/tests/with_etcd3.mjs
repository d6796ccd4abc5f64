// Uses the server at a port through the package etcd3, which is installed in a folder.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createRequire } from "node:module";

const [home, port] = process.argv.slice(2);
const etcd3 = createRequire(`${home}/`)("etcd3");
const hosts = `127.0.0.1:${port}`;
const client = new etcd3.Etcd3({ hosts });
setTimeout(() => assert.fail("it takes too long"), 120_000);

// Keys and transactions
const first = (await client.put("k/a").value("1")).header.revision;
assert.equal(String((await client.put("k/a").value("2").getPrevious()).value), "1");
await client.namespace("k/").put("b").value("3");
assert.deepEqual(await client.getAll().prefix("k/").strings(), { "k/a": "2", "k/b": "3" });
assert.deepEqual(await client.getAll().prefix("k/").sort("Key", "Descend").limit(1).keys(), ["k/b"]);
assert.equal(await client.getAll().count(), 2);
const swap = () => client.if("k/a", "Value", "==", "2").then(client.put("k/a").value("4")).else(client.get("k/a")).commit();
assert.deepEqual([(await swap()).succeeded, (await swap()).succeeded], [true, false]);
const add = () => client.stm({ retries: 20 }).transact(async (tx) => tx.put("sum").value((await tx.get("sum").number()) + 1));
await Promise.all([add(), add(), add(), add()]);
assert.equal(await client.get("sum").number(), 4);

// Watches
const watcher = await client.watch().prefix("k/").withPreviousKV().create();
const [[gone, before]] = await Promise.all([once(watcher, "delete"), client.delete().key("k/b").exec()]);
assert.deepEqual([String(gone.key), String(before.value)], ["k/b", "3"]);
await watcher.cancel();
const past = client.watch().key("k/a").startRevision(first).watcher();
assert.equal(String((await once(past, "put"))[0].value), "1");
await past.cancel();
await client.kv.compact({ revision: Number(first) + 1 });
await assert.rejects(client.get("k/a").revision(first).string(), /required revision has been compacted/);

// Leases, locks and elections
const lease = client.lease(600);
await lease.put("leased").value("1");
assert.equal((await lease.keepaliveOnce()).TTL, "600");
await lease.revoke();
assert.equal(await client.get("leased"), null);
await assert.rejects(client.put("leased").value("1").lease("77").exec(), etcd3.EtcdLeaseInvalidError);
await client.lock("door").do(() => assert.rejects(client.lock("door").acquire(), etcd3.EtcdLockFailedError));
await (await client.lock("door").acquire()).release();
const election = client.election("chair");
const ann = await election.campaign("ann").wait();
const [observer, bob] = [await election.observe(), election.campaign("bob")];
assert.equal(observer.leader(), "ann");
await Promise.all([once(bob, "elected"), ann.resign()]);
while (observer.leader() !== "bob") await once(observer, "change");
await observer.cancel();
await bob.resign();

// Members
const { members } = await client.cluster.memberList({});
assert.deepEqual(members.map((one) => [one.name, one.ID]), [["node-1", (await client.maintenance.status()).leader]]);

// Users and roles
await (await client.user("root").create("secret")).addRole("root");
const role = await client.role("reader").create();
await role.grant({ permission: "Read", range: etcd3.Range.prefix("k/") });
await (await client.user("ann").create("hers")).addRole(role);
await assert.rejects(client.user("ann").create("hers"), etcd3.EtcdUserExistsError);
await assert.rejects(client.role("none").delete(), etcd3.EtcdRoleNotFoundError);
await client.auth.authEnable();
const as = (username, password) => new etcd3.Etcd3({ hosts, auth: { username, password } });
const reader = as("ann", "hers");
assert.equal(await reader.get("k/a"), "4");
await assert.rejects(reader.put("k/a").value("5").exec(), etcd3.EtcdPermissionDeniedError);
await assert.rejects(as("ann", "his").get("k/a").string(), etcd3.EtcdAuthenticationFailedError);
// This ends her token. The package knows the error, and logs in again.
await as("root", "secret").user("ann").setPassword("hers");
assert.equal(await reader.get("k/a"), "4");
process.exit(0);
