"""Starts OpenSearch or the engine on loopback with temporary data, and sends requests to them."""

import contextlib
import http.client
import json
import os
import pwd
import shutil
import socket
import subprocess
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

START_SECONDS = 300


class Server:
    """A running process that serves the Elasticsearch API."""

    def __init__(self, process: subprocess.Popen[bytes], port: int) -> None:
        self.process = process
        self.connection = http.client.HTTPConnection("127.0.0.1", port, timeout=600)

    def send(self, method: str, path: str, body: bytes | None) -> tuple[int, bytes]:
        self.connection.request(method, path, body, {"Content-Type": "application/json"} if body else {})
        response = self.connection.getresponse()
        return response.status, response.read()

    def call(self, method: str, path: str, body: Any = None) -> tuple[int, Any]:
        """Sends a JSON value, or a list of them as lines."""
        lines = body if isinstance(body, list) else [body]
        text = "".join(json.dumps(line) + "\n" for line in lines)
        status, response = self.send(method, path, None if body is None else text.encode())
        return status, json.loads(response)

    def cpu_seconds(self) -> float:
        """Returns the CPU time of all threads of the process."""
        return time.clock_gettime((~self.process.pid << 3) | 2)

    def peak_megabytes(self) -> float:
        lines = Path(f"/proc/{self.process.pid}/status").read_text().splitlines()
        return next(int(line.split()[1]) for line in lines if line.startswith("VmHWM")) / 1024


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return int(listener.getsockname()[1])


@contextlib.contextmanager
def running(command: list[str], port: int, **options: Any) -> Iterator[Server]:
    process = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, **options)
    server = Server(process, port)
    try:
        deadline = time.monotonic() + START_SECONDS
        while not is_ready(server):
            if process.poll() is not None or time.monotonic() > deadline:
                raise RuntimeError(f"{command[0]} did not start")
            time.sleep(0.2)
        yield server
    finally:
        process.kill()
        process.wait()


def is_ready(server: Server) -> bool:
    try:
        return server.send("GET", "/_cluster/health", None)[0] == 200
    except OSError:
        server.connection.close()
        return False


@contextlib.contextmanager
def engine(program: str, listen: str = "127.0.0.1:0") -> Iterator[Server]:
    port = free_port()
    with tempfile.TemporaryDirectory() as data:
        addresses = ["--listen", listen, "--peer-listen", "127.0.0.1:0"]
        command = [program, "serve", "--data", data, *addresses, "--set", f"elasticsearch.listen=127.0.0.1:{port}"]
        with running(command, port) as server:
            yield server


@contextlib.contextmanager
def opensearch(program: str) -> Iterator[Server]:
    """Runs conda-forge's build with its default settings, which include a heap of 1 GB."""
    prefix, port = Path(program).parents[1], free_port()
    with tempfile.TemporaryDirectory() as scratch:
        # OpenSearch writes next to its program and does not run as root, so it gets a copy that another user can own.
        home = Path(scratch) / "opensearch"
        shutil.copytree(prefix / "libexec/opensearch", home)
        (home / "plugins").mkdir(exist_ok=True)
        user = pwd.getpwnam("nobody").pw_uid if os.getuid() == 0 else None
        if user is not None:
            for path in [Path(scratch), *Path(scratch).rglob("*")]:
                os.chown(path, user, -1)
        settings = {
            "discovery.type": "single-node",
            "network.host": "127.0.0.1",
            "http.port": port,
            "transport.port": free_port(),
            "cluster.routing.allocation.disk.threshold_enabled": "false",
        }
        command = [str(home / "bin/opensearch"), *(f"-E{name}={value}" for name, value in settings.items())]
        environment = {"PATH": os.environ["PATH"], "OPENSEARCH_JAVA_HOME": str(prefix / "lib/jvm")}
        with running(command, port, env=environment, user=user, cwd=home) as server:
            yield server
