"""CPU time of MiniLM at /v1/embeddings, as a ratio to ONNX Runtime on one thread.

The node's time covers the whole request: HTTP, tokenizing, the network, pooling and the prediction log. That of ONNX
Runtime covers only the network, on tokens that are padded to the longest text.
"""

import json
import random
import statistics
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

import numpy  # type: ignore[import-not-found]
import onnxruntime  # type: ignore[import-not-found]
from served import Node, Row, minilm, row
from tokenizers import Tokenizer  # type: ignore[import-not-found]

ROUNDS, ROUND_SECONDS = 7, 1.0
# Each word is one token, and the tokenizer adds two.
WORDS = ["river", "stone", "market", "window", "engine", "paper", "winter", "garden", "letter", "bridge"]
WORKLOADS = {
    "one query of 14 tokens": [14],
    "8 texts of 112 tokens": [112] * 8,
    "32 queries of 14 tokens": [14] * 32,
    "8 texts of 28 to 224 tokens": list(range(28, 225, 28)),
}


def measure(node: Node, model: Path) -> Iterator[Row]:
    runtime = json.loads(node.command("models", "add", "minilm", model, "--json"))["version"]["runtime"]
    options = onnxruntime.SessionOptions()
    options.intra_op_num_threads = options.inter_op_num_threads = 1
    session = onnxruntime.InferenceSession(model / "onnx/model.onnx", options)
    tokenizer, draws = Tokenizer.from_file(str(model / "tokenizer.json")), random.Random(1)
    tokenizer.no_truncation()
    tokenizer.enable_padding()

    for name, lengths in WORKLOADS.items():
        texts = [" ".join(draws.choices(WORDS, k=length - 2)) for length in lengths]
        ids = numpy.array([encoding.ids for encoding in tokenizer.encode_batch(texts)], numpy.int64)
        feed = {"input_ids": ids, "attention_mask": (ids > 0).astype(numpy.int64), "token_type_ids": 0 * ids}
        request = {"model": "minilm", "input": texts, "encoding_format": "base64"}
        ours, ratios = [], []
        for _ in range(ROUNDS):
            runs, start = 0, time.process_time()
            while (theirs := time.process_time() - start) < ROUND_SECONDS:
                session.run(None, feed)
                runs += 1
            start = node.cpu_seconds()
            for _ in range(runs):
                assert node.request("/v1/embeddings", request)["usage"]["total_tokens"] == sum(lengths)
            seconds = node.cpu_seconds() - start
            ours.append(seconds / runs)
            ratios.append(seconds / theirs)
        milliseconds, ratio = 1000 * statistics.median(ours), statistics.median(ratios)
        baseline: Row = {"rival": "ONNX Runtime", "rival_value": milliseconds / ratio, "ratio": ratio}
        yield row(f"{name}, {runtime}", milliseconds, "CPU ms") | baseline


def main() -> Iterator[Row]:
    for flags in [], [f"--set=models.onnxruntime={Path(onnxruntime.__file__).parent}"]:
        with tempfile.TemporaryDirectory() as scratch, Node(Path(scratch), *flags) as node:
            yield from measure(node, minilm())


if __name__ == "__main__":
    print(json.dumps(list(main())))
