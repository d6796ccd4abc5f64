"""kube-apiserver on three members of `engine etcd`, with mutual TLS between them."""

import json
import ssl
from pathlib import Path

from cluster import HOST, Failure, Json, Retry
from sandbox import Sandbox, request, until
from services import Etcd

TOKEN = "conformance"
# What kubeadm passes besides addresses and certificates.
KUBEADM_FLAGS = ["--feature-gates=InitialCorruptCheck=true", "--watch-progress-notify-interval=5s"]


class ApiServer:
    """`program` is kube-apiserver. kubectl and kube-controller-manager are beside it."""

    def __init__(self, sandbox: Sandbox, engine: str, program: str) -> None:
        self.sandbox, self.programs = sandbox, Path(program).parent
        ca, _ = sandbox.certificate("ca")
        server, server_key = sandbox.certificate("server", "ca")
        client, client_key = sandbox.certificate("apiserver", "ca")
        self.tls = ssl.create_default_context(cafile=ca)
        etcd_tls = ssl.create_default_context(cafile=ca)
        etcd_tls.load_cert_chain(client, client_key)
        flags = [f"--cert-file={server}", f"--key-file={server_key}", f"--trusted-ca-file={ca}", "--client-cert-auth"]
        self.etcd = Etcd(sandbox, engine, flags + KUBEADM_FLAGS, etcd_tls)

        port = sandbox.port()
        self.address = f"{HOST}:{port}"
        options = {
            "etcd-servers": ",".join(self.etcd.urls),
            "etcd-cafile": ca,
            "etcd-certfile": client,
            "etcd-keyfile": client_key,
            "etcd-compaction-interval": "10s",
            "event-ttl": "5s",
            "bind-address": HOST,
            "advertise-address": HOST,
            "secure-port": port,
            "endpoint-reconciler-type": "none",
            "tls-cert-file": server,
            "tls-private-key-file": server_key,
            "service-account-key-file": server,
            "service-account-signing-key-file": server_key,
            "service-account-issuer": f"https://{HOST}",
            "service-cluster-ip-range": "10.0.0.0/24",
            "token-auth-file": sandbox.write("tokens.csv", f"{TOKEN},admin,1,system:masters\n"),
            "authorization-mode": "RBAC",
        }
        sandbox.start("kube-apiserver", [program, *(f"--{name}={value}" for name, value in options.items())])
        until("kube-apiserver", lambda: self.request("GET", "/readyz")[0] == 200, 300)

        config = {
            "clusters": [
                {"name": "a", "cluster": {"server": f"https://{self.address}", "certificate-authority": str(ca)}}
            ],
            "users": [{"name": "a", "user": {"token": TOKEN}}],
            "contexts": [{"name": "a", "context": {"cluster": "a", "user": "a"}}],
            "current-context": "a",
        }
        file = sandbox.write("kubeconfig", json.dumps(config))
        file.chmod(0o600)
        sandbox.environment["KUBECONFIG"] = str(file)
        controllers = "deployment,replicaset,statefulset,disruption,namespace,garbagecollector,serviceaccount"
        arguments = [f"--kubeconfig={file}", "--secure-port=0", "--leader-elect=false", f"--controllers={controllers}"]
        sandbox.start("kube-controller-manager", [self.programs / "kube-controller-manager", *arguments])

    def request(self, method: str, path: str, body: Json = None) -> tuple[int, Json]:
        return request(self.address, method, path, body, headers={"Authorization": f"Bearer {TOKEN}"}, tls=self.tls)

    def call(self, method: str, path: str, body: Json = None) -> Json:
        status, response = self.request(method, path, body)
        if status >= 300:
            raise (Retry if status >= 500 or status == 429 else Failure)(f"{method} {path}: {status} {response}")
        return response

    def kubectl(self, *arguments: object) -> str:
        return self.sandbox.run(self.programs / "kubectl", *arguments)
