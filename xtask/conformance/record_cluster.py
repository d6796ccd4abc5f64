"""Records the data directories of a stopped three-member cluster, which a test of the node opens.

Usage: record_cluster.py OLD_ENGINE ARCHIVE.tar.gz

The archive has `node-ID/data` for each member, and `reads.json`: requests with the fields that their responses must
have. `{"$includes": FIELDS}` matches a list with such an element. Member 3 stops early, so it lacks the last writes.
"""

import argparse
import json
import tarfile
import tempfile
import threading
import time
from collections.abc import Callable
from contextlib import ExitStack
from functools import partial
from http.server import ThreadingHTTPServer
from pathlib import Path
from typing import TypeVar

from cluster import HOST, Json, Node, Retry, free_addresses
from workloads import IN_MEMORY, NODE_LOCAL, SETUP, Includes, Read, Site, workloads

T = TypeVar("T")

# The members' addresses are part of their data, so the test needs the same ones.
PEER_ADDRESS = "127.28.0.{id}:7481"
TIMEOUT = 90


def poll(action: Callable[[], T]) -> T:
    """Repeats `action` until it no longer raises `Retry`."""
    deadline = time.monotonic() + TIMEOUT
    while True:
        try:
            return action()
        except Retry:
            if time.monotonic() > deadline:
                raise
        time.sleep(0.2)


def write(node: Node, site: str, n: int) -> list[Read]:
    """Makes write number `n` to every replicated service, and waits for its background work."""
    reads = []
    for service, workload in workloads(site).items():
        if service not in NODE_LOCAL | IN_MEMORY:
            reads += poll(partial(workload, node, n))
    for read in reads:
        poll(partial(read.verify, node))
    return reads


def pattern(expected: Json) -> Json:
    if isinstance(expected, Includes):
        return {"$includes": pattern(dict(expected))}
    if isinstance(expected, dict):
        return {key: pattern(value) for key, value in expected.items()}
    if isinstance(expected, list):
        return [pattern(element) for element in expected]
    return expected


def record(engine: Path, nodes: list[Node], site: str) -> list[Read]:
    for node in nodes:
        node.peer_address = PEER_ADDRESS.format(id=node.id)
    for node in nodes:
        node.configure(nodes)
        node.start(engine)
    for node in nodes:
        poll(partial(node.get, "/readyz"))

    first, second, third = nodes
    for request in SETUP:
        poll(partial(first.request, *request))
    reads = write(first, site, 1) + write(third, site, 2)
    third.stop()
    reads += write(second, site, 3)
    first.stop()
    second.stop()
    return reads


def anonymous(entry: tarfile.TarInfo) -> tarfile.TarInfo:
    return entry.replace(uid=0, gid=0, uname="", gname="", deep=False)


def main() -> None:
    parser = argparse.ArgumentParser(description="Records a stopped three-member cluster.")
    parser.add_argument("engine", type=Path, metavar="OLD_ENGINE")
    parser.add_argument("archive", type=Path, metavar="ARCHIVE.tar.gz")
    arguments = parser.parse_args()

    with ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="holdfast-cluster-")))
        site = stack.enter_context(ThreadingHTTPServer((HOST, 0), Site))
        threading.Thread(target=site.serve_forever, daemon=True).start()
        stack.callback(site.shutdown)
        addresses = free_addresses()
        nodes = [Node(id, directory, addresses) for id in (1, 2, 3)]
        for node in nodes:
            stack.callback(node.kill)

        reads = record(arguments.engine.absolute(), nodes, f"http://{HOST}:{site.server_port}")
        rows = [{"path": read.path, "body": read.body, "expected": pattern(read.expected)} for read in reads]
        (directory / "reads.json").write_text(json.dumps(rows, indent=1))
        with tarfile.open(arguments.archive, "w:gz") as archive:
            for name in ["reads.json", *(f"node-{node.id}/data" for node in nodes)]:
                archive.add(directory / name, name, filter=anonymous)


if __name__ == "__main__":
    main()
