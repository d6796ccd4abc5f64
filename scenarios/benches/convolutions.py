"""The node's CPU time for a whole request to an image classifier, beside one run of ONNX Runtime on one thread.

The networks have the layers of ResNet-18 and MobileNetV3-Small, with random weights and folded batch normalisation.
"""

import http.client
import json
import math
import os
import statistics
import tempfile
import time
from collections.abc import Sequence
from pathlib import Path

from served import Node, Row, compared

os.environ["ORT_DISABLE_TELEMETRY"] = "1"
import numpy as np  # type: ignore[import-not-found]
import onnx  # type: ignore[import-not-found]
import onnxruntime as ort  # type: ignore[import-not-found]

IMAGE = (1, 3, 224, 224)
CLASSES = 1000
ROUNDS = 3
ROUND_SECONDS = 2.0
# The kernel size, expanded channels, output channels, squeeze-and-excite channels, activation and stride of each block.
MOBILE_BLOCKS = [
    (3, 16, 16, 8, "Relu", 2),
    (3, 72, 24, 0, "Relu", 2),
    (3, 88, 24, 0, "Relu", 1),
    (5, 96, 40, 24, "HardSwish", 2),
    (5, 240, 40, 64, "HardSwish", 1),
    (5, 240, 40, 64, "HardSwish", 1),
    (5, 120, 48, 32, "HardSwish", 1),
    (5, 144, 48, 40, "HardSwish", 1),
    (5, 288, 96, 72, "HardSwish", 2),
    (5, 576, 96, 144, "HardSwish", 1),
    (5, 576, 96, 144, "HardSwish", 1),
]
# A value of the graph: its name and its channels.
Value = tuple[str, int]


