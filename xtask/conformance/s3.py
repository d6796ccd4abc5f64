"""Tests every use of `s3://` against SeaweedFS.

Usage: s3.py ENGINE WEED BACKUP_MEGABYTES, in a Python that has deltalake
"""

import base64
import gzip
import http.server
import importlib
import random
import sys
import threading
import time
from contextlib import suppress
from pathlib import Path

from cluster import HOST, Failure, Json, Retry
from sandbox import ROOT, Command, Sandbox, check_equal, passed, request, suite, until
from services import Cluster, Seaweed
from workloads import SETUP, Site

CHURN = ROOT / "fixtures/churn"
MAX_EXTRA_MEGABYTES = 256
VALUE_BYTES = 1_000_000


def delta(s3: Seaweed, path: str) -> Json:
    """Opens a published table with delta-rs."""
    deltalake = importlib.import_module("deltalake")
    try:
        return deltalake.DeltaTable(f"s3://{path}", storage_options=s3.variables | {"AWS_ALLOW_HTTP": "true"})
    except deltalake.exceptions.TableNotFoundError as error:
        raise Retry(f"{path} is not published") from error


def wait_for_column(s3: Seaweed, table: str, column: str, expected: list[Json]) -> None:
    def is_published() -> bool:
        values = sorted(delta(s3, f"lake/{table}").to_pyarrow_dataset().to_table([column])[column].to_pylist())
        if values != expected:
            raise Retry(f"{len(values)} rows instead of {len(expected)}: {values!r:.200}")
        return True

    until(table, is_published)


def test_files(sandbox: Sandbox, s3: Seaweed, cluster: Cluster) -> None:
    customers = s3.put("files/in/customers.csv", CHURN / "customers.csv")
    cluster.run("columns", "import", customers)
    check_equal("imported rows", cluster.rows("SELECT count(*) FROM customers"), [[400]])
    sandbox.rejects("NoSuchKey", *cluster.command("columns", "import", "s3://files/missing.csv"))
    wrong_secret = {"AWS_SECRET_ACCESS_KEY": "wrong"}
    sandbox.rejects("SignatureDoesNotMatch", *cluster.command("columns", "import", customers), variables=wrong_secret)

    # A listing has at most 1,000 keys per page.
    for number in range(1005):
        s3.put(f"files/notes/{number}.txt", sandbox.write("note.txt", f"note {number}"))
    cluster.run("search", "index", "notes", "s3://files/notes/")
    found = request(cluster.addresses[0], "GET", "/v1/search/indexes/notes/query?q=note")[1]
    check_equal("indexed objects", found["total"], 1005)

    model = s3.put("files/models/forest.onnx", CHURN / "forest.onnx")
    cluster.run("models", "add", "churn", model, "--sample", customers, "--columns", "months,fee,tickets")

    with http.server.ThreadingHTTPServer((HOST, 0), Site) as site:
        threading.Thread(target=site.serve_forever, daemon=True).start()
        sandbox.run(cluster.engine, "crawl", f"http://{HOST}:{site.server_port}/pages/7", "--warc=s3://files/a.warc.gz")
        site.shutdown()
    check_equal("the archive has the page", b"<title>7</title>" in gzip.decompress(s3.get("files/a.warc.gz")), True)
    passed("imports, a paged listing, a model and a WARC file")


def test_services(s3: Seaweed, cluster: Cluster) -> None:
    def call(method: str, path: str, body: Json) -> Json:
        status, response = request(cluster.addresses[0], method, path, body)
        if status >= 300:
            raise Failure(f"{method} {path}: {status} {response}")
        return response

    for step in SETUP:
        call(*step)
    transfer = {"debit_account_id": "1", "credit_account_id": "2"}
    for number in (1, 2, 3):
        call("PUT", f"/v1/ledger/transfers/{number}", transfer | {"amount": str(number)})
        call("POST", "/v1/models/churn:predict", {"instances": [[number, 9.9, 1]] * number})
    wait_for_column(s3, "holdfast/ledger_transfers", "amount", [1, 2, 3])
    wait_for_column(s3, "holdfast/predictions", "rows", [1, 2, 3])

    invoice = call("POST", "/v1/invoices", {"customer": "buyer", "lines": [{"name": "Tea", "price": 100, "tax": 19}]})
    wait_for_column(s3, "holdfast/invoices", "status", ["draft"])
    cluster.run("invoices", "finalize", invoice["id"])
    wait_for_column(s3, "holdfast/invoices", "status", ["open"])
    passed("ledger transfers, predictions and a changed invoice are published")


