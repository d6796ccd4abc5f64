"""Compares the engine with OpenSearch on a million log entries, and with faiss on 200,000 vectors.

Both servers get the same requests over HTTP from one client, one after the other, with their default settings. CPU time
is that of all threads of a server, including the merges that follow the writes.
"""

import itertools
import json
import os
import random
import time
from collections.abc import Callable, Iterator
from typing import Any

import faiss  # type: ignore[import-not-found]
import numpy  # type: ignore[import-not-found, unused-ignore]
from servers import Server, engine, opensearch

Json = dict[str, Any]

DOCUMENTS, BATCH = 1_000_000, 2_000
VECTORS, DIMENSIONS = 200_000, 384
# The number of requests of each kind, after as many for warming up.
QUERIES = 300
FIRST_SECOND = 1_700_000_000
WORDS = [f"{number * 2654435761 % 2**32:x}"[: 3 + number % 6] for number in range(1, 50_001)]
# Zipf's law.
WEIGHTS = list(itertools.accumulate(1 / rank for rank in range(1, len(WORDS) + 1)))
TYPES = {"time": "date", "message": "text", "host": "keyword", "user": "keyword", "client": "ip", "bytes": "long"}


def row(name: str, unit: str, value: float, rival: str, other: float) -> Json:
    return {"name": name, "unit": unit, "value": value, "rival": rival, "rival_value": other, "ratio": value / other}


def words(draw: random.Random, count: int) -> str:
    return " ".join(draw.choices(WORDS, cum_weights=WEIGHTS, k=count))


def bulk(documents: Iterator[tuple[int, Json]]) -> bytes:
    return "".join(f'{{"index":{{"_id":"{key}"}}}}\n{json.dumps(document)}\n' for key, document in documents).encode()


def entry(draw: random.Random, number: int) -> Json:
    return {
        "time": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(FIRST_SECOND + 3 * number)),
        "message": words(draw, draw.randint(8, 40)),
        "host": f"host-{draw.randrange(200)}",
        "user": f"user-{draw.randrange(100_000)}",
        "client": f"10.{draw.randrange(8)}.{draw.randrange(256)}.{draw.randrange(256)}",
        "bytes": int(draw.expovariate(1 / 5000)),
    }


def period(draw: random.Random, days: int) -> Json:
    start = 1000 * (FIRST_SECOND + draw.randrange(3 * DOCUMENTS - days * 86400))
    return {"range": {"time": {"gte": start, "lt": start + days * 86_400_000}}}


def dashboard(draw: random.Random, aggregation: Json) -> Json:
    return {"size": 0, "query": period(draw, 7), "aggs": {"result": aggregation}}


KINDS: dict[str, Callable[[random.Random], Json]] = {
    "three words": lambda draw: {"query": {"match": {"message": words(draw, 3)}}},
    "phrase": lambda draw: {"query": {"match_phrase": {"message": words(draw, 2)}}},
    "word with filters": lambda draw: {
        "query": {
            "bool": {
                "must": {"match": {"message": words(draw, 1)}},
                "filter": [period(draw, 3), {"term": {"host": f"host-{draw.randrange(200)}"}}],
            }
        }
    },
    "newest first": lambda draw: {"query": {"match": {"message": words(draw, 1)}}, "sort": [{"time": "desc"}]},
    "top hosts with an average": lambda draw: dashboard(
        draw, {"terms": {"field": "host"}, "aggs": {"size": {"avg": {"field": "bytes"}}}}
    ),
    "top users": lambda draw: dashboard(draw, {"terms": {"field": "user"}}),
    "hourly histogram": lambda draw: dashboard(
        draw, {"date_histogram": {"field": "time", "calendar_interval": "hour"}}
    ),
}


def checked(server: Server, method: str, path: str, body: bytes | None) -> Any:
    status, text = server.send(method, path, body)
    if status != 200 or b'"errors":true' in text:
        raise RuntimeError(f"{method} {path}: {text[:500]!r}")
    return json.loads(text)


