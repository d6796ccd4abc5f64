"""All services on one cluster: what its nodes take while nobody asks, and how much each service is slowed by the others.

The cluster is that of `engine demo`, so every service has data and every Raft group exists. Each service has a process of its own as its
client. That sends requests at random times, to each node in turn, and counts a request's time from when it was due.
"""

import http.client
import json
import multiprocessing
import os
import random
import re
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

ENGINE = os.environ["HOLDFAST_ENGINE"]
RATE = float(sys.argv[1]) if sys.argv[1:] else 20
IDLE_SECONDS, ROUNDS, SECONDS = 30, 3, 2
FEATURES = {"name": "features", "datatype": "FP32", "shape": [4, 2], "data": [3.9, 140, 4.4, 89, 4.6, 24, 3.6, 59]}

# Each makes the request with the unique name `n`.
LOADS = {
    "kv, put": lambda n: ("PUT", f"/v1/kv/keys/{n}", "value"),
    "clocks, put": lambda n: ("PUT", f"/v1/clocks/keys/{n}", {"value": "milk"}),
    "documents, edit": lambda n: ("POST", "/v1/documents/bench", {"changes": [{"write": {"text": n}}]}),
    "ledger, transaction": lambda n: ("PUT", f"/v1/ledger/transactions/{n}", {"debit": {"assets:card:EUR": "5"}, "credit": {"income:sales:EUR": "5"}}),
    "invoices, issue": lambda n: ("POST", "/v1/invoices", {"customer": "bench", "lines": [{"name": "Mug", "price": 9, "tax": 19}], "finalize": True}),
    "payouts, order": lambda n: ("POST", "/v1/payouts", {"id": n, "recipient": "workshop", "amount": "1.00"}),
    "flags, evaluate": lambda n: ("GET", f"/v1/flags/evaluate/ranking?set=shop&context=%7B%22targetingKey%22:%22{n}%22%7D", None),
    "experiments, event": lambda n: ("POST", "/v1/experiments/events", [{"time": "2027-01-04T09:30:00Z", "unit": n, "event": "click"}]),
    "models, predict": lambda n: ("POST", "/v2/models/ranker/infer", {"inputs": [FEATURES]}),
    "search, query": lambda n: ("GET", "/v1/search/indexes/shop/query?q=lamp", None),
    "columns, query": lambda n: ("POST", "/v1/columns/sql", {"sql": "SELECT product, sum(net) FROM sales GROUP BY product"}),
}


def free_ports(count):
    """Returns the first of so many free ports in a row."""
    while True:
        first = random.randrange(20_000, 30_000)
        try:
            for port in range(first, first + count):
                socket.create_server(("127.0.0.1", port)).close()
            return first
        except OSError:
            pass


def ask(connection, method, target, body):
    headers = {"content-type": "application/json"} if isinstance(body, (dict, list)) else {}
    connection.request(method, target, (json.dumps(body) if headers else body or "").encode(), headers)
    answer = connection.getresponse()
    text = answer.read()
    if answer.status >= 300:
        raise RuntimeError(f"{method} {target}: {answer.status} {text}")


def cpu_seconds(process):
    tasks = Path(f"/proc/{process}/stat").read_text().rsplit(")", 1)[1].split()
    return (int(tasks[11]) + int(tasks[12])) / os.sysconf("SC_CLK_TCK")


def megabytes(process):
    return int(re.search(r"VmRSS:\s+(\d+)", Path(f"/proc/{process}/status").read_text())[1]) * 1024 / 1e6


def idle(clusters):
    """Measures the nodes of each cluster, and tells of the one that takes most."""
    # Tasks that follow the last request have ended by then.
    time.sleep(15)
    before = {process: cpu_seconds(process) for nodes in clusters.values() for process in nodes}
    time.sleep(IDLE_SECONDS)
    for name, nodes in clusters.items():
        shares = [(cpu_seconds(process) - before[process]) / IDLE_SECONDS * 100 for process in nodes]
        yield {"name": f"{name}: CPU", "value": max(shares), "unit": "% of a core", "note": ", ".join(f"{share:.2f}" for share in shares)}
        yield {"name": f"{name}: memory", "value": max(map(megabytes, nodes)), "unit": "MB resident", "note": ""}


def load(name, port, label):
    """Returns the milliseconds of each request of one round."""
    nodes, chance, times = [http.client.HTTPConnection("127.0.0.1", port + node) for node in range(3)], random.Random(name + label), []
    for node in nodes:
        node.connect()
    due = began = time.monotonic()
    while (due := due + chance.expovariate(RATE)) < began + SECONDS:
        time.sleep(max(0, due - time.monotonic()))
        ask(nodes[len(times) % 3], *LOADS[name](f"{label}-{len(times)}"))
        times.append((time.monotonic() - due) * 1000)
    return times


def loaded(port, nodes):
    ask(http.client.HTTPConnection("127.0.0.1", port), "PATCH", "/v1/invoices/customers/bench", {"name": "Bench", "country": "DE"})
    alone, beside, busy = {name: [] for name in LOADS}, {name: [] for name in LOADS}, 0
    with multiprocessing.Pool(len(LOADS)) as pool:
        for number in range(ROUNDS):
            for name in LOADS:
                alone[name] += pool.apply(load, (name, port, f"alone{number}"))
            before = sum(map(cpu_seconds, nodes))
            for name, times in zip(LOADS, pool.starmap(load, [(name, port, f"beside{number}") for name in LOADS], 1)):
                beside[name] += times
            busy += (sum(map(cpu_seconds, nodes)) - before) / SECONDS / ROUNDS
    for name in LOADS:
        ours, rival = statistics.median(beside[name]), statistics.median(alone[name])
        slow = [statistics.quantiles(times[name], n=10)[-1] for times in (beside, alone)]
        note = f"p90 {slow[0]:.1f} ms, alone {slow[1]:.1f}"
        yield {"name": name, "value": ours, "unit": "ms", "rival": "alone", "rival_value": rival, "ratio": ours / rival, "note": note}
    yield {"name": "three nodes under all loads", "value": busy * 100, "unit": "% of a core", "note": f"{RATE:.0f} requests a second for each service"}


def main():
    port = free_ports(11)
    with tempfile.TemporaryDirectory() as folder:
        everything = ["ledger.enabled=true", "blobs.enabled=true", "dht.enabled=true", f"dht.listen=127.0.0.1:{port + 9}", f"gnutella.listen=127.0.0.1:{port + 10}"]
        addresses = ["--listen", f"127.0.0.1:{port + 7}", "--peer-listen", f"127.0.0.1:{port + 8}"]
        empty = subprocess.Popen([ENGINE, "serve", "--data", folder, *addresses, *(f"--set={one}" for one in everything)], stderr=subprocess.DEVNULL)
        began = time.monotonic()
        demo = subprocess.Popen([ENGINE, "demo", "--no-open", "--port", str(port)], stdout=subprocess.PIPE, text=True)
        try:
            told = next(line for line in demo.stdout if "the processes" in line)
            rows = [{"name": "engine demo", "value": time.monotonic() - began, "unit": "s", "note": ""}]
            nodes = [int(process) for process in re.findall(r"\d+", told.split("with data")[0])]
            rows += idle({"idle node alone, all on, no data": [empty.pid], "idle node of three, after the demo": nodes})
            rows += loaded(port, nodes)
        finally:
            for process in (empty, demo):
                process.terminate()
                process.wait()
    print(json.dumps(rows))


if __name__ == "__main__":
    main()
