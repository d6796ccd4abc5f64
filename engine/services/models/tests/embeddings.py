"""Text in, embedding out: OpenAI's client, against the tokenizers library and ONNX Runtime."""

import concurrent.futures
import json
import os
import urllib.request

import huggingface_hub
import numpy
import onnx
import onnx.parser
import onnxruntime
import openai
import tokenizers
from node import NodeCase

WORDS = ["[UNK]", "[CLS]", "[SEP]", "river", "stone", "market", "window"]
TABLE = numpy.random.default_rng(1).standard_normal((len(WORDS), 6)).astype(numpy.float32)
# Each token's vector depends on those before it.
NETWORK = """
<ir_version: 10, opset_import: ["": 21]>
network (int64[N, T] input_ids, int64[N, T] attention_mask) => (float[N, T, 6] last_hidden_state) {
    axis = Constant<value = int64 {1}>()
    vectors = Gather(table, input_ids)
    last_hidden_state = CumSum(vectors, axis)
}
"""
TEXTS = ["river stone", "market", "stone river", "Window window market river", ""]


def unit(vector):
    return vector / numpy.linalg.norm(vector)


class Client(NodeCase):
    service = "models"

    def embed(self, texts, model="m", **options):
        with openai.OpenAI(base_url=f"http://{self.address}/v1", api_key="unused", max_retries=0) as client:
            return client.embeddings.create(model=model, input=texts, **options)

    def vectors(self, *arguments, **options):
        return [item.embedding for item in self.embed(*arguments, **options).data]


