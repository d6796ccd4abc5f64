"""A node for the duration of a benchmark, and the rows of its result."""

import http.client
import json
import os
import subprocess
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Any

ENGINE = os.environ["HOLDFAST_ENGINE"]
MINILM = "Xenova/all-MiniLM-L6-v2"
Row = dict[str, str | float]


def row(name: str, value: float, unit: str, note: str = "") -> Row:
    return {"name": name, "value": value, "unit": unit, "note": note}


def compared(name: str, value: float, unit: str, peer: tuple[str, float], note: str = "") -> Row:
    """Returns a row with the name and the value of a peer."""
    return {**row(name, value, unit, note), "rival": peer[0], "rival_value": peer[1], "ratio": value / peer[1]}


def minilm() -> Path:
    """Downloads the embedding model, unless it is cached, and returns its directory."""
    from huggingface_hub import hf_hub_download  # type: ignore[import-not-found]

    names = ["onnx/model.onnx", "config.json", "tokenizer_config.json", "tokenizer.json"]
    return Path([hf_hub_download(MINILM, name) for name in names][-1]).parent


class Node:
    def __init__(self, directory: Path, *flags: str, wrapper: Sequence[str] = ()) -> None:
        log = directory / "log"
        command = [
            *wrapper,
            ENGINE,
            "serve",
            "--listen",
            "127.0.0.1:0",
            "--peer-listen",
            "127.0.0.1:0",
            "--log-format",
            "json",
        ]
        with log.open("w") as file:
            self.process = subprocess.Popen([*command, *flags, "--data", "data"], cwd=directory, stderr=file)
        while '"clients":"' not in log.read_text():
            assert self.process.poll() is None, log.read_text()
            time.sleep(0.05)
        self.address = log.read_text().split('"clients":"')[1].split('"')[0]
        self.connection, self.last_request = http.client.HTTPConnection(self.address), 0.0

    def __enter__(self) -> "Node":
        return self

    def __exit__(self, *_: object) -> None:
        self.process.kill()
        self.process.wait()

    def command(self, *words: object) -> str:
        return subprocess.check_output([ENGINE, *map(str, words), "--endpoint", self.address], text=True)

    def request(self, path: str, body: object = None) -> Any:
        if time.monotonic() > self.last_request + 1:
            # The node closes idle connections.
            self.connection.close()
        data = None if body is None else json.dumps(body).encode()
        self.connection.request("POST" if data else "GET", path, data, {"Content-Type": "application/json"})
        response = self.connection.getresponse()
        content, self.last_request = json.load(response), time.monotonic()
        assert response.status == 200, content
        return content

    def cpu_seconds(self) -> float:
        user, system = Path(f"/proc/{self.process.pid}/stat").read_text().split()[13:15]
        return (int(user) + int(system)) / os.sysconf("SC_CLK_TCK")
