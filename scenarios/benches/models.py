"""Models at one node beside ONNX Runtime on one thread; the server's CPU time for a request; batching beside full batches.

Our time for a run is what the node measures around it while it answers requests. ONNX Runtime is timed in a loop in this process.
Its time includes Python's call, so each note also has the ratio after the time of a model that does nothing is taken off.
"""

import json
import os
import selectors
import socket
import statistics
import subprocess
import tempfile
import time
import urllib.request
from functools import partial
from pathlib import Path

os.environ["ORT_DISABLE_TELEMETRY"] = "1"
import numpy as np
import onnxruntime as ort

ENGINE, MODELS = os.environ["HOLDFAST_ENGINE"], Path(__file__).resolve().parents[3] / "shared/data/models"
TREES, NETWORKS = ["rf_cancer", "gbc_even", "gbc_wine", "gbr_friedman"], ["mlp_plain", "mlp_digits"]
ROUNDS, CHANCE = 5, np.random.default_rng(1)


def row(name, value, unit, note=""):
    return {"name": name, "value": value, "unit": unit, "note": note}


def field(number, value):
    """One field of protobuf."""
    varint = lambda n: bytes([n]) if n < 128 else bytes([n & 127 | 128]) + varint(n >> 7)
    value = value.encode() if isinstance(value, str) else value
    return varint(number << 3) + varint(value) if isinstance(value, int) else varint(number << 3 | 2) + varint(len(value)) + value


def network(sizes):
    """An ONNX file with a matrix and Relu between each two sizes; with one size, it does nothing."""
    tensor = lambda name, width: field(1, name) + field(2, field(1, field(1, 1) + field(2, field(1, field(2, "rows")) + field(1, field(1, width)))))
    node = lambda operator, inputs, output: field(1, b"".join(field(1, one) for one in inputs) + field(2, output) + field(4, operator))
    graph, last = b"", "x"
    for at, (a, b) in enumerate(zip(sizes, sizes[1:])):
        weights = (CHANCE.standard_normal((a, b)) * np.sqrt(2 / a)).astype(np.float32)
        graph += node("MatMul", [last, f"w{at}"], f"h{at}") + node("Relu", [f"h{at}"], f"r{at}")
        graph, last = graph + field(5, field(1, a) + field(1, b) + field(2, 1) + field(8, f"w{at}") + field(9, weights.tobytes())), f"r{at}"
    graph += node("Identity", [last], "y") + field(2, "network") + field(11, tensor("x", sizes[0])) + field(12, tensor("y", sizes[-1]))
    return field(1, 9) + field(7, graph) + field(8, field(2, 18))


class Node:
    def __init__(self, folder):
        log = Path(folder) / "log"
        command = [ENGINE, "serve", "--data", "data", "--listen", "127.0.0.1:0", "--peer-listen", "127.0.0.1:0", "--log-format", "json"]
        self.process = subprocess.Popen(command + [f"--set=models.onnxruntime={Path(ort.__file__).parent}"], cwd=folder, stderr=log.open("w"))
        while '"clients":"' not in log.read_text():
            assert self.process.poll() is None, log.read_text()
            time.sleep(0.05)
        self.address = log.read_text().split('"clients":"')[1].split('"')[0]

    def command(self, *words, file=None):
        subprocess.run([ENGINE, "models", *map(str, words), "--endpoint", self.address], input=file, stdout=subprocess.DEVNULL, check=True)

    def counts(self, name):
        with urllib.request.urlopen(f"http://{self.address}/v1/models/{name}/stats") as answer:
            (counts,) = json.load(answer)["versions"]
        user, system = Path(f"/proc/{self.process.pid}/stat").read_text().split()[13:15]
        return {**counts, "cpu": (int(user) + int(system)) / os.sysconf("SC_CLK_TCK"), "time": time.monotonic()}

    def load(self, name, requests, connections, seconds):
        """Sends the requests in turn over so many connections. Returns by how much the node's counters have grown."""
        host, port = self.address.split(":")
        waiting, sent, before = selectors.DefaultSelector(), 0, self.counts(name)
        for _ in range(connections):
            connection = socket.create_connection((host, int(port)))
            waiting.register(connection, selectors.EVENT_READ)
            connection.sendall(requests[0])
        while waiting.get_map():
            goes_on = time.monotonic() < before["time"] + seconds
            for key, _ in waiting.select():
                answer = key.fileobj.recv(1 << 16)
                assert answer.startswith(b"HTTP/1.1 200"), answer
                at = answer.index(b"\ncontent-length: ") + 17
                missing = answer.index(b"\r\n\r\n") + 4 + int(answer[at : answer.index(b"\r", at)]) - len(answer)
                if missing:
                    key.fileobj.recv(missing, socket.MSG_WAITALL)
                if goes_on:
                    key.fileobj.sendall(requests[(sent := sent + 1) % len(requests)])
                else:
                    waiting.unregister(key.fileobj)
                    key.fileobj.close()
        after = self.counts(name)
        return {key: after[key] - before[key] for key in ("answered", "rows", "runs", "run_nanos", "unlogged", "cpu", "time")}


