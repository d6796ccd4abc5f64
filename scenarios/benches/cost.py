"""Counts what one request costs a single node, beside a bare server that only receives, syncs and replies.

Each kind of count has a run of its own, so that counting does not inflate the CPU time. System calls, context
switches and instructions need `perf` and the permission to trace; instructions also need hardware counters.
"""

import itertools
import json
import selectors
import shutil
import signal
import socket
import statistics
import struct
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path

from served import Node, Row, row

CLIENTS = [1, 16]
ROUNDS = 3
NUMBERS = itertools.count(1)
Counts = dict[str, float]
Build = Callable[[], bytes]
Load = Callable[[], None]
Counter = Callable[[Load], Counts]


def request(line: str, body: object = None) -> bytes:
    data = b"" if body is None else json.dumps(body).encode()
    headers = f"Host: localhost\r\nContent-Type: application/json\r\nContent-Length: {len(data)}"
    return f"{line} HTTP/1.1\r\n{headers}\r\n\r\n".encode() + data


def put() -> bytes:
    return request(f"PUT /v1/kv/keys/{next(NUMBERS)}", "x" * 98)


def ledger_batch() -> bytes:
    transfers = [{"id": next(NUMBERS), "debit_account_id": 1, "credit_account_id": 2, "amount": 1} for _ in range(100)]
    return request("POST /v1/ledger/transfers", {"transfers": transfers})


# Each operation with its number of requests per measurement.
OPERATIONS: dict[str, tuple[Build, int]] = {
    "put": (put, 3200),
    "linearizable read": (lambda: request("GET /v1/kv/keys/read"), 3200),
    "table command": (lambda: request("POST /v1/keys", {"scopes": ["kv:read"]}), 800),
    "100 ledger transfers": (ledger_batch, 320),
}
# The smallest durable write of other services.
SMALL_WRITES: dict[str, Build] = {
    "clocks put": lambda: request(f"PUT /v1/clocks/keys/{next(NUMBERS)}", {"value": "milk"}),
    "document edit": lambda: request("POST /v1/documents/notes", {"changes": [{"write": {"text": "a word"}}]}),
    "ledger transaction": lambda: request(
        f"PUT /v1/ledger/transactions/t{next(NUMBERS)}", {"debit": {"assets:bank": 5}, "credit": {"income:sales": 5}}
    ),
    "search document": lambda: request(f"PUT /elasticsearch/shop/_doc/{next(NUMBERS)}", {"text": "a brass lamp"}),
    "SQL insert": lambda: request("POST /v1/columns/sql", {"sql": f"INSERT INTO t VALUES ('a', {next(NUMBERS)})"}),
    "experiment event": lambda: request(
        "POST /v1/experiments/events", [{"time": "2026-12-04T09:30:00Z", "unit": f"u{next(NUMBERS)}", "event": "click"}]
    ),
}


def send(port: int, requests: list[bytes], clients: int) -> None:
    """Sends the requests on several connections, each of which waits for its response."""
    with selectors.DefaultSelector() as selector:
        for _ in range(clients):
            connection = socket.create_connection(("127.0.0.1", port))
            connection.sendall(requests.pop())
            selector.register(connection, selectors.EVENT_READ, (connection, bytearray()))
        while selector.get_map():
            for key, _ in selector.select():
                connection, received = key.data
                received += connection.recv(1 << 16) or sys.exit("the server has closed a connection")
                head, separator, body = received.partition(b"\r\n\r\n")
                length = head.lower().partition(b"content-length: ")[2].partition(b"\r")[0]
                if not separator or len(body) < int(length or 0):
                    continue
                assert head.startswith(b"HTTP/1.1 20"), received
                received.clear()
                if requests:
                    connection.sendall(requests.pop())
                else:
                    selector.unregister(connection)
                    connection.close()


def cpu_time(process: int, load: Load) -> Counts:
    clock = ~process << 3 | 2  # Linux's id of a process's CPU clock
    before = time.clock_gettime(clock)
    load()
    return {"µs of CPU": (time.clock_gettime(clock) - before) * 1e6}


def kernel_events(process: int, load: Load) -> Counts:
    events = {
        "raw_syscalls:sys_enter": "system calls",
        "context-switches": "context switches",
        "instructions": "instructions",
    }
    command = ["perf", "stat", "-x,", "-e", ",".join(events), "-p", str(process)]
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as perf:
        time.sleep(0.5)
        load()
        perf.send_signal(signal.SIGINT)
        lines = [line.split(",") for line in perf.communicate()[1].splitlines()]
    return {events[line[2]]: float(line[0]) for line in lines if line[0].isdigit() and line[2] in events}


