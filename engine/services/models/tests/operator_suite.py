"""The ONNX standard's operator tests, through a node without ONNX Runtime."""

import http.client
import json
import os
import warnings
from collections import Counter
from pathlib import Path

import numpy
import onnx.backend.test.case.node
from node import NodeCase

TYPES = {
    "bool": "BOOL",
    "object": "BYTES",
    "bfloat16": "BF16",
    **{f"float{bits}": f"FP{bits}" for bits in (16, 32, 64)},
    **{f"{kind}{bits}": f"{kind.upper()}{bits}" for kind in ("int", "uint") for bits in (8, 16, 32, 64)},
}
RANDOM = ("bernoulli", "random", "training_dropout")
REQUIRED = 1250


def arrays(values):
    """Returns the values as arrays, or None if one is not a tensor that the protocol can carry."""
    values = [onnx.numpy_helper.to_array(one) if isinstance(one, onnx.TensorProto) else one for one in values]
    if all(isinstance(one, numpy.ndarray | numpy.generic) and one.dtype.name in TYPES for one in values):
        return [numpy.asarray(one) for one in values]
    return None


def cases():
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")
        collected = onnx.backend.test.case.node.collect_testcases(None)
    for case in collected:
        inputs, outputs = map(arrays, case.data_sets[0])
        if inputs is not None and outputs is not None and not any(word in case.name for word in RANDOM):
            yield case, inputs, outputs


def tensor(name, array):
    data = array.ravel().tolist()
    if array.dtype.kind in "fV":
        data = [one if numpy.isfinite(one) else json.dumps(one) for one in map(float, data)]
    return {"name": name, "datatype": TYPES[array.dtype.name], "shape": array.shape, "data": data}


def difference(case, output, expected):
    if (output["datatype"], tuple(output["shape"])) != (TYPES[expected.dtype.name], expected.shape):
        return f"{output['datatype']} {output['shape']} instead of {expected.dtype} {expected.shape}"
    data, wanted = output["data"], expected.ravel()
    if expected.dtype.kind in "fV":
        # Expanded functions round after every step, so 16-bit results are only as close as their type allows.
        precision = {"float16": 2e-3, "bfloat16": 2e-2}.get(expected.dtype.name, 1e-5)
        actual, wanted = numpy.array(list(map(float, data))), wanted.astype("f8")
        is_same = numpy.allclose(actual, wanted, max(case.rtol, precision), max(case.atol, precision), equal_nan=True)
    else:
        is_same = data == wanted.tolist()
    return None if is_same else f"{data[:6]} instead of {wanted[:6]}"


class Operators(NodeCase):
    def send(self, method, path, body=None):
        self.connection.request(method, path, body)
        response = self.connection.getresponse()
        return response.status, json.loads(response.read())

    def outcome(self, case, inputs, outputs):
        status, added = self.send("POST", "/v1/models/case/versions?role=none", case.model.SerializeToString())
        if status != 200:
            self.assertEqual(status, 400, (case.name, added))
            return "rejected", added["detail"]
        number = added["version"]["number"]
        tensors = [tensor(spec.name, array) for spec, array in zip(case.model.graph.input, inputs, strict=True)]
        request = json.dumps({"inputs": tensors, "parameters": {"log": False}})
        status, response = self.send("POST", f"/v2/models/case/versions/{number}/infer", request)
        self.send("DELETE", "/v1/models/case")
        if status != 200:
            return "failed", f"{added['version']['runtime']}: {response['error']}"
        for output, expected in zip(response["outputs"], outputs, strict=True):
            if found := difference(case, output, expected):
                return "wrong", f"{added['version']['runtime']}: {found}"
        return "right", added["version"]["runtime"]

    def test_a_model_is_right_or_rejected_when_added(self):
        self.serve()
        self.connection = http.client.HTTPConnection(self.address, timeout=120)
        self.addCleanup(self.connection.close)
        results = [(*self.outcome(case, inputs, outputs), case.name) for case, inputs, outputs in cases()]
        lines = sorted(f"{outcome} {name} {detail}" for outcome, detail, name in results)
        if report := os.environ.get("HOLDFAST_OPERATOR_REPORT"):
            Path(report).write_text("\n".join(lines))
        counts = Counter(outcome for outcome, _, _ in results)
        self.assertEqual([line for line in lines if line.startswith(("failed", "wrong"))], [], counts)
        self.assertGreaterEqual(counts["right"], REQUIRED, counts)