class Graph:
    """Builds an ONNX model."""

    def __init__(self) -> None:
        self.nodes: list[onnx.NodeProto] = []
        self.initializers: list[onnx.TensorProto] = []
        self.rng = np.random.default_rng(1)

    def weights(self, shape: Sequence[int], deviation: float) -> str:
        name = f"w{len(self.initializers)}"
        data = (self.rng.standard_normal(shape) * deviation).astype(np.float32)
        self.initializers.append(onnx.numpy_helper.from_array(data, name))
        return name

    def apply(self, operator: str, inputs: Sequence[str], **attributes: int | list[int]) -> str:
        output = f"v{len(self.nodes)}"
        self.nodes.append(onnx.helper.make_node(operator, inputs, [output], **attributes))
        return output

    def conv(self, x: Value, channels: int, size: int, stride: int = 1, then: str = "", groups: int = 1) -> Value:
        shape = (channels, x[1] // groups, size, size)
        inputs = [x[0], self.weights(shape, math.prod(shape[1:]) ** -0.5), self.weights([channels], 0.1)]
        y = self.apply(
            "Conv", inputs, kernel_shape=[size] * 2, strides=[stride] * 2, pads=[size // 2] * 4, group=groups
        )
        return self.apply(then, [y]) if then else y, channels

    def pool(self, x: Value) -> Value:
        return self.apply("GlobalAveragePool", [x[0]]), x[1]

    def dense(self, x: Value, channels: int) -> Value:
        inputs = [
            self.apply("Flatten", [x[0]]),
            self.weights([channels, x[1]], x[1] ** -0.5),
            self.weights([channels], 0.1),
        ]
        return self.apply("Gemm", inputs, transB=1), channels

    def file(self, output: Value) -> bytes:
        image = onnx.helper.make_tensor_value_info("image", onnx.TensorProto.FLOAT, IMAGE)
        scores = onnx.helper.make_tensor_value_info(output[0], onnx.TensorProto.FLOAT, [1, CLASSES])
        graph = onnx.helper.make_graph(self.nodes, "network", [image], [scores], self.initializers)
        model = onnx.helper.make_model(graph, ir_version=9, opset_imports=[onnx.helper.make_opsetid("", 18)])
        return bytes(model.SerializeToString())


def resnet() -> bytes:
    graph = Graph()
    x = graph.conv(("image", 3), 64, 7, 2, "Relu")
    x = graph.apply("MaxPool", [x[0]], kernel_shape=[3, 3], strides=[2, 2], pads=[1] * 4), 64
    for channels in 64, 64, 128, 128, 256, 256, 512, 512:
        stride = channels // x[1]
        y = graph.conv(graph.conv(x, channels, 3, stride, "Relu"), channels, 3)
        shortcut = x if stride == 1 else graph.conv(x, channels, 1, stride)
        x = graph.apply("Relu", [graph.apply("Add", [y[0], shortcut[0]])]), channels
    return graph.file(graph.dense(graph.pool(x), CLASSES))


def mobilenet() -> bytes:
    graph = Graph()
    x = graph.conv(("image", 3), 16, 3, 2, "HardSwish")
    for size, expanded, channels, squeezed, activation, stride in MOBILE_BLOCKS:
        y = x if expanded == x[1] else graph.conv(x, expanded, 1, then=activation)
        y = graph.conv(y, expanded, size, stride, activation, groups=expanded)
        if squeezed:
            gate = graph.conv(graph.conv(graph.pool(y), squeezed, 1, then="Relu"), expanded, 1, then="HardSigmoid")
            y = graph.apply("Mul", [gate[0], y[0]]), expanded
        y = graph.conv(y, channels, 1)
        x = (graph.apply("Add", [y[0], x[0]]), channels) if stride == 1 and channels == x[1] else y
    hidden = graph.dense(graph.pool(graph.conv(x, 576, 1, then="HardSwish")), 1024)
    return graph.file(graph.dense((graph.apply("HardSwish", [hidden[0]]), 1024), CLASSES))


def infer(connection: http.client.HTTPConnection, name: str, image: bytes) -> bytes:
    """Returns the scores of an image. Both are binary tensors."""
    tensor = {"name": "image", "datatype": "FP32", "shape": IMAGE, "parameters": {"binary_data_size": len(image)}}
    head = json.dumps({"inputs": [tensor], "parameters": {"binary_data_output": True}}).encode()
    connection.request(
        "POST", f"/v2/models/{name}/infer", head + image, {"Inference-Header-Content-Length": str(len(head))}
    )
    response = connection.getresponse()
    body = response.read()
    assert response.status == 200, body
    return body[-4 * CLASSES :]


def compare(node: Node, label: str, path: Path, runtime: str) -> Row:
    name = f"{path.stem}-{runtime}"
    node.command("models", "add", name, path, "--runtime", runtime)
    options = ort.SessionOptions()
    options.intra_op_num_threads = options.inter_op_num_threads = 1
    session = ort.InferenceSession(path, options, providers=["CPUExecutionProvider"])
    image = np.random.default_rng(2).standard_normal(IMAGE).astype(np.float32)
    (expected,) = session.run(None, {"image": image})

    ours, theirs = [], []
    for _ in range(ROUNDS):
        connection = http.client.HTTPConnection(node.address)
        before, began, requests = node.cpu_seconds(), time.monotonic(), 0
        while time.monotonic() < began + ROUND_SECONDS:
            scores = infer(connection, name, image.tobytes())
            requests += 1
        # The prediction log is written after the responses.
        time.sleep(1)
        ours.append((node.cpu_seconds() - before) / requests * 1e3)
        assert np.allclose(np.frombuffer(scores, np.float32), expected[0], atol=1e-3), "the scores differ"

        before = time.process_time()
        for _ in range(requests):
            session.run(None, {"image": image})
        theirs.append((time.process_time() - before) / requests * 1e3)
    note = f"one client, binary tensors, default settings; medians of {ROUNDS} rounds"
    return compared(
        f"{label}, {runtime}", statistics.median(ours), "CPU ms", ("ONNX Runtime", statistics.median(theirs)), note
    )


def main() -> None:
    rows = []
    library = f"--set=models.onnxruntime={Path(ort.__file__).parent}"
    with tempfile.TemporaryDirectory() as directory, Node(Path(directory), library) as node:
        for label, network in ("ResNet-18", resnet), ("MobileNetV3-Small", mobilenet):
            path = Path(directory) / f"{network.__name__}.onnx"
            path.write_bytes(network())
            rows += [compare(node, label, path, runtime) for runtime in ("rten", "onnxruntime")]
    print(json.dumps(rows))


if __name__ == "__main__":
    main()
