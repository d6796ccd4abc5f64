"""Counts what one request costs a single node, beside a bare server that only receives, syncs and replies.

Each kind of count has a run of its own, so that counting does not inflate the CPU time. System calls and
context switches need `perf` and the permission to trace. Instructions need Valgrind, which counts those in user space.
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
# Counts what a process does during a load.
Counter = Callable[[int, Load], Counts]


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
    # The ledger flushes its history every 65,536 transfers. A measurement includes two flushes.
    "100 ledger transfers": (ledger_batch, 1311),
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
    events = {"raw_syscalls:sys_enter": "system calls", "context-switches": "context switches"}
    command = ["perf", "stat", "-x,", "-e", ",".join(events), "-p", str(process)]
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as perf:
        time.sleep(0.5)
        load()
        perf.send_signal(signal.SIGINT)
        lines = [line.split(",") for line in perf.communicate()[1].splitlines()]
    return {events[line[2]]: float(line[0]) for line in lines if line[0].isdigit() and line[2] in events}


def memory_events(counters: Path, _process: int, load: Load) -> Counts:
    before = struct.unpack("QQ", counters.read_bytes())
    load()
    after = struct.unpack("QQ", counters.read_bytes())
    return {"allocations": after[0] - before[0], "bytes copied": after[1] - before[1]}


def callgrind(profile: Path) -> list[str]:
    return ["valgrind", "--tool=callgrind", f"--callgrind-out-file={profile}", f"--vgdb-prefix={profile}-pipe", "-q"]


def instructions(profile: Path, process: int, load: Load) -> Counts:
    def since_last_dump() -> int:
        subprocess.run(
            ["vgdb", f"--vgdb-prefix={profile}-pipe", f"--pid={process}", "dump"], check=True, capture_output=True
        )
        (dump,) = profile.parent.glob(f"{profile.name}.*")
        total = int(dump.read_text().rpartition("\ntotals:")[2])
        dump.unlink()
        return total

    since_last_dump()
    load()
    return {"instructions": since_last_dump()}


def per_request(port: int, build: Build, total: int, clients: int, count: Callable[[Load], Counts]) -> Counts:
    requests = [build() for _ in range(total)]
    return {unit: value / total for unit, value in count(lambda: send(port, requests, clients)).items()}


def measure_node(wrapper: list[str], counters: list[Counter]) -> dict[tuple[str, int], Counts]:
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
            counts = results[name, clients] = {}
            for count in counters:
                counts |= per_request(port, build, total, clients, partial(count, node.process.pid))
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


def can_run(program: str, *arguments: str) -> bool:
    if (
        shutil.which(program)
        and subprocess.run([program, *arguments], capture_output=True, check=False).returncode == 0
    ):
        return True
    print(f"SKIPPED: the counts that need {program}, which is not installed or not permitted", file=sys.stderr)
    return False


def compile_c(name: str, directory: Path, *options: str) -> Path:
    subprocess.run(["cc", "-O2", *options, "-o", directory / name, Path(__file__).with_name(f"{name}.c")], check=True)
    return directory / name


def measure_floor(program: Path, wrapper: list[str], counters: list[Counter]) -> dict[int, Counts]:
    results: dict[int, Counts] = {clients: {} for clients in CLIENTS}
    with subprocess.Popen([*wrapper, str(program), f"{program}.log"], stdout=subprocess.PIPE) as server:
        try:
            assert server.stdout
            port = int(server.stdout.readline())
            for clients, count in itertools.product(CLIENTS, counters):
                results[clients] |= per_request(port, *OPERATIONS["put"], clients, partial(count, server.pid))
        finally:
            server.kill()
    return results


def main() -> None:
    with tempfile.TemporaryDirectory() as name:
        directory = Path(name)
        shared, profile = directory / "counters", directory / "profile"
        shared.write_bytes(bytes(16))
        library = compile_c("cost_counters", directory, "-shared", "-fPIC", "-fno-builtin")
        can_trace = can_run("perf", "stat", "-e", "raw_syscalls:sys_enter", "true")
        # Each method is a wrapper around the server's command, and the counters that work with it.
        methods: list[tuple[list[str], list[Counter]]] = [
            ([], [cpu_time, kernel_events] if can_trace else [cpu_time]),
            (["env", f"LD_PRELOAD={library}", f"COUNTERS={shared}"], [partial(memory_events, shared)]),
        ]
        if can_run("valgrind", "--version"):
            methods.append((callgrind(profile), [partial(instructions, profile)]))
        bare_server = compile_c("cost_floor", directory)
        floors = [measure_floor(bare_server, *method) for method in methods]
        runs = [measure_node(*method) for method in methods]

    rows: list[Row] = []
    for operation, clients in runs[0]:
        for run, floor in zip(runs, floors, strict=True):
            for unit, value in run[operation, clients].items():
                rows.append(row(f"{operation}, concurrency {clients}", value, unit))
                if operation == "put" and (least := floor[clients].get(unit)):
                    rows[-1] |= {"rival": "bare server", "rival_value": least, "ratio": value / least}
    print(json.dumps(rows + small_writes()))


if __name__ == "__main__":
    main()