def memory_events(counters: Path, load: Load) -> Counts:
    before = struct.unpack("QQ", counters.read_bytes())
    load()
    after = struct.unpack("QQ", counters.read_bytes())
    return {"allocations": after[0] - before[0], "bytes copied": after[1] - before[1]}


def per_request(port: int, build: Build, total: int, clients: int, count: Counter) -> Counts:
    requests = [build() for _ in range(total)]
    return {unit: value / total for unit, value in count(lambda: send(port, requests, clients)).items()}


def measure_node(wrapper: list[str], counters: Callable[[int], list[Counter]]) -> dict[tuple[str, int], Counts]:
    """Runs every operation on a new node, once for each of its counters."""
    results: dict[tuple[str, int], Counts] = {}
    with (
        tempfile.TemporaryDirectory() as directory,
        Node(Path(directory), "--set", "ledger.enabled=true", wrapper=wrapper) as node,
    ):
        for words in [
            ("status", "--ready"),
            ("ledger", "open", 1),
            ("ledger", "open", 2),
            ("kv", "put", "read", "x" * 100),
        ]:
            node.command(*words, "--timeout", "5m")
        port = int(node.address.rsplit(":", 1)[1])
        for (name, (build, total)), clients in itertools.product(OPERATIONS.items(), CLIENTS):
            send(port, [build() for _ in range(clients)], clients)
            for count in counters(node.process.pid):
                results.setdefault((name, clients), {}).update(per_request(port, build, total, clients, count))
    return results


def small_writes() -> list[Row]:
    """Compares the CPU time of each small write with that of a put, in alternating rounds."""
    writes = {"put": put} | SMALL_WRITES
    times: dict[str, list[float]] = {name: [] for name in writes}
    with tempfile.TemporaryDirectory() as directory, Node(Path(directory), "--set", "ledger.enabled=true") as node:
        for words in [("status", "--ready"), ("ledger", "open", "assets:bank"), ("ledger", "open", "income:sales")]:
            node.command(*words, "--timeout", "5m")
        node.request("/v1/columns/sql", {"sql": "CREATE TABLE t (id text, n int)"})
        port = int(node.address.rsplit(":", 1)[1])
        send(port, [build() for build in writes.values()], 1)
        for _, (name, build) in itertools.product(range(ROUNDS), writes.items()):
            times[name] += per_request(port, build, 1600, CLIENTS[-1], partial(cpu_time, node.process.pid)).values()

    medians = {name: statistics.median(values) for name, values in times.items()}
    baseline = medians.pop("put")
    return [
        row(f"{name}, concurrency {CLIENTS[-1]}", value, "µs of CPU")
        | {"rival": "put", "rival_value": baseline, "ratio": value / baseline}
        for name, value in medians.items()
    ]


def native_counters(process: int) -> list[Counter]:
    counters = [cpu_time, kernel_events] if shutil.which("perf") else [cpu_time]
    return [partial(count, process) for count in counters]


def compile_c(name: str, directory: Path, *options: str) -> Path:
    subprocess.run(["cc", "-O2", *options, "-o", directory / name, Path(__file__).with_name(f"{name}.c")], check=True)
    return directory / name


def measure_floor(directory: Path) -> dict[int, Counts]:
    results: dict[int, Counts] = {clients: {} for clients in CLIENTS}
    with subprocess.Popen([compile_c("cost_floor", directory), directory / "log"], stdout=subprocess.PIPE) as server:
        try:
            assert server.stdout
            port = int(server.stdout.readline())
            for clients, count in itertools.product(CLIENTS, native_counters(server.pid)):
                results[clients].update(per_request(port, *OPERATIONS["put"], clients, count))
        finally:
            server.kill()
    return results


def main() -> None:
    with tempfile.TemporaryDirectory() as name:
        directory = Path(name)
        floor, counters = measure_floor(directory), directory / "counters"
        counters.write_bytes(bytes(16))
        library = compile_c("cost_counters", directory, "-shared", "-fPIC", "-fno-builtin")
        preload = ["env", f"LD_PRELOAD={library}", f"COUNTERS={counters}"]
        runs = [measure_node([], native_counters), measure_node(preload, lambda _: [partial(memory_events, counters)])]

    rows: list[Row] = []
    for operation, clients in runs[0]:
        for unit, value in (pair for run in runs for pair in run[operation, clients].items()):
            rows.append(row(f"{operation}, concurrency {clients}", value, unit))
            if operation == "put" and (least := floor[clients].get(unit)):
                rows[-1] |= {"rival": "bare server", "rival_value": least, "ratio": value / least}
    print(json.dumps(rows + small_writes()))


if __name__ == "__main__":
    main()
