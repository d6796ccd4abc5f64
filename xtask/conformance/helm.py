"""Installs the Helm chart into a real API server, and runs the pods that Kubernetes derives from it as local processes.

No kubelet runs. `Pod` does its part: it resolves variables and secrets, maps volumes to directories and host names to
loopback addresses, and sends the probes.

Usage: helm.py ENGINE KUBE_APISERVER HELM WEED
"""

import base64
import json
import re
import shutil
import sys
from functools import partial
from pathlib import Path

from apiserver import ApiServer
from cluster import Json
from sandbox import ROOT, Sandbox, check_equal, passed, request, suite, until
from services import Seaweed

CHART = ROOT / "engine/deploy/helm/holdfast"
NAMESPACE = "/api/v1/namespaces/prod"
REQUIRED = ["--set=image.repository=registry.example.com/holdfast", "--set=secrets.clusterKey=cluster-key"]


def loopback(id: int | str) -> str:
    return f"127.0.0.{int(id) + 1}"


class Pod:
    def __init__(self, sandbox: Sandbox, engine: str, api: ApiServer, id: int) -> None:
        self.api, self.name = api, f"holdfast-{id}"
        self.root = sandbox.directory / self.name
        until(f"pod {self.name}", lambda: api.request("GET", f"{NAMESPACE}/pods/{self.name}")[0] == 200)
        self.pod = api.call("GET", f"{NAMESPACE}/pods/{self.name}")
        [self.container] = self.pod["spec"]["containers"]
        self.host = loopback(id)
        self.ports = {port["name"]: port["containerPort"] for port in self.container["ports"]}

        volumes = {volume["name"]: volume for volume in self.pod["spec"]["volumes"]}
        for mount in self.container["volumeMounts"]:
            self.mount(self.root / mount["mountPath"].lstrip("/"), volumes[mount["name"]])
        variables = self.variables()
        arguments = [self.localize(argument, variables) for argument in self.container["args"]]
        self.process = sandbox.start(self.name, [engine, *arguments], variables)

    def secret(self, name: str) -> dict[str, bytes]:
        data = self.api.call("GET", f"{NAMESPACE}/secrets/{name}")["data"]
        return {key: base64.b64decode(value) for key, value in data.items()}

    def mount(self, directory: Path, volume: Json) -> None:
        if "secret" not in volume:
            (directory / "lost+found").mkdir(parents=True)
            return
        (directory / "..version").mkdir(parents=True)
        (directory / "..data").symlink_to("..version")
        for name, content in self.secret(volume["secret"]["secretName"]).items():
            (directory / name).symlink_to(f"..data/{name}")
            (directory / name).write_bytes(content)
            (directory / name).chmod(volume["secret"]["defaultMode"])

    def variables(self) -> dict[str, str]:
        metadata = self.pod["metadata"]
        fields = {f"metadata.labels['{name}']": value for name, value in metadata["labels"].items()}
        fields["metadata.name"] = metadata["name"]
        variables = {one["name"]: fields[one["valueFrom"]["fieldRef"]["fieldPath"]] for one in self.container["env"]}
        for source in self.container["envFrom"]:
            variables |= {name: value.decode() for name, value in self.secret(source["secretRef"]["name"]).items()}
        return variables

    def localize(self, argument: str, variables: dict[str, str]) -> str:
        argument = re.sub(r"\$\((\w+)\)", lambda name: variables[name[1]], argument)
        peers = self.pod["spec"]["subdomain"]
        argument = re.sub(rf"holdfast-(\d+)\.{peers}\.prod\.svc\.cluster\.local", lambda id: loopback(id[1]), argument)
        return argument.replace("=0.0.0.0:", f"={self.host}:").replace("=/", f"={self.root}/")

    def passes(self, probe: str) -> bool:
        target = self.container[probe]["httpGet"]
        tls = self.api.tls if target["scheme"] == "HTTPS" else None
        return request(f"{self.host}:{self.ports[target['port']]}", "GET", target["path"], tls=tls)[0] == 200

    def wait_until_ready(self) -> None:
        for probe in ("startupProbe", "livenessProbe", "readinessProbe"):
            until(f"the {probe} of {self.name}", partial(self.passes, probe))


def test_templates(sandbox: Sandbox, helm: str) -> None:
    sandbox.run(helm, "lint", "--strict", CHART, *REQUIRED, "--set=insecure=true")
    template = [helm, "template", CHART, *REQUIRED]
    sandbox.rejects("[auth]", *template)
    sandbox.rejects("replica", *template, "--set=insecure=true", "--set=replica=5")
    sandbox.rejects("backup", *template, "--set=insecure=true", "--set=backup.url=/backups")
    passed("helm lint, and invalid values")


