"""A workload for each service: it makes write number `n` through a node, and returns the check that reads it back."""

import base64
import hashlib
import json
import struct
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from http.server import BaseHTTPRequestHandler
from pathlib import Path

from cluster import Failure, Json, Node, Retry

MODEL = Path(__file__).resolve().parents[2] / "engine/node/demo/ranker.onnx"
MODEL_WEIGHT = struct.pack("<f", 1.5)
NODE_LOCAL = {"blobs", "gnutella"}
IN_MEMORY = {"dht"}
ADDRESS = {"street": "Ring 1", "postcode": "10115", "city": "Berlin", "country": "DE"}
IBAN = "DE89370400440532013000"
# Idempotent requests that precede the workloads.
SETUP: list[tuple[str, str, Json]] = [
    ("PUT", "/v1/ledger/accounts/1", {}),
    ("PUT", "/v1/ledger/accounts/2", {}),
    ("PATCH", "/v1/invoices/seller", {"name": "Seller", "vat_id": "DE123456789", "iban": IBAN, **ADDRESS}),
    ("PATCH", "/v1/invoices/customers/buyer", {"name": "Buyer", **ADDRESS}),
    ("PATCH", "/v1/payouts/accounts/main", {"name": "Seller", "iban": IBAN}),
    ("PATCH", "/v1/payouts/rails/sepa", {}),
    ("PUT", "/v1/search/indexes/upgrade", {}),
    ("POST", "/v1/columns/sql", {"sql": "CREATE TABLE IF NOT EXISTS upgrade (n bigint, content text)"}),
]


class Site(BaseHTTPRequestHandler):
    """`/pages/N` has the title N and a broken link to `/missing/N`."""

    def handle(self) -> None:
        with suppress(ConnectionError):  # Nodes may disconnect before they have read the response.
            super().handle()

    def do_GET(self) -> None:
        directory, _, name = self.path.rpartition("/")
        page = f'<title>{name}</title><a href="/missing/{name}">link</a>'.encode() if directory == "/pages" else b""
        self.send_response(200 if page else 404)
        self.send_header("Content-Type", "text/html")
        self.send_header("Content-Length", str(len(page)))
        self.end_headers()
        self.wfile.write(page)

    def log_message(self, format: str, *arguments: object) -> None:
        pass


class Includes(dict[str, Json]):
    """Matches a list of which at least one element has these fields."""


def matches(actual: Json, expected: Json) -> bool:
    """Compares JSON values, allowing additional fields in `actual`."""
    if isinstance(expected, Includes):
        return isinstance(actual, list) and any(matches(element, dict(expected)) for element in actual)
    if isinstance(expected, dict):
        return isinstance(actual, dict) and all(matches(actual.get(key), value) for key, value in expected.items())
    if isinstance(expected, list):
        return isinstance(actual, list) and len(actual) == len(expected) and all(map(matches, actual, expected))
    return bool(actual == expected)


@dataclass
class Read:
    """A GET, or a POST of `body`, with the expected response. Results of background work only match `eventually`."""

    path: str
    expected: Json
    body: Json
    eventually: bool

    def verify(self, node: Node) -> None:
        actual = node.request("POST" if self.body else "GET", self.path, self.body)
        if not matches(actual, self.expected):
            message = f"{node}: {self.path}: expected {self.expected!r:.200}, got {actual!r:.400}"
            raise Retry(message) if self.eventually else Failure(message)


Check = list[Read]
Workload = Callable[[Node, int], Check]


def expect(path: str, expected: Json, body: Json = None, *, eventually: bool = False) -> Check:
    return [Read(path, expected, body, eventually)]


def value(n: int) -> str:
    return f"välue {n}"


