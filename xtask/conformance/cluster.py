"""Engine processes on loopback, and an HTTP client for them."""

import http.client
import json
import os
import random
import socket
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

Json = Any

HOST = "127.0.0.1"
REQUEST_TIMEOUT = 20
COMMAND_TIMEOUT = 90
# The caller's settings must not redirect nodes or commands to another cluster or through a proxy.
ENVIRONMENT = {
    name: value
    for name, value in os.environ.items()
    if not name.startswith("HOLDFAST_") and not name.lower().endswith("_proxy")
}


class Failure(Exception):
    """The cluster misbehaved."""


class Retry(Exception):
    """A node is unavailable, or a result is not there yet. A write may or may not have been applied."""


def free_addresses() -> Iterator[str]:
    """Yields ports below the ephemeral range, so that no outgoing connection takes one during a restart."""
    for port in random.sample(range(10_000, 20_000), 1000):
        try:
            for kind in (socket.SOCK_STREAM, socket.SOCK_DGRAM):
                with socket.socket(type=kind) as probe:
                    probe.bind((HOST, port))
        except OSError:
            continue
        yield f"{HOST}:{port}"


class Node:
    def __init__(self, id: int, directory: Path, addresses: Iterator[str]) -> None:
        self.id, self.directory = id, directory / f"node-{id}"
        self.address, self.peer_address, self.dht_address, self.gnutella_address = (next(addresses) for _ in range(4))
        self.config, self.log = self.directory / "node.toml", self.directory / "log"
        self.process: subprocess.Popen[bytes] | None = None
        self.upgraded = False
        self.directory.mkdir()

    def __str__(self) -> str:
        return f"node {self.id} ({'new' if self.upgraded else 'old'})"

    def configure(self, members: list["Node"]) -> None:
        settings = {
            "node.id": self.id,
            "node.data": str(self.directory / "data"),
            "node.listen": self.address,
            "node.peer_listen": self.peer_address,
            **{f"cluster.peers.{member.id}": member.peer_address for member in members},
            # Frequent snapshots make the new version read the old one's snapshots as well as its log.
            "raft.snapshot_entries": 16,
            "raft.keep_entries": 8,
            "ledger.enabled": True,
            "blobs.enabled": True,
            "dht.enabled": True,
            "dht.listen": self.dht_address,
            "dht.public_routers": False,
            "dht.bootstrap": [member.dht_address for member in members if member is not self],
            "gnutella.listen": self.gnutella_address,
            "gnutella.discover": False,
        }
        self.config.write_text("".join(f"{key} = {json.dumps(value)}\n" for key, value in settings.items()))

    def start(self, engine: Path) -> None:
        with self.log.open("ab") as log:
            self.process = subprocess.Popen(
                [engine, "serve", "--config", self.config], cwd=self.directory, env=ENVIRONMENT, stdout=log, stderr=log
            )

    def check_running(self) -> None:
        if self.process and self.process.poll() is not None:
            raise Failure(f"{self} exited with code {self.process.returncode}")

    def stop(self) -> None:
        assert self.process
        self.check_running()
        self.process.terminate()
        if code := self.process.wait(COMMAND_TIMEOUT):
            raise Failure(f"{self} exited with code {code} on SIGTERM")
        self.process = None

    def kill(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()

    def run(self, engine: Path, *arguments: str, error: type[Exception] = Failure) -> None:
        """Runs a command against this node, and raises `error` if it fails."""
        result = subprocess.run(
            [engine, *arguments],
            cwd=self.directory,
            env=ENVIRONMENT | {"HOLDFAST_ENDPOINT": self.address},
            capture_output=True,
            text=True,
            timeout=COMMAND_TIMEOUT,
        )
        if result.returncode:
            output = (result.stdout + result.stderr).strip()
            raise error(f"{self}: `engine {' '.join(arguments)}` exited with code {result.returncode}: {output}")

    def request(self, method: str, path: str, body: Json = None) -> Json:
        """Sends bytes as they are and anything else as JSON, and returns the response in the same way."""
        headers = {}
        if not isinstance(body, bytes | None):
            body, headers = json.dumps(body).encode(), {"Content-Type": "application/json"}
        connection = http.client.HTTPConnection(self.address, timeout=REQUEST_TIMEOUT)
        try:
            connection.request(method, path, body, headers)
            response = connection.getresponse()
            content = response.read()
        except (OSError, http.client.HTTPException) as error:
            raise Retry(f"{self}: {method} {path}: {error!r}") from error
        finally:
            connection.close()
        if response.status >= 300:
            message = f"{self}: {method} {path}: {response.status} {content[:300].decode(errors='replace').strip()}"
            # etcd's gateway responds with 429 during a leadership transfer.
            transient = response.status in (503, 504) or (response.status == 429 and path.startswith("/v3/"))
            raise Retry(message) if transient else Failure(message)
        return json.loads(content) if "json" in response.getheader("Content-Type", "") else content

    def get(self, path: str) -> Json:
        return self.request("GET", path)