class Small(Client):
    def setUp(self):
        super().setUp()
        self.serve()
        model = onnx.parser.parse_model(NETWORK)
        model.graph.initializer.append(onnx.numpy_helper.from_array(TABLE, "table"))
        self.write("onnx/model.onnx", model.SerializeToString())
        template = [{"SpecialToken": {"id": "[CLS]", "type_id": 0}}, {"Sequence": {"id": "A", "type_id": 0}}]
        tokenizer = {
            "version": "1.0",
            "padding": {
                "strategy": {"Fixed": 9},
                "direction": "Right",
                "pad_id": 0,
                "pad_type_id": 0,
                "pad_token": "[UNK]",
            },
            "normalizer": {"type": "Lowercase"},
            "pre_tokenizer": {"type": "Whitespace"},
            "post_processor": {
                "type": "TemplateProcessing",
                "single": template,
                "pair": template,
                "special_tokens": {"[CLS]": {"id": "[CLS]", "ids": [1], "tokens": ["[CLS]"]}},
            },
            "model": {"type": "WordLevel", "unk_token": "[UNK]", "vocab": {word: n for n, word in enumerate(WORDS)}},
        }
        self.write("tokenizer.json", tokenizer)
        self.write("sentence_bert_config.json", {"max_seq_length": 10})

    def write(self, name, content):
        file = self.folder / "model" / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_bytes(content if isinstance(content, bytes) else json.dumps(content).encode())

    def expected(self, text, pool=lambda states: states.mean(0)):
        return unit(pool(TABLE[[1, *map(WORDS.index, text.lower().split())]].cumsum(0)))

    def test_each_pooling_gives_its_vectors_in_both_encodings(self):
        self.assertIn("declares no pooling", self.engine("models", "add", "m", "model").stderr)
        for encoding in "float", openai.omit:
            found = self.vectors(TEXTS * 8, encoding_format=encoding)
            numpy.testing.assert_allclose(found, [self.expected(text) for text in TEXTS * 8], atol=1e-6)
        self.write("1_Pooling/config.json", {"pooling_mode_lasttoken": True, "pooling_mode_mean_tokens": False})
        self.say("add", "m", "model", "--runtime", "rten")
        self.say("add", "m", "model", "--pooling", "cls", "--no-traffic")
        self.serve()
        for model, version, token in ("m", "m@2", -1), ("m@3", "m@3", 0):
            response = self.embed(TEXTS[0], model)
            self.assertEqual((response.model, response.usage.total_tokens), (version, 3))
            expected = self.expected(TEXTS[0], lambda states, token=token: states[token])
            numpy.testing.assert_allclose(response.data[0].embedding, expected, atol=1e-6)

    def test_a_text_is_truncated_only_on_request_and_affects_no_other_client(self):
        self.say("add", "m", "model")
        self.say("set", "m", "--delay", "50ms")
        fits, exceeds = "river " * 9, "river " * 9 + "stone"
        with concurrent.futures.ThreadPoolExecutor() as pool:
            short, long = pool.submit(self.vectors, fits), pool.submit(self.vectors, ["stone"] * 40 + [exceeds])
        self.assertRegex(str(long.exception()), "input 40: .* limit of 10 tokens")
        for text in exceeds, fits + " " * 100_000 + "stone":
            self.assertEqual(self.vectors(text, extra_body={"truncate": True}), short.result())
            self.assertRaises(openai.BadRequestError, self.vectors, text)
        (self.folder / "rows.csv").write_text(f"text\n{fits}\n{exceeds}\n")
        self.assertIn("warning: a text exceeds", self.engine("models", "predict", "m", "rows.csv").stderr)

    def test_what_cannot_be_honoured_is_rejected(self):
        self.say("add", "m", "model")
        self.say("add", "plain", "model/onnx/model.onnx")
        for message, arguments, options in (
            ("Token ids", [[3, 4]], {}),
            ("1 to 2048", [[]], {}),
            ("cannot be shortened", ["river"], {"dimensions": 3}),
            ("not an embedding model", ["river", "plain"], {}),
            ("unknown field", ["river"], {"extra_body": {"input_type": "query"}}),
            ("not found", ["river", "other"], {}),
        ):
            self.assertRaisesRegex(openai.APIStatusError, message, self.embed, *arguments, **options)
        self.refuses("require a model directory", "add", "m", "model/onnx/model.onnx", "--pooling", "cls")
        self.refuses("the token limit must be", "add", "m", "model", "--max-tokens", 1)
        self.refuses("must have tokenizer.json", "add", "m", "model/onnx")
        self.write("1_Pooling/config.json", {"pooling_mode_max_tokens": True})
        self.refuses("max_tokens", "add", "m", "model")
        self.write("modules.json", [{"type": "sentence_transformers.models.Dense", "path": "2_Dense"}])
        self.refuses("Dense", "add", "m", "model")

    def test_an_unknown_category_is_reported_to_its_own_client(self):
        model = onnx.parser.parse_model("""
            <ir_version: 10, opset_import: ["": 21, "ai.onnx.ml": 3]>
            hot (string[N] country) => (float[N, 2] y) {
                y = ai.onnx.ml.OneHotEncoder<cats_strings = ["DE", "FR"]>(country)
            }
        """)
        onnx.save(model, self.folder / "m.onnx")
        self.say("add", "m", "m.onnx")
        self.say("set", "m", "--delay", "200ms")

        def warning(country):
            body = json.dumps({"instances": [country]}).encode()
            with urllib.request.urlopen(f"http://{self.address}/v1/models/m:predict", body) as response:
                return json.load(response).get("warning")

        with concurrent.futures.ThreadPoolExecutor() as pool:
            warnings = list(pool.map(warning, ["DE", "de", "FR"]))
        self.assertEqual(warnings, [None, "the model does not know the category `de`", None])
        (self.folder / "rows.csv").write_text("country\nDE\nde\n")
        self.assertIn("category `de`", self.engine("models", "predict", "m", "rows.csv").stderr)


class MiniLM(Client):
    def test_it_equals_onnx_runtime(self):
        files = ["onnx/model.onnx", "config.json", "tokenizer_config.json", "tokenizer.json"]
        try:
            paths = [huggingface_hub.hf_hub_download("Xenova/all-MiniLM-L6-v2", name) for name in files]
        except (OSError, huggingface_hub.errors.HfHubHTTPError) as error:
            self.skipTest(f"MiniLM cannot be downloaded: {error}")
        self.serve(f"models.onnxruntime={os.path.dirname(onnxruntime.__file__)}")
        self.assertIn("as fast as `exact`", self.say("add", "m", os.path.dirname(paths[-1])))

        texts = ["How do I reset my password?", "Naïve café, 東京 🙂\n\tdon't", "word " * 300]
        session, tokenizer = onnxruntime.InferenceSession(paths[0]), tokenizers.Tokenizer.from_file(paths[-1])
        tokenizer.no_padding()
        tokenizer.no_truncation()
        for text, found in zip(texts, self.vectors(texts), strict=True):
            ids = numpy.int64([tokenizer.encode(text).ids])
            (states,) = session.run(None, {"input_ids": ids, "attention_mask": 0 * ids + 1, "token_type_ids": 0 * ids})
            numpy.testing.assert_allclose(found, unit(states[0].mean(0)), atol=1e-5)
