"""Floods each service with its largest requests on a node that has 1 GiB, and reads a key meanwhile.

The node is told its memory, and is killed if its heap exceeds it. Each service gets a new node. A request's size is the
largest that the node accepts, found by halving. Arguments: the seconds per service, then the services to run.
"""

import collections
import http.client
import json
import multiprocessing
import os
import random
import socket
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

ENGINE = os.environ["HOLDFAST_ENGINE"]
MIB = 1 << 20
CAP_MIB, CLIENTS = 1024, 16
RETRYABLE = {429, 503}

Request = tuple[str, str, bytes]
Row = dict[str, str | float]


def encode(value: object) -> bytes:
    return json.dumps(value, separators=(",", ":")).encode()


def words(size: int) -> str:
    generator = random.Random(size)
    return " ".join(f"{generator.getrandbits(16):x}" for _ in range(size // 5))


def bulk(size: int) -> bytes:
    line = b'{"index":{}}\n' + encode({"message": words(200)}) + b"\n"
    return line * (size // len(line))


def ngram_bulk(size: int) -> bytes:
    lines = (b'{"index":{}}\n' + encode({"t": random.randbytes(2500).hex()}) + b"\n" for _ in range(size // 5030))
    return b"".join(lines)


def flags(size: int) -> bytes:
    flag = {"state": "ENABLED", "variants": {"on": True}, "defaultVariant": "on"}
    return encode({"set": "s", "definition": encode({"flags": {f"f{n}": flag for n in range(size // 100)}}).decode()})


def transfers(size: int) -> bytes:
    return encode({"debit": {"assets:a:EUR": "5"}, "credit": {"income:b:EUR": "5"}, "description": "x" * (size - 100)})


def payouts(size: int) -> bytes:
    rows = (f"Payee {n},DE89370400440532013000,{n % 900 + 1}.00,Invoice {n}\n" for n in range(size // 60))
    return f"Name,IBAN,Amount,Reference\n{''.join(rows)}".encode()


def events(size: int) -> bytes:
    return ("time,unit,event\n" + "".join(f"2026-01-04T09:30:00Z,u{n},click\n" for n in range(size // 36))).encode()


def field(number: int, value: int | bytes) -> bytes:
    """Encodes a protobuf field."""

    def varint(n: int) -> bytes:
        return bytes([n]) if n < 128 else bytes([n & 127 | 128]) + varint(n >> 7)

    if isinstance(value, int):
        return varint(number << 3) + varint(value)
    return varint(number << 3 | 2) + varint(len(value)) + value


def identity_model() -> bytes:
    def tensor(name: bytes) -> bytes:
        shape = field(1, field(2, b"n")) + field(1, field(1, 1))
        return field(1, name) + field(2, field(1, field(1, 1) + field(2, shape)))

    node = field(1, b"x") + field(2, b"y") + field(4, b"Relu")
    graph = field(1, node) + field(2, b"g") + field(11, tensor(b"x")) + field(12, tensor(b"y"))
    return field(1, 8) + field(7, graph) + field(8, field(2, 13))


def inference(size: int) -> bytes:
    rows = size // 2 - 100
    return encode({"inputs": [{"name": "x", "datatype": "FP32", "shape": [rows, 1], "data": [1] * rows}]})


def records(size: int) -> bytes:
    return encode({"changes": [{"insert": {"values": [{"a": 1}] * (size // 8 - 10)}}]})


@dataclass
class Load:
    """A request whose body is built from a size, after some requests that prepare the node."""

    method: str
    target: str
    body: Callable[[int], bytes]
    max_bytes: int = 4 * MIB
    setup: tuple[Request, ...] = ()


NGRAMS = {
    "settings": {
        "index": {"max_ngram_diff": 17},
        "analysis": {
            "tokenizer": {"g": {"type": "ngram", "min_gram": 3, "max_gram": 20}},
            "analyzer": {"g": {"tokenizer": "g"}},
        },
    },
    "mappings": {"properties": {"t": {"type": "text", "analyzer": "g"}}},
}
LOADS = {
    "kv": Load("PUT", "/v1/kv/keys/large", lambda size: b"x" * size, MIB),
    "clocks": Load("PUT", "/v1/clocks/keys/k{client}-{number}", lambda size: encode({"value": "x" * (size - 20)})),
    "documents-edit": Load("POST", "/v1/documents/d{client}-{number}", records),
    "documents-read": Load(
        "GET", "/v1/documents/d", lambda _: b"", 1, (("POST", "/v1/documents/d", records(MIB)),) * 20
    ),
    "flags": Load("PUT", "/v1/flags/definition", flags),
    "ledger": Load(
        "PUT",
        "/v1/ledger/transactions/t{client}-{number}",
        transfers,
        setup=tuple(("PUT", f"/v1/ledger/accounts/{name}", b"{}") for name in ("assets:a:EUR", "income:b:EUR")),
    ),
    "payouts": Load(
        "POST",
        "/v1/payouts/lists",
        payouts,
        128 * MIB,
        (
            ("PATCH", "/v1/payouts/accounts/eur", encode({"name": "Payer", "iban": "DE02120300000000202051"})),
            ("PATCH", "/v1/payouts/rails/sepa", encode({"account": "eur"})),
        ),
    ),
    "experiments": Load("POST", "/v1/experiments/events", events, 128 * MIB),
    "models": Load(
        "POST", "/v2/models/m/infer", inference, 64 * MIB, (("POST", "/v1/models/m/versions", identity_model()),)
    ),
    "search": Load("POST", "/elasticsearch/logs/_bulk", bulk, 128 * MIB),
    "search-ngrams": Load(
        "POST", "/elasticsearch/g/_bulk", ngram_bulk, MIB, (("PUT", "/elasticsearch/g", encode(NGRAMS)),)
    ),
    "columns": Load(
        "POST",
        "/v1/columns/sql",
        lambda size: encode({"sql": "INSERT INTO v VALUES " + ",".join(["(1,2,3)"] * (size // 8 - 10))}),
        setup=(("POST", "/v1/columns/sql", encode({"sql": "CREATE TABLE v (a int, b int, c int)"})),),
    ),
}


def send(port: int, method: str, target: str, body: bytes) -> tuple[int, bytes]:
    """Returns the status and the start of the response. The status is 0 if there was none."""
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=300)
    try:
        connection.request(method, target, body, {"Content-Type": "application/json"} if body[:1] == b"{" else {})
        response = connection.getresponse()
        return response.status, response.read()[:300]
    except (OSError, http.client.HTTPException) as error:
        return 0, repr(error).encode()
    finally:
        connection.close()


def largest_body(port: int, load: Load) -> bytes:
    size = load.max_bytes
    while size:
        body = load.body(size)
        status, text = send(port, load.method, load.target.format(client="x", number=size), body)
        if 200 <= status < 300:
            return body
        # A node closes the connection if the body is far too large.
        assert status in (0, 400, 413), (status, text)
        size //= 2
    raise AssertionError(f"{load.target}: no size is accepted: {status} {text!r}")


def read_latencies(port: int, seconds: float) -> list[float]:
    connection, latencies = http.client.HTTPConnection("127.0.0.1", port), []
    end = time.monotonic() + seconds
    while (start := time.monotonic()) < end:
        connection.request("GET", "/v1/kv/keys/small")
        response = connection.getresponse()
        response.read()
        assert response.status == 200, response.status
        latencies.append((time.monotonic() - start) * 1000)
        time.sleep(0.005)
    return latencies


def flood(port: int, load: Load, body: bytes, seconds: float) -> collections.Counter[int]:
    statuses: collections.Counter[int] = collections.Counter()
    end = time.monotonic() + seconds

    def client(index: int) -> None:
        number = 0
        while time.monotonic() < end:
            number += 1
            status, _ = send(port, load.method, load.target.format(client=index, number=number), body)
            statuses[status] += 1
            if not 200 <= status < 300:
                time.sleep(1)

    threads = [threading.Thread(target=client, args=(index,)) for index in range(CLIENTS)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    return statuses


class Node:
    """A node whose peak heap is sampled."""

    def __init__(self, directory: str) -> None:
        with socket.create_server(("127.0.0.1", 0)) as free:
            self.port: int = free.getsockname()[1]
        self.peak_mib = 0
        addresses = ["--listen", f"127.0.0.1:{self.port}", "--peer-listen", "127.0.0.1:0"]
        settings = ["--set=ledger.enabled=true", f"--set=limits.memory_bytes={CAP_MIB}MiB"]
        command = [ENGINE, "serve", "--data", directory, *addresses, *settings]
        self.process = subprocess.Popen(command, stderr=subprocess.DEVNULL)
        threading.Thread(target=self.enforce_cap, daemon=True).start()
        while send(self.port, "PUT", "/v1/kv/keys/small", b"value")[0] != 200:
            assert self.process.poll() is None, "the node has not started"
            time.sleep(0.1)

    def enforce_cap(self) -> None:
        while self.process.poll() is None:
            try:
                status = Path(f"/proc/{self.process.pid}/status").read_text()
                self.peak_mib = max(self.peak_mib, int(status.split("RssAnon:")[1].split()[0]) >> 10)
            except (OSError, IndexError):
                return
            if self.peak_mib > CAP_MIB:
                self.process.kill()
            time.sleep(0.01)


def measure(node: Node, name: str, seconds: float) -> list[Row]:
    load = LOADS[name]
    idle = statistics.quantiles(read_latencies(node.port, 3), n=100)[-1]
    for request in load.setup:
        status, text = send(node.port, *request)
        assert 200 <= status < 300, (request[:2], status, text)
    body = largest_body(node.port, load)

    with multiprocessing.get_context("spawn").Pool(1) as pool:
        reader = pool.apply_async(read_latencies, (node.port, seconds))
        statuses = flood(node.port, load, body, seconds)
        assert node.process.poll() is None, f"{name}: the node was killed at {node.peak_mib} MiB"
        loaded = statistics.quantiles(reader.get(), n=100)[-1]

    results = sum(count for status, count in statuses.items() if 200 <= status < 300)
    others = {
        status: count for status, count in statuses.items() if not 200 <= status < 300 and status not in RETRYABLE
    }
    retries = sum(statuses[status] for status in RETRYABLE)
    note = f"{len(body) / MIB:.1f} MiB each: {results} results, {retries} retryable errors"
    return [
        {
            "name": name,
            "value": node.peak_mib,
            "unit": "MiB of heap",
            "note": f"{note}, others {others or 'none'}",
        },
        {
            "name": name,
            "value": loaded,
            "unit": "ms per kv read (p99)",
            "rival": "idle",
            "rival_value": idle,
            "ratio": loaded / idle,
            "note": "",
        },
    ]


def main() -> None:
    seconds = float(sys.argv[1]) if sys.argv[1:] else 60
    rows: list[Row] = []
    for name in sys.argv[2:] or LOADS:
        print(f"flooding {name}", file=sys.stderr)
        with tempfile.TemporaryDirectory() as directory:
            node = Node(directory)
            try:
                rows += measure(node, name, seconds)
            finally:
                node.process.kill()
                node.process.wait()
    print(json.dumps(rows))


if __name__ == "__main__":
    main()
