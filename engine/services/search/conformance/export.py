"""Checks that an index which the engine exports to OpenSearch equals one that was created there directly.

Usage: export.py ENGINE OPENSEARCH_PROGRAM FIRST_SEED COUNT
"""

import subprocess
import sys
from typing import Any

from servers import Server, engine, free_port, opensearch
from workload import Generator

QUERIES = 40


def call(server: Server, method: str, path: str, body: Any = None) -> Any:
    status, response = server.call(method, path, body)
    if status != 200 or response.get("errors"):
        sys.exit(f"{method} {path}: {status} {response}")
    return response


def hits(server: Server, index: str, query: Any) -> dict[str, Any] | int:
    """Returns the matching documents by id, or the status of an error."""
    status, response = server.call("POST", f"/{index}/_search", {"size": 1000, "query": query})
    return {hit["_id"]: hit["_source"] for hit in response["hits"]["hits"]} if status == 200 else status


def check(source: Server, target: Server, export: list[str], seed: int) -> None:
    generator = Generator(seed)
    exported, direct = generator.index, f"direct-{seed}"
    definition = {"mappings": generator.mapping("")}
    lines = [line for number in range(200) for line in ({"index": {"_id": f"ü/{number}"}}, generator.document(""))]
    for server, index in (source, exported), (target, direct):
        call(server, "PUT", f"/{index}", definition)
        call(server, "POST", f"/{index}/_bulk?refresh=true", [*lines, {"delete": {"_id": "ü/7"}}])

    subprocess.run([*export, f"--index={exported}"], check=True)
    call(target, "POST", f"/{exported}/_refresh")
    if call(target, "GET", f"/{exported}/_mapping")[exported] != call(target, "GET", f"/{direct}/_mapping")[direct]:
        sys.exit(f"seed {seed}: the mappings differ")
    for query in [{"match_all": {}}, *(generator.query("", 2) for _ in range(QUERIES))]:
        if hits(target, exported, query) != hits(target, direct, query):
            sys.exit(f"seed {seed}: other documents match {query}")


def main(program: str, opensearch_program: str, first: str, count: str) -> None:
    address = f"127.0.0.1:{free_port()}"
    with engine(program, address) as source, opensearch(opensearch_program) as target:
        export = [program, "search", "export", f"http://127.0.0.1:{target.connection.port}", f"--endpoint={address}"]
        for seed in range(int(first), int(first) + int(count)):
            source.connection.close()  # It may have been idle for too long.
            check(source, target, export, seed)


if __name__ == "__main__":
    main(*sys.argv[1:])
