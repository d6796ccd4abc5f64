"""Triton's clients, unchanged."""

import json
import queue
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import numpy as np
import tritonclient.grpc
import tritonclient.http
from node import DATA, NodeCase
from tritonclient.utils import InferenceServerException, np_to_triton_dtype, triton_to_np_dtype

CHURN = Path(__file__).resolve().parents[4] / "fixtures/churn"
ROWS = np.float32([[2, 49, 3], [50, 9.9, 0]])


def array(tensor):
    if "zipmap" in tensor:
        return np.float32([list(row.values()) for row in tensor["zipmap"]])
    data = [text.encode() for text in tensor["data"]] if tensor["datatype"] == "BYTES" else tensor["data"]
    return np.array(data, triton_to_np_dtype(tensor["datatype"])).reshape(tensor["shape"])


class Case(NodeCase):
    service = "models"

    def clients(self):
        for module in tritonclient.http, tritonclient.grpc:
            with module.InferenceServerClient(self.address) as client:
                self.module, self.client = module, client
                yield client

    def tensors(self, inputs, **options):
        return [self.module.InferInput(name, one.shape, np_to_triton_dtype(one.dtype)).set_data_from_numpy(one, **options) for name, one in inputs.items()]

    def infer(self, model, inputs, **options):
        return self.client.infer(model, self.tensors(inputs), **options)


class Given(Case):
    def load(self, name):
        self.client.load_model(name, config="{}", files={"file:1/model.onnx": (DATA / f"{name}.onnx").read_bytes()})
        return json.loads((DATA / f"{name}.json").read_text())

    def same(self, got, wanted):
        self.assertEqual((got.dtype, got.shape), (wanted.dtype, wanted.shape))
        if wanted.dtype.kind == "f":
            self.assertLessEqual(np.max(np.abs(got - wanted) / np.maximum(1, np.abs(wanted))), 1e-5)
        else:
            self.assertEqual(got.tolist(), wanted.tolist())

    def test_all_thirteen(self):
        self.serve()
        own = sorted(file.stem for file in DATA.glob("*.onnx") if file.stem not in ("silero_vad_16k", "text_direction"))
        self.assertEqual(len(own), 11)
        for _ in self.clients():
            for name in own:
                reference = self.load(name)
                result = self.infer(name, {one["name"]: array(one) for one in reference["inputs"]})
                for output in reference["outputs"]:
                    self.same(result.as_numpy(output["name"]), array(output))
                self.assertEqual(self.ask("GET", f"/{name}")["versions"][0]["runtime"], "exact")
            self.speech(self.load("silero_vad_16k"))
            self.direction(self.load("text_direction"))

    def speech(self, reference):
        samples, state, got = np.concatenate([np.zeros(64, np.float32), array(reference["samples"])]), np.zeros((2, 1, 128), np.float32), []
        for start in range(0, 40 * 512, 512):
            result = self.infer("silero_vad_16k", {"input": samples[None, start : start + 576], "state": state})
            state = result.as_numpy("stateN")
            got.append(result.as_numpy("output")[0, 0])
        self.same(np.array(got), array(reference["speech_probability"]))
        self.same(state, array(reference["last_state"]))

    def direction(self, reference):
        pictures = ((array(reference["grey"]).astype(np.float32) / 255 - 0.5) / 0.5)[:, None].repeat(3, 1)
        (output,) = reference["outputs"]
        self.same(self.infer("text_direction", {"x": pictures}).as_numpy(output["name"]), array(output))