def load(server: Server, index: str, fields: Json, batches: Iterator[bytes]) -> float:
    """Indexes documents, and returns the CPU time until the server is idle again."""
    start = server.cpu_seconds()
    checked(server, "PUT", f"/{index}", json.dumps({"mappings": {"properties": fields}}).encode())
    for batch in batches:
        checked(server, "POST", f"/{index}/_bulk?filter_path=errors", batch)
    checked(server, "POST", f"/{index}/_refresh", None)
    checked(server, "GET", f"/{index}/_count", None)
    before = start
    while (now := server.cpu_seconds()) - before > 0.1:
        before = now
        time.sleep(2)
    return now - start


def measure(server: Server, batches: list[bytes]) -> tuple[dict[str, float], list[Any]]:
    """Returns the measurements by name, and the total of each search."""
    results = {"indexing": load(server, "logs", {name: {"type": kind} for name, kind in TYPES.items()}, iter(batches))}
    totals = []
    for name, kind in KINDS.items():
        draw = random.Random(name)
        for _ in range(2):
            bodies = [json.dumps(kind(draw)).encode() for _ in range(QUERIES)]
            start = server.cpu_seconds()
            totals += [checked(server, "POST", "/logs/_search", body)["hits"]["total"]["value"] for body in bodies]
            results[name] = server.cpu_seconds() - start
    results["all queries"] = sum(results[name] for name in KINDS)
    return results | {"peak RSS": server.peak_megabytes()}, totals


def compare_logs(ours: str, theirs: str) -> list[Json]:
    draw = random.Random(1)
    ranges = [range(first, first + BATCH) for first in range(0, DOCUMENTS, BATCH)]
    batches = [bulk((number, entry(draw, number)) for number in numbers) for numbers in ranges]
    with engine(ours) as server:
        own, own_totals = measure(server, batches)
    with opensearch(theirs) as server:
        other, other_totals = measure(server, batches)
    if own_totals != other_totals:
        raise RuntimeError("the servers found different numbers of documents")
    return [row(name, "MB" if "RSS" in name else "CPU s", own[name], "OpenSearch", other[name]) for name in own]


def compare_vectors(ours: str) -> list[Json]:
    """Searches one vector at a time. faiss runs in this process on one thread, without HTTP or JSON."""
    draw = numpy.random.default_rng(1)
    centres = draw.standard_normal((1000, DIMENSIONS))
    count = VECTORS + QUERIES
    vectors = (centres[draw.integers(0, 1000, count)] + draw.standard_normal((count, DIMENSIONS))).round(4)
    unit = vectors.astype("float32")
    faiss.normalize_L2(unit)
    faiss.omp_set_num_threads(1)
    flat = faiss.IndexFlatIP(DIMENSIONS)
    flat.add(unit[:VECTORS])
    start = time.monotonic()
    exact = [set(flat.search(query[None], 10)[1][0].tolist()) for query in unit[VECTORS:]]
    faiss_seconds = time.monotonic() - start

    ranges = (range(first, first + 500) for first in range(0, VECTORS, 500))
    batches = (bulk((number, {"vector": vectors[number].tolist()}) for number in numbers) for numbers in ranges)
    searches = [{"field": "vector", "query_vector": query.tolist(), "k": 10} for query in vectors[VECTORS:]]
    bodies = [json.dumps({"knn": search, "_source": False}).encode() for search in searches]
    with engine(ours) as server:
        load(server, "vectors", {"vector": {"type": "dense_vector", "dims": DIMENSIONS}}, batches)
        start = time.monotonic()
        found = [checked(server, "POST", "/vectors/_search", body)["hits"]["hits"] for body in bodies]
        seconds = time.monotonic() - start
    recall = sum(int(hit["_id"]) in best for hits, best in zip(found, exact, strict=True) for hit in hits) / (
        10 * QUERIES
    )
    return [
        row("nearest vectors", "per s", QUERIES / seconds, "faiss IndexFlatIP", QUERIES / faiss_seconds),
        row("recall@10", "", recall, "faiss IndexFlatIP", 1.0),
    ]


if __name__ == "__main__":
    program = os.environ["HOLDFAST_ENGINE"]
    print(json.dumps(compare_logs(program, os.environ["HOLDFAST_OPENSEARCH"]) + compare_vectors(program)))