def encode(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def kv(node: Node, n: int) -> Check:
    path = f"/v1/kv/keys/kv-{n}"
    node.request("PUT", path, value(n).encode())
    return expect(path, {"value": encode(value(n)), "version": 1})


def etcd(node: Node, n: int) -> Check:
    pair = {"key": encode(f"etcd-{n}"), "value": encode(value(n))}
    pair["lease"] = node.request("POST", "/v3/lease/grant", {"TTL": 3600})["ID"]
    revision = node.request("POST", "/v3/kv/put", pair)["header"]["revision"]
    return expect("/v3/kv/range", {"kvs": [pair | {"mod_revision": revision}]}, {"key": pair["key"]})


def keys(node: Node, n: int) -> Check:
    key = {"name": f"key-{n}", "scopes": [f"kv:read:{n}/"]}
    return expect(f"/v1/keys/{node.request('POST', '/v1/keys', key)['id']}", key)


def clocks(node: Node, n: int) -> Check:
    path = f"/v1/clocks/keys/clock-{n}"
    node.request("PUT", path, {"value": value(n)})
    return expect(path, {"values": [{"value": value(n)}]})


def documents(node: Node, n: int) -> Check:
    path = "/v1/documents/upgrade"
    node.request("POST", path, {"changes": [{"set": {"key": f"key-{n}", "value": value(n)}}]})
    return expect(path, {"content": {"map": {f"key-{n}": value(n)}}})


def ledger(node: Node, n: int) -> Check:
    path, transfer = f"/v1/ledger/transfers/{n}", {"debit_account_id": "1", "credit_account_id": "2", "amount": str(n)}
    balance = node.request("PUT", path, transfer)["credit_balance"]
    return expect(path, transfer | {"credit_balance": balance})


def invoices(node: Node, n: int) -> Check:
    draft = {"customer": "buyer", "lines": [{"name": value(n), "price": 100 * n, "tax": 19}], "finalize": True}
    invoice = node.request("POST", "/v1/invoices", draft)
    expected = {"number": invoice["number"], "payable": invoice["payable"], "document": {"lines": [{"name": value(n)}]}}
    booked = expect("/v1/invoices/tasks", {"items": []}, eventually=True)
    return expect(f"/v1/invoices/{invoice['id']}", expected) + booked


def payouts(node: Node, n: int) -> Check:
    payout = {"id": f"payout-{n}", "amount": f"{n}.25", "reference": f"order {n}"}
    node.request("POST", "/v1/payouts", payout | {"name": "Payee", "iban": "NL91ABNA0417164300"})
    return expect(f"/v1/payouts/payout-{n}", payout)


def bank(node: Node, n: int) -> Check:
    account = {"number": str(1_000_000 + n), "currency": "CHF"}
    node.request("PATCH", f"/v1/bank/accounts/account-{n}", account)
    return expect("/v1/bank/accounts", {"items": Includes(account, id=f"account-{n}")})


def flags(node: Node, n: int) -> Check:
    name = f"set-{n // 50}"  # A set keeps only 100 versions.
    flag = {"state": "ENABLED", "variants": {"on": value(n)}, "defaultVariant": "on"}
    definition = json.dumps({"flags": {"banner": flag}})
    version = node.request("PUT", "/v1/flags/definition", {"set": name, "definition": definition})["version"]
    return expect(f"/v1/flags/definition?set={name}&version={version}", {"definition": definition})


def experiments(node: Node, n: int) -> Check:
    metric = {"name": "clicked", "kind": "proportion", "event": "click"}
    plan = {"id": f"plan-{n}", "hypothesis": value(n), "metrics": [metric]}
    node.request("POST", "/v1/experiments", {"plan": plan | {"variants": ["a", "b"], "window": "1d"}})
    event = {"time": "2025-01-01T00:00:00Z", "unit": f"user-{n}", "event": "click"}
    node.request("POST", "/v1/experiments/events", [event])
    query = {"sql": f"SELECT event FROM experiment_events WHERE unit = 'user-{n}'"}
    stored = expect("/v1/columns/sql", {"rows": [["click"]]}, query)
    return expect(f"/v1/experiments/plan-{n}", {"plan": plan}) + stored


def models(node: Node, n: int) -> Check:
    """Uploads a linear model whose first weight is `n`."""
    model = MODEL.read_bytes().replace(MODEL_WEIGHT, struct.pack("<f", n))
    node.request("POST", f"/v1/models/model-{n}/versions", model)
    tensor = {"name": "features", "datatype": "FP32", "shape": [1, 2], "data": [1, 0]}
    body = {"inputs": [tensor], "parameters": {"log": False}}
    return expect(f"/v2/models/model-{n}/infer", {"outputs": [{"data": [n]}]}, body)


def search(node: Node, n: int) -> Check:
    hit = {"id": str(n), "document": {"title": f"word{n}"}}
    node.request("POST", "/v1/search/writes", {"index": "upgrade", "put": [hit]})
    return expect(f"/v1/search/indexes/upgrade/query?q=word{n}", {"hits": [hit]})


def columns(node: Node, n: int) -> Check:
    node.request("POST", "/v1/columns/sql", {"sql": f"INSERT INTO upgrade VALUES ({n}, '{value(n)}')"})
    return expect("/v1/columns/sql", {"rows": [[value(n)]]}, {"sql": f"SELECT content FROM upgrade WHERE n = {n}"})


def links(site: str, node: Node, n: int) -> Check:
    job = node.request("POST", "/v1/links/jobs", {"start_urls": [f"{site}/pages/{n}"], "options": {"gap_ms": 0}})
    results = Includes(target=f"{site}/missing/{n}", status=404)
    return expect(f"/v1/links/jobs/{job['id']}/results", {"results": results}, eventually=True)


def crawl(site: str, node: Node, n: int) -> Check:
    url = f"{site}/pages/{n}"
    job = node.request("POST", "/v1/crawl/jobs", {"urls": [url], "delay": "0s", "max_pages": 1, "no_sitemaps": True})
    return expect(f"/v1/crawl/jobs/{job['id']}/pages", {"pages": Includes(url=url, title=str(n))}, eventually=True)


def blobs(node: Node, n: int) -> Check:
    content = value(n).encode() * 1000
    return expect(f"/v1/blobs/{node.request('PUT', '/v1/blobs', content)['id']}", content)


def dht(node: Node, n: int) -> Check:
    item = node.request("POST", "/v1/dht/items", {"text": value(n)})
    if not item["stored"]:
        raise Retry(f"{node}: no DHT node stored the item: {item}")
    return expect(f"/v1/dht/items/{item['target']}", {"text": value(n)})


def gnutella(node: Node, n: int) -> Check:
    file, content = node.directory / f"share-{n}.txt", value(n).encode()
    file.write_bytes(content)
    node.request("POST", "/v1/gnutella/shares", {"path": str(file)})
    files = Includes(name=file.name, hash=base64.b32encode(hashlib.sha1(content).digest()).decode())
    return expect("/v1/gnutella/files?limit=1000", {"items": files}, eventually=True)


def workloads(site: str) -> dict[str, Workload]:
    """Returns the workloads by service. `site` is the URL of a server for `Site`."""
    replicated = (
        kv,
        etcd,
        keys,
        clocks,
        documents,
        ledger,
        invoices,
        payouts,
        bank,
        flags,
        experiments,
        models,
        search,
        columns,
    )
    return {
        **{workload.__name__: workload for workload in replicated},
        **{workload.__name__: partial(workload, site) for workload in (links, crawl)},
        **{workload.__name__: workload for workload in (blobs, dht, gnutella)},
    }