class Triton(Case):
    def setUp(self):
        super().setUp()
        self.serve()

    def load(self, name, file, **config):
        self.client.load_model(name, config=json.dumps(config), files={"file:3/model.onnx": (CHURN / f"{file}.onnx").read_bytes()})

    def refused(self, words, call, *arguments, **options):
        with self.assertRaises(InferenceServerException) as raised:
            call(*arguments, **options)
        self.assertIn(words, raised.exception.message())

    def plain(self, call, *arguments):
        """Asks for JSON, which the client for gRPC gives only on request."""
        return call(*arguments) if self.module is tritonclient.http else call(*arguments, as_json=True)

    def test_the_repository_and_what_it_tells(self):
        for number, client in enumerate(self.clients()):
            name = f"churn{number}"
            self.assertTrue(client.is_server_live() and client.is_server_ready())
            self.assertIn("binary_tensor_data", self.plain(client.get_server_metadata)["extensions"])
            self.assertFalse(client.is_model_ready(name))
            self.refused(f"model `{name}` not found", client.load_model, name)
            self.load(name, "forest", max_batch_size=8)
            self.load(name, "boosted")
            self.assertTrue(client.is_model_ready(name) and client.is_model_ready(name, "3") and not client.is_model_ready(name, "1"))
            metadata = self.plain(client.get_model_metadata, name)
            self.assertEqual((metadata["versions"], metadata["inputs"][0]["name"], list(map(int, metadata["inputs"][0]["shape"]))), (["3", "4"], "X", [-1, 3]))
            config = self.plain(client.get_model_config, name)
            config = config.get("config", config)
            self.assertEqual((config["max_batch_size"], config["output"][0]["data_type"], list(map(int, config["input"][0]["dims"]))), (8, "TYPE_STRING", [3]))
            self.infer(name, {"X": ROWS})
            (statistics,) = self.plain(client.get_inference_statistics, name, "4")["model_stats"]
            self.assertEqual((int(statistics["inference_count"]), int(statistics["inference_stats"]["success"]["count"])), (2, 1))
            client.unload_model(name)
            index = self.plain(client.get_model_repository_index)
            states = [one["state"] for one in (index["models"] if "models" in index else index) if one["name"] == name]
            self.assertEqual(states, ["UNAVAILABLE"] * 2)
            self.refused("is unloaded", self.infer, name, {"X": ROWS})
            client.load_model(name)
            self.assertEqual(self.infer(name, {"X": ROWS}).as_numpy("output_label").tolist(), [b"leaves", b"stays"])

    def test_requests_in_all_forms(self):
        for client in self.clients():
            self.load("churn", "forest")
            wanted = self.infer("churn", {"X": ROWS}).as_numpy("output_probability")
            # Beyond the 4 MiB that gRPC servers usually take.
            many = self.infer("churn", {"X": np.tile(ROWS, (200_000, 1))}, priority=1, timeout=60_000_000)
            self.assertEqual(many.as_numpy("output_probability")[-2:].tobytes(), wanted.tobytes())
            best = self.infer("churn", {"X": ROWS}, outputs=[self.module.InferRequestedOutput("output_probability", class_count=1)])
            self.assertEqual([text.split(b":")[2] for text in best.as_numpy("output_probability").ravel()], [b"leaves", b"stays"])
            expects = "expects `X` FP32 [-1, 3]"
            converted = self.infer("churn", {"X": ROWS.astype(np.float64)})
            self.assertEqual(converted.as_numpy("output_probability").tobytes(), wanted.tobytes())
            for inputs in {"x": ROWS}, {"X": ROWS.astype(np.float64) * 1e300}, {"X": ROWS[:, :2]}:
                self.refused(expects, self.infer, "churn", inputs)
            self.refused("unknown output `y`", self.infer, "churn", {"X": ROWS}, outputs=[self.module.InferRequestedOutput("y")])
            self.refused("no version `9` (available: 3", self.infer, "churn", {"X": ROWS}, model_version="9")
            if self.module is tritonclient.http:
                for coding in "gzip", "deflate":
                    result = self.infer("churn", {"X": ROWS}, request_compression_algorithm=coding, response_compression_algorithm=coding)
                    self.assertEqual(result.as_numpy("output_probability").tobytes(), wanted.tobytes())
                as_json = [self.module.InferRequestedOutput("output_probability", binary_data=False)]
                result = client.infer("churn", self.tensors({"X": ROWS}, binary_data=False), outputs=as_json)
                self.assertEqual(result.as_numpy("output_probability").tobytes(), wanted.tobytes())

    def test_a_stream_shares_batches_and_outlives_a_bad_request(self):
        self.module, replies = tritonclient.grpc, queue.Queue()
        with self.module.InferenceServerClient(self.address) as self.client:
            self.load("churn", "forest", max_batch_size=8, dynamic_batching={"max_queue_delay_microseconds": 10_000_000})
            self.client.start_stream(lambda result, error: replies.put(error or result))
            self.client.async_stream_infer("churn", self.tensors({"x": ROWS}))
            for number in range(16):
                self.client.async_stream_infer("churn", self.tensors({"X": ROWS[number % 2 :][:1]}), request_id=str(number))
            self.assertIn("unknown input `x`", str(replies.get(timeout=60)))
            got = [(one.get_response().id, one.as_numpy("output_label")[0]) for one in (replies.get(timeout=60) for _ in range(16))]
            self.assertEqual(got, [(str(number), [b"leaves", b"stays"][number % 2]) for number in range(16)])
            self.client.stop_stream()
            self.assertEqual(self.ask("GET", "/churn/stats")["versions"][0]["runs"], 2)

    def test_a_full_queue_refuses(self):
        self.module = tritonclient.grpc
        with self.module.InferenceServerClient(self.address) as self.client, ThreadPoolExecutor(20) as threads:
            self.load("churn", "forest")
            self.say("set", "churn", "--queue", 1)
            large = np.tile(ROWS, (100_000, 1))
            errors = lambda: [str(one.exception()) for one in [threads.submit(self.infer, "churn", {"X": large}) for _ in range(20)]]
            self.until(lambda: any("RESOURCE_EXHAUSTED" in error and "queue" in error for error in errors()))
            self.refused("timeout of 1us", self.infer, "churn", {"X": large}, timeout=1)

    def test_a_key_for_predictions_neither_loads_nor_reads_the_log(self):
        self.say("add", "churn", CHURN / "forest.onnx")
        made = json.loads(self.engine("keys", "new", "--scope", "*", "--json").stdout)
        table = f'[[auth.keys]]\nid = "{made["id"]}"\nhash = "{made["hash"]}"\nscopes = ["models:infer", "status:read"]\n'
        (self.folder / "keys.toml").write_text('[auth]\nmode = "keys"\n' + table)
        key, headers = made["key"], {"authorization": f"Bearer {made['key']}"}
        self.serve(config="keys.toml", key=key)
        for client in self.clients():
            self.assertTrue(client.is_server_live())
            self.until(client.is_server_ready)
            self.refused("key", self.infer, "churn", {"X": ROWS})
            self.infer("churn", {"X": ROWS}, headers=dict(headers))
            self.refused("models:write", client.unload_model, "churn", headers=dict(headers))
            self.refused("models:write", client.load_model, "churn", headers=dict(headers))
        self.assertIn("models:read", self.engine("models", "log", "churn", key=key, code=1).stderr)
