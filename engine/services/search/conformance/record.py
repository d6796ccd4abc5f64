"""Records the responses of OpenSearch to generated requests, for the test `opensearch` to replay.

Usage: record.py OPENSEARCH_PROGRAM OUTPUT.jsonl.gz FIRST_SEED COUNT
"""

import gzip
import json
import sys
from typing import Any

from servers import Server, opensearch
from workload import Generator

# Members that describe timing, shards and sequence numbers, or that the manual lists as different.
OMITTED = {"took", "_shards", "_index", "_seq_no", "_primary_term", "items", "max_score", "sort", "type"}
OMITTED |= {
    "throttled_millis",
    "throttled_until_millis",
    "requests_per_second",
    "positionLength",
    "terminated_early",
    "meta",
}


def pruned(value: Any) -> Any:
    if isinstance(value, dict):
        return {name: pruned(member) for name, member in value.items() if name not in OMITTED}
    return [pruned(item) for item in value] if isinstance(value, list) else value


def record(server: Server, output: str, seeds: range) -> None:
    lines = []
    server.connection.close()
    server.connection.timeout = 20
    for seed in seeds:
        for method, path, body in Generator(seed).requests():
            try:
                status, response = server.call(method, path, body)
            except TimeoutError:
                print(f"OpenSearch did not respond to {method} {path} {json.dumps(body)}", file=sys.stderr)
                server.connection.close()
                continue
            # OpenSearch rejects some alias filters in templates, and the other requests need the template.
            if path.startswith("/_index_template") and status != 200:
                break
            # A failure of OpenSearch itself says nothing about the right result.
            if status < 500:
                expected = {} if "error" in response else pruned(response)
                exchange = {"method": method, "path": path, "body": body, "status": status, "response": expected}
                lines.append(json.dumps(exchange, ensure_ascii=False, separators=(",", ":")) + "\n")
    with open(output, "wb") as file:
        file.write(gzip.compress("".join(lines).encode(), mtime=0))


if __name__ == "__main__":
    program, output, first, count = sys.argv[1:]
    with opensearch(program) as server:
        record(server, output, range(int(first), int(first) + int(count)))