def test_faults(s3: Seaweed, cluster: Cluster) -> None:
    """The table `events` keeps no published rows, so the Delta table has the only copy."""
    numbers: list[int] = []

    def insert() -> None:
        first = len(numbers)
        numbers.extend(range(first, first + 100))
        sql = f"INSERT INTO events SELECT g FROM generate_series({first}, {numbers[-1]}) g"
        cluster.run("sql", f"--idempotency-key={first}", sql)

    for _ in range(3):
        leader = cluster.leader()
        for step in range(6):
            insert()
            time.sleep(random.uniform(0.2, 1.2))
            if step == 2:
                leader.kill()
        leader.start()
        cluster.wait_until_ready()
    wait_for_column(s3, "public/events", "n", numbers)
    until("retention", lambda: cluster.rows("SELECT count(*) FROM events") == [[0]])
    check_equal("a checkpoint exists", "_last_checkpoint" in s3.sizes("lake/public/events/_delta_log"), True)
    passed("each row is published once while three leaders are killed, and then dropped locally")

    def check_outage(name: str) -> None:
        insert()
        until(f"the alarms for {name}", lambda: cluster.alarms() >= {"columns-stuck", "backup"}, 300)
        check_equal(f"local rows with {name}", cluster.rows("SELECT count(*) FROM events"), [[100]])

    def check_recovery(name: str) -> None:
        wait_for_column(s3, "public/events", "n", numbers)
        until("the alarms to clear", lambda: not cluster.alarms(), 300)
        passed(f"{name} raises alarms and loses nothing")

    s3.shell("fs.configure -locationPrefix=/buckets/lake/ -readOnly -apply")
    time.sleep(2)
    check_outage("a full bucket")
    s3.shell("fs.configure -locationPrefix=/buckets/lake/ -delete -apply")
    check_recovery("a full bucket")

    s3.process.stop()
    check_outage("an unreachable bucket")
    s3.process.start()
    s3.wait_until_ready()
    check_recovery("an unreachable bucket")

    removed = delta(s3, "lake/public/events").vacuum(0, dry_run=False, enforce_retention_duration=False)
    check_equal("VACUUM removes merged files", bool(removed), True)
    insert()
    wait_for_column(s3, "public/events", "n", numbers)
    passed("publishing continues after VACUUM")


def test_scheduled_backups(sandbox: Sandbox, s3: Seaweed, cluster: Cluster) -> None:
    for process in cluster.processes:
        process.stop()
    names = sorted(s3.sizes("lake/backups-1"))
    check_equal("kept backups", len(names) in (2, 3), True)
    sandbox.run(cluster.engine, "restore", f"s3://lake/backups-1/{names[-1]}", "--id=1", "--data=scheduled-1")
    restored = Cluster(sandbox, cluster.engine, "scheduled", 1)
    check_equal("restored rows", restored.rows("SELECT count(*) FROM customers"), [[400]])
    restored.processes[0].kill()
    passed("a scheduled backup is restored")


def measure(sandbox: Sandbox, name: str, command: Command) -> tuple[float, float]:
    """Runs a command, and returns its peak RSS in MB and its duration."""
    started, process, peak = time.monotonic(), sandbox.start(name, command), 0.0
    # `ru_maxrss` would include the memory of this process, from which the child was forked.
    while process.is_running:
        with suppress(OSError, StopIteration):
            peak = process.megabytes("VmHWM")
        time.sleep(0.01)
    check_equal(f"the exit code of {name}", process.child.returncode, 0)
    return peak, time.monotonic() - started


def test_large_backup(sandbox: Sandbox, s3: Seaweed, engine: str, megabytes: int) -> None:
    cluster = Cluster(sandbox, engine, "large", 1, {"kv.quota_bytes": 0})
    for number in range(megabytes):
        value = random.Random(number).randbytes(VALUE_BYTES)
        check_equal("a put", request(cluster.addresses[0], "PUT", f"/v1/kv/keys/{number}", value)[0] < 300, True)

    node = cluster.processes[0]
    before = node.megabytes("VmRSS")
    Path(f"/proc/{node.child.pid}/clear_refs").write_text("5")  # Resets VmHWM.
    backup, backup_seconds = measure(sandbox, "backup", cluster.command("backup", "s3://files/large.backup"))
    backup += node.megabytes("VmHWM") - before
    node.kill()

    command = [engine, "restore", "s3://files/large.backup", "--id=1", "--data=restored-1"]
    restore, restore_seconds = measure(sandbox, "restore", command)
    restored = Cluster(sandbox, engine, "restored", 1, {"kv.quota_bytes": 0})
    for number in range(megabytes):
        value = base64.b64decode(request(restored.addresses[0], "GET", f"/v1/kv/keys/{number}")[1]["value"])
        check_equal(f"key {number} is restored", value == random.Random(number).randbytes(VALUE_BYTES), True)

    summary = (
        f"a backup of {s3.sizes('files')['large.backup'] / 1e6:.0f} MB takes {backup_seconds:.0f} s and "
        f"{backup:.0f} MB of extra memory; its restore takes {restore_seconds:.0f} s and {restore:.0f} MB"
    )
    if max(backup, restore) > MAX_EXTRA_MEGABYTES:
        raise Failure(f"{summary}, which exceeds {MAX_EXTRA_MEGABYTES} MB")
    passed(summary)


def main(engine: str, weed: str, megabytes: str) -> None:
    with suite() as sandbox:
        s3 = Seaweed(sandbox, weed, "files", "lake")
        settings = {
            "ledger.enabled": True,
            "backup.directory": "s3://lake/backups-{id}",
            "backup.interval": "15s",
            "backup.keep": 2,
            "publish.directory": "s3://lake",
            "publish.tables": ["events", "holdfast.ledger_transfers", "holdfast.invoices", "holdfast.predictions"],
            "publish.interval": "1s",
            "publish.keep_local.events": "0s",
        }
        cluster = Cluster(sandbox, engine, "node", 3, settings)
        cluster.run("sql", "CREATE TABLE events (n bigint)")
        test_files(sandbox, s3, cluster)
        test_services(s3, cluster)
        test_faults(s3, cluster)
        test_scheduled_backups(sandbox, s3, cluster)
        test_large_backup(sandbox, s3, engine, int(megabytes))


if __name__ == "__main__":
    main(*sys.argv[1:])
