"""One ledger node beside one TigerBeetle replica, in alternating rounds of TigerBeetle's own `benchmark` client.

HOLDFAST_TIGERBEETLE_BINARY is the path of a `tigerbeetle` 0.17 binary.
"""

import json
import os
import re
import socket
import statistics
import subprocess
import sys
import tempfile
from pathlib import Path

from served import Node, compared

TRANSFERS = 5_000_000
ROUNDS = 3
# The name and unit of each figure, and its label in the client's output.
FIGURES = [
    ("transfers", "transfers/s", "load accepted"),
    ("batch latency, p99", "ms", "batch latency p99"),
    ("slowest batch", "ms", "batch latency p100"),
    ("an account's transfers, p50", "ms", "query latency p50"),
]


def benchmark(program: str, directory: Path, *options: str) -> list[float]:
    """Returns the figures of one run. Without an address, the client starts its own server in `directory`."""
    command = [program, "benchmark", f"--transfer-count={TRANSFERS}", *options]
    output = subprocess.run(command, cwd=directory, check=True, capture_output=True, text=True).stdout
    values = dict(re.findall(r"^(.+?) += (\d+)", output, re.MULTILINE))
    return [float(values[label]) for _, _, label in FIGURES]


def ours(program: str) -> list[float]:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        address = f"127.0.0.1:{listener.getsockname()[1]}"
    with tempfile.TemporaryDirectory() as name, Node(Path(name), f"--set=ledger.listen={address}"):
        return benchmark(program, Path(name), f"--addresses={address}")


def theirs(program: str) -> list[float]:
    with tempfile.TemporaryDirectory() as name:
        return benchmark(program, Path(name))


def main() -> None:
    path = os.environ.get("HOLDFAST_TIGERBEETLE_BINARY")
    if not path:
        print("SKIPPED: TigerBeetle, because HOLDFAST_TIGERBEETLE_BINARY is not set", file=sys.stderr)
        print("[]")
        return

    program = str(Path(path).resolve())
    rounds = [(ours(program), theirs(program)) for _ in range(ROUNDS)]
    note = f"`tigerbeetle benchmark --transfer-count={TRANSFERS}`, one node; medians of {ROUNDS} rounds"
    rows = []
    for index, (name, unit, _) in enumerate(FIGURES):
        own, peer = (statistics.median(run[index] for run in side) for side in zip(*rounds, strict=True))
        rows.append(compared(name, own, unit, ("TigerBeetle", peer), note))
    print(json.dumps(rows))


if __name__ == "__main__":
    main()
