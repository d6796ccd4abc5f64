"""Writes ranker.onnx, the shop's model: score = 1.5 * rating - 0.02 * price. It needs `pip install onnx`.

The weights are set by hand, to those by which the made-up visitors choose (`Product::appeal`).
"""

from pathlib import Path

from onnx import TensorProto, helper

graph = helper.make_graph(
    [helper.make_node("MatMul", ["features", "weights"], ["score"])],
    "ranker",
    [helper.make_tensor_value_info("features", TensorProto.FLOAT, ["rows", 2])],
    [helper.make_tensor_value_info("score", TensorProto.FLOAT, ["rows", 1])],
    [helper.make_tensor("weights", TensorProto.FLOAT, [2, 1], [1.5, -0.02])],
)
model = helper.make_model(graph, ir_version=8, opset_imports=[helper.make_opsetid("", 17)])
Path(__file__).with_suffix(".onnx").write_bytes(model.SerializeToString())
