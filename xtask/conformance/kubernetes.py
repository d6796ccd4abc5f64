"""Runs Kubernetes' control plane on Holdfast, while its leaders are killed.

Usage: kubernetes.py ENGINE KUBE_APISERVER
"""

import itertools
import json
import sys
import time
from contextlib import suppress

from apiserver import ApiServer
from cluster import Failure, Json, Retry
from sandbox import Sandbox, check_equal, passed, request, suite, until

NAMESPACE = "/api/v1/namespaces/shop"
MAPS = f"{NAMESPACE}/configmaps"


def config_map(name: str, value: str = "") -> Json:
    return {"metadata": {"name": name}, "data": {"value": value}}


def list_names(api: ApiServer) -> list[str]:
    page = api.call("GET", f"{MAPS}?limit=7")
    items = page["items"]
    while token := page["metadata"].get("continue"):
        page = api.call("GET", f"{MAPS}?limit=7&continue={token}")
        items += page["items"]
    return [item["metadata"]["name"] for item in items]


def test_objects(sandbox: Sandbox, api: ApiServer) -> None:
    with suppress(Retry):
        response = request(api.etcd.addresses[0], "POST", "/v3/kv/range", {"key": "YQ=="}, tls=api.tls)
        raise Failure(f"a client without a certificate gets {response}")

    api.kubectl("create", "namespace", "shop")
    api.kubectl("create", "deployment", "web", "--image=web", "--replicas=3", "--namespace=shop")
    until("three pods", lambda: len(api.call("GET", f"{NAMESPACE}/pods")["items"]) == 3)

    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    definition = {
        "group": "example.com",
        "scope": "Namespaced",
        "names": {"plural": "carts", "kind": "Cart"},
        "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema}],
    }
    body = {"metadata": {"name": "carts.example.com"}, "spec": definition}
    api.call("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", body)
    api.kubectl("wait", "--for=condition=Established", "crd/carts.example.com")
    cart = {"apiVersion": "example.com/v1", "kind": "Cart", "metadata": {"name": "a"}, "size": "x" * 1_000_000}
    api.kubectl("create", "--namespace=shop", "--filename", sandbox.write("cart.json", json.dumps(cart)))
    stored = api.call("GET", "/apis/example.com/v1/namespaces/shop/carts/a")
    check_equal("a custom resource of 1 MB is intact", stored["size"] == cart["size"], True)

    old = api.call("POST", MAPS, config_map("first"))
    api.call("PUT", f"{MAPS}/first", old | {"data": {"value": "new"}})
    check_equal("a stale update", api.request("PUT", f"{MAPS}/first", old | {"data": {"value": "stale"}})[0], 409)
    passed("mutual TLS, a deployment, a custom resource and conditional updates")


def test_failover(sandbox: Sandbox, api: ApiServer) -> None:
    watch = ["get", "configmaps", "--watch", "--output=name", "--namespace=shop"]
    log = sandbox.start("watch", [api.programs / "kubectl", *watch]).log
    until("the watch", lambda: "configmap/first" in log.read_text())
    names, acknowledged = (f"map-{number:05}" for number in itertools.count()), []

    def create() -> bool:
        name = next(names)
        api.call("POST", MAPS, config_map(name))
        acknowledged.append(name)
        return True

    def write(count: int) -> None:
        for _ in range(count):
            until("a write", create)
            time.sleep(0.05)

    for _ in range(3):
        leader = api.etcd.leader()
        write(20)
        leader.kill()
        write(20)
        leader.start()
        api.etcd.wait_until_ready()
    for process in api.etcd.processes:
        process.kill()
    for process in api.etcd.processes:
        process.start()
    write(20)

    stored = [name for name in until("a list", lambda: list_names(api)) if name != "first"]
    check_equal("lost writes", sorted(set(acknowledged) - set(stored)), [])
    until("the last event", lambda: stored[-1] in log.read_text())
    watched = [line.removeprefix("configmap/") for line in log.read_text().splitlines() if "/map-" in line]
    check_equal("the watch's events", sorted(watched), stored)
    passed(f"{len(acknowledged)} writes and a watch survive three killed leaders and a restart of all members")


def test_cleanup(api: ApiServer) -> None:
    revision = api.call("GET", f"{MAPS}/first")["metadata"]["resourceVersion"]
    exact = f"{MAPS}?resourceVersionMatch=Exact&resourceVersion={revision}"
    until("410 for a compacted revision", lambda: api.request("GET", exact)[0] == 410)

    event = {"metadata": {"name": "note"}, "involvedObject": {"namespace": "shop"}}
    api.call("POST", f"{NAMESPACE}/events", event)
    until("an event to expire", lambda: api.request("GET", f"{NAMESPACE}/events/note")[0] == 404)

    api.kubectl("delete", "namespace", "shop", "--timeout=3m")
    check_equal("objects of a deleted namespace", list_names(api), [])
    passed("compaction, expiry of events, and deletion of a namespace")


def main(engine: str, program: str) -> None:
    with suite() as sandbox:
        api = ApiServer(sandbox, engine, program)
        test_objects(sandbox, api)
        test_failover(sandbox, api)
        test_cleanup(api)


if __name__ == "__main__":
    main(*sys.argv[1:])