def request(name, inputs, is_binary=True):
    tensors = [{"name": key, "datatype": "FP32", "shape": one.shape} for key, one in inputs.items()]
    for tensor, one in zip(tensors, inputs.values()):
        tensor.update({"parameters": {"binary_data_size": one.nbytes}} if is_binary else {"data": one.ravel().tolist()})
    head = json.dumps({"inputs": tensors, "parameters": {"binary_data_output": is_binary}}).encode()
    body = head + b"".join(one.tobytes() for one in inputs.values() if is_binary)
    length = f"Inference-Header-Content-Length: {len(head)}\r\n" if is_binary else ""
    return f"POST /v2/models/{name}/infer HTTP/1.1\r\nHost: bench\r\n{length}Content-Length: {len(body)}\r\n\r\n".encode() + body


def rival(file):
    """Returns a function that times ONNX Runtime with some inputs in turn, in microseconds a run."""
    options = ort.SessionOptions()
    options.intra_op_num_threads = options.inter_op_num_threads = 1
    session = ort.InferenceSession(file, options, providers=["CPUExecutionProvider"])
    names = [one.name for one in session.get_outputs()]

    def timed(feeds):
        began, runs = time.perf_counter(), 0
        while time.perf_counter() < began + 0.3:
            for feed in feeds:
                session.run(names, feed)
            runs += len(feeds)
        return (time.perf_counter() - began) / runs * 1e6

    return timed


def given(name, rows):
    """Batches of the model's reference rows, drawn by chance."""
    (tensor,) = json.loads((MODELS / f"{name}.json").read_text())["inputs"]
    every = np.float32(tensor["data"]).reshape(tensor["shape"])
    return [{tensor["name"]: every[CHANCE.integers(0, len(every), rows)]} for _ in range(200)]


def speed(node, name, label, feeds, idle, *options):
    file, served = (MODELS / f"{name}.onnx").read_bytes(), f"{name}-{len(label)}-{len(options)}"
    node.command("add", served, "-", *options, file=file)
    node.command("set", served, "--batch-rows", 1, "--log-size", 0)
    timed, requests, ours, theirs, calls = rival(file), [request(served, feed) for feed in feeds], [], [], []
    for _ in range(ROUNDS):
        grown = node.load(served, requests, 8, 0.3)
        ours.append(grown["run_nanos"] / grown["runs"] / 1e3)
        theirs.append(timed(feeds))
        calls.append(idle())
    ours, theirs, call = statistics.median(ours), statistics.median(theirs), min(calls)
    note = f"{theirs / ours:.2f} times the speed of ONNX Runtime ({theirs:.1f} µs), {(theirs - call) / ours:.2f} without Python's call"
    return row(f"{name}, {label}", ours, "µs", note)


def overhead(node):
    node.command("add", "forest", MODELS / "rf_cancer.onnx")
    for label, is_binary, connections in ("binary tensors", True, 32), ("JSON", False, 32), ("JSON, one client", False, 1):
        requests = [request("forest", feed, is_binary) for feed in given("rf_cancer", 1)]
        rounds = [node.load("forest", requests, connections, 2) for _ in range(ROUNDS)]
        each = statistics.median((one["cpu"] * 1e6 - one["run_nanos"] / 1e3) / one["answered"] for one in rounds)
        answered, logged = sum(one["answered"] for one in rounds), sum(one["answered"] - one["unlogged"] for one in rounds)
        note = f"{answered / sum(one['time'] for one in rounds):.0f} requests a second; {logged / answered:.0%} of them logged"
        yield row(f"CPU time beside the model, {label}", each, "µs", note)


def batching(node):
    for width in 512, 1024, 2048:
        name = f"network-{width}"
        node.command("add", name, "-", file=network([64, width, width, width, 10]))
        requests = {rows: [request(name, {"x": CHANCE.standard_normal((rows, 64)).astype(np.float32)}) for _ in range(20)] for rows in (1, 32)}
        rate = lambda one: one["rows"] / one["time"]
        rounds = [(node.load(name, requests[1], 128, 1.5), node.load(name, requests[32], 4, 1.5)) for _ in range(ROUNDS)]
        joined, full = (statistics.median(map(rate, side)) for side in zip(*rounds))
        size = sum(one["rows"] for one, _ in rounds) / sum(one["runs"] for one, _ in rounds)
        node.command("set", name, "--batch-rows", 1)
        alone = rate(node.load(name, requests[1], 128, 1.5))
        note = f"{joined / full:.2f} of requests with 32 rows; {size:.1f} rows a batch; {joined / alone:.1f} times the rate without batches"
        yield row(f"128 clients with one row each, three layers of {width}", joined, "rows/s", note)


def main():
    assert MODELS.is_dir(), f"this needs {MODELS}"
    idle = partial(rival(network([1])), [{"x": np.zeros((1, 1), np.float32)}] * 100)
    noise = lambda *shape: CHANCE.standard_normal(shape).astype(np.float32) / 4
    foreign = {"silero_vad_16k": [{"input": noise(1, 576), "state": noise(2, 1, 128)}], "text_direction": [{"x": noise(1, 3, 48, 192)}]}
    with tempfile.TemporaryDirectory() as folder:
        node = Node(folder)
        try:
            for name in TREES + NETWORKS:
                for rows, label in (1, "1 row"), (32, "32 rows"):
                    yield speed(node, name, label, given(name, rows), idle)
            for name, feeds in foreign.items():
                yield speed(node, name, "rten", feeds, idle)
                yield speed(node, name, "ONNX Runtime in the node", feeds, idle, "--runtime", "onnxruntime")
            yield from overhead(node)
            yield from batching(node)
        finally:
            node.process.kill()
            node.process.wait()


print(json.dumps(list(main())))