def create_secrets(sandbox: Sandbox, engine: str, api: ApiServer, s3: Seaweed) -> str:
    """Follows the manual, in a namespace with the strictest Pod Security Standard. Returns the API key."""
    api.kubectl("create", "namespace", "prod")
    api.kubectl("label", "namespace", "prod", "pod-security.kubernetes.io/enforce=restricted")
    create = ["create", "--namespace=prod", "secret"]
    sandbox.run(engine, "cluster", "key", "cluster.key")
    api.kubectl(*create, "generic", "cluster-key", "--from-file=cluster.key")
    api.kubectl(*create, "generic", "s3", *(f"--from-literal={name}={value}" for name, value in s3.variables.items()))
    api.kubectl(*create, "tls", "tls", "--cert=server.crt", "--key=server.key")
    # The pods must get them from the Secret.
    for name in s3.variables:
        del sandbox.environment[name]

    key, _, section = sandbox.run(engine, "keys", "new", "--scope=*").partition("\n")
    sandbox.write("node.toml", section)
    return key


def main(engine: str, apiserver: str, helm: str, weed: str) -> None:
    with suite() as sandbox:
        test_templates(sandbox, helm)
        s3, api = Seaweed(sandbox, weed, "backups"), ApiServer(sandbox, engine, apiserver)
        key = create_secrets(sandbox, engine, api, s3)
        client_port, peer_port = sandbox.port(), sandbox.port()
        values = f"ports.client={client_port},ports.peer={peer_port},secrets.tls=tls,secrets.environment=s3"
        options = ["--namespace=prod", *REQUIRED, "--set-file=config=node.toml", f"--set={values}"]
        options.append("--set=backup.url=s3://backups/prod/,backup.interval=5s")
        sandbox.run(helm, "install", "holdfast", CHART, *options)

        def client(id: int, *arguments: object) -> str:
            connection = [f"--endpoint=https://{loopback(id)}:{client_port}", "--ca-file=ca.crt"]
            return sandbox.run(engine, *arguments, *connection, variables={"HOLDFAST_API_KEY": key})

        pods = [Pod(sandbox, engine, api, id) for id in (1, 2, 3)]
        for pod in pods:
            pod.wait_until_ready()
        client(1, "kv", "put", "greeting", "hello")
        check_equal("a read at another pod", client(3, "kv", "get", "greeting"), "hello")
        anonymous = request(f"{loopback(1)}:{client_port}", "GET", "/v1/kv/keys/greeting", tls=api.tls)
        check_equal("a read without a key", anonymous[0], 401)
        until("backups of all pods", lambda: all(s3.sizes(f"backups/prod/{pod.name}") for pod in pods))
        budget = "/apis/policy/v1/namespaces/prod/poddisruptionbudgets/holdfast"
        until("the disruption budget", lambda: api.call("GET", budget)["status"]["desiredHealthy"] == 2)
        for service in api.call("GET", f"{NAMESPACE}/services")["items"]:
            selector = service["spec"]["selector"].items()
            check_equal("a service selects the pods", selector <= pods[0].pod["metadata"]["labels"].items(), True)
        passed("three pods form a cluster with TLS and API keys, and take backups")

        for pod in pods[1:]:
            check_equal("the exit code after SIGTERM", pod.process.stop(), 0)
        until("a lone pod to be unready", lambda: not pods[0].passes("readinessProbe"))
        check_equal("a lone pod is live", pods[0].passes("livenessProbe"), True)
        pods[1].process.start()
        pods[1].wait_until_ready()
        shutil.rmtree(pods[2].root / "data/node")
        pods[2].process.start()
        pods[2].wait_until_ready()
        check_equal("a read after the loss of a volume", client(3, "kv", "get", "greeting"), "hello")
        passed("probes without a quorum, and a pod that loses its volume")

        sandbox.run(helm, "upgrade", "holdfast", CHART, *options, "--set=replicas=4")
        pods.append(Pod(sandbox, engine, api, 4))
        client(1, "cluster", "add", 4, f"{loopback(4)}:{peer_port}")
        pods[3].wait_until_ready()
        check_equal("members", len(json.loads(client(4, "cluster", "status", "--json"))["members"]), 4)
        passed("a fourth pod joins")


if __name__ == "__main__":
    main(*sys.argv[1:])
