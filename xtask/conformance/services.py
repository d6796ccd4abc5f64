"""The servers that several suites need: Holdfast as itself and as etcd, and SeaweedFS as an S3 server."""

import json
import ssl
from collections.abc import Mapping
from contextlib import closing
from http.client import HTTPConnection
from pathlib import Path

from cluster import HOST, Failure, Json, Retry
from sandbox import Command, Process, Sandbox, request, until


class Cluster:
    """Members that run `engine serve` with the same settings. `{id}` in a setting stands for the node's id."""

    def __init__(
        self, sandbox: Sandbox, engine: str, name: str, size: int, settings: Mapping[str, object] | None = None
    ) -> None:
        self.sandbox, self.engine = sandbox, engine
        self.addresses = [sandbox.address() for _ in range(size)]
        peers = [sandbox.address() for _ in range(size)]
        shared = [f"--peer={id}={peer}" for id, peer in enumerate(peers, 1)]
        shared += [f"--set={key}={json.dumps(value)}" for key, value in (settings or {}).items()]
        self.processes = []
        for id, (address, peer) in enumerate(zip(self.addresses, peers, strict=True), 1):
            own = [f"--id={id}", f"--data={name}-{id}", f"--listen={address}", f"--peer-listen={peer}"]
            own += [option.replace("{id}", str(id)) for option in shared]
            self.processes.append(sandbox.start(f"{name}-{id}", [engine, "serve", *own]))
        self.wait_until_ready()

    def wait_until_ready(self) -> None:
        until("the cluster", lambda: all(request(node, "GET", "/readyz")[0] == 200 for node in self.addresses))

    def command(self, *arguments: object) -> Command:
        return [self.engine, *arguments, *(f"--endpoint={address}" for address in self.addresses)]

    def run(self, *arguments: object) -> str:
        return self.sandbox.run(*self.command(*arguments))

    def rows(self, sql: str) -> Json:
        return json.loads(self.run("sql", "--json", sql))["rows"]

    def statuses(self) -> list[tuple[Process, Json]]:
        members = zip(self.processes, self.addresses, strict=True)
        return [(process, request(node, "GET", "/v1/status")[1]) for process, node in members if process.is_running]

    def leader(self) -> Process:
        def find() -> list[Process]:
            return [process for process, status in self.statuses() if status["role"] == "leader"]

        return until("a leader", find)[0]

    def alarms(self) -> set[str]:
        return {alarm["name"] for _, status in self.statuses() for alarm in status.get("alarms", [])}


class Etcd:
    """Three members that run `engine etcd`. With `tls`, their client URLs are https."""

    def __init__(self, sandbox: Sandbox, engine: str, flags: Command = (), tls: ssl.SSLContext | None = None) -> None:
        self.tls = tls
        self.addresses = [sandbox.address() for _ in range(3)]
        self.urls = [f"{'https' if tls else 'http'}://{address}" for address in self.addresses]
        peers = {f"etcd-{number}": f"http://{sandbox.address()}" for number in (1, 2, 3)}
        members = ",".join(f"{name}={peer}" for name, peer in peers.items())
        self.processes = []
        for (name, peer), url in zip(peers.items(), self.urls, strict=True):
            own = [f"--name={name}", f"--listen-client-urls={url}", f"--advertise-client-urls={url}"]
            own += [f"--listen-peer-urls={peer}", f"--initial-advertise-peer-urls={peer}"]
            self.processes.append(sandbox.start(name, [engine, "etcd", *own, f"--initial-cluster={members}", *flags]))
        self.wait_until_ready()

    def wait_until_ready(self) -> None:
        until("etcd", lambda: all(request(node, "GET", "/readyz", tls=self.tls)[0] == 200 for node in self.addresses))

    def call(self, method: str, body: Json, member: int = 0, token: str | None = None) -> Json:
        headers = {"Authorization": token} if token else {}
        status, response = request(self.addresses[member], "POST", f"/v3/{method}", body, headers=headers, tls=self.tls)
        if status != 200:
            raise (Retry if status == 503 else Failure)(f"{method}: {status} {response}")
        return response

    def leader(self) -> Process:
        def find() -> Process | None:
            for member, process in enumerate(self.processes):
                status = self.call("maintenance/status", {}, member)
                if status.get("leader") == status["header"]["member_id"]:
                    return process
            return None

        return until("a leader", find)


class Seaweed:
    """An S3 server that checks signatures. All later commands of the sandbox get its address and credentials."""

    KEY, SECRET = "conformance", "conformance/secret+key"

    def __init__(self, sandbox: Sandbox, weed: str, *buckets: str) -> None:
        self.sandbox, self.weed = sandbox, weed
        identity = {"name": "tests", "credentials": [{"accessKey": self.KEY, "secretKey": self.SECRET}]}
        identities = sandbox.write(
            "s3/identities.json", json.dumps({"identities": [identity | {"actions": ["Admin"]}]})
        )
        ports = {
            f"{server}.port{kind}": sandbox.port()
            for server in ("master", "volume", "filer", "s3")
            for kind in ("", ".grpc")
        }
        self.address, self.filer = f"{HOST}:{ports['s3.port']}", f"{HOST}:{ports['filer.port']}"
        self.master = f"{HOST}:{ports['master.port']}.{ports['master.port.grpc']}"
        options = ports | {
            "dir": identities.parent,
            "ip": HOST,
            "ip.bind": HOST,
            "s3.config": identities,
            "s3.port.iceberg": 0,
            "s3.localSocket": identities.with_name("s3.sock"),
            "filer.localSocket": identities.with_name("filer.sock"),
            "master.telemetry": "false",
            "master.volumeSizeLimitMB": 1024,
            "volume.max": 100,
        }
        command = [weed, "server", "-s3", *(f"-{name}={value}" for name, value in options.items())]
        self.process = sandbox.start("seaweedfs", command)
        self.wait_until_ready()
        for bucket in buckets:
            self.shell(f"s3.bucket.create -name {bucket}")

        self.variables = {
            "AWS_ENDPOINT_URL": f"http://{self.address}",
            "AWS_REGION": "us-east-1",
            "AWS_ACCESS_KEY_ID": self.KEY,
            "AWS_SECRET_ACCESS_KEY": self.SECRET,
        }
        sandbox.environment |= self.variables

    def wait_until_ready(self) -> None:
        until("SeaweedFS", lambda: request(self.address, "GET", "/status")[0] == 200)

    def shell(self, command: str) -> str:
        return self.sandbox.run("sh", "-c", 'echo "$0" | "$1" shell -master="$2"', command, self.weed, self.master)

    def put(self, path: str, file: Path) -> str:
        """Stores `BUCKET/KEY` without using Holdfast, and returns its URL."""
        status, response = request(self.filer, "PUT", f"/buckets/{path}", file.read_bytes())
        if status != 201:
            raise Failure(f"cannot store {path}: {status} {response}")
        return f"s3://{path}"

    def get(self, path: str) -> bytes:
        with closing(HTTPConnection(self.filer)) as connection:
            connection.request("GET", f"/buckets/{path}")
            return connection.getresponse().read()

    def sizes(self, path: str) -> dict[str, int]:
        """Returns the size of each entry directly below `BUCKET/PREFIX`."""
        url, headers = f"/buckets/{path}/?limit=100000", {"Accept": "application/json"}
        status, listing = request(self.filer, "GET", url, headers=headers)
        entries = (listing["Entries"] or []) if status == 200 else []
        return {Path(entry["FullPath"]).name: entry["FileSize"] for entry in entries}
