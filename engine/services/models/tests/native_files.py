"""Models as people have them: the files of XGBoost and LightGBM, external weights, and data frames."""

import itertools
import json
import urllib.error
import urllib.request

import lightgbm
import numpy
import onnx
import onnx.parser
import pandas
import xgboost
from node import NodeCase

NAMES = ["months", "fee", "region", "tickets"]
CATEGORICAL = {"max_cat_to_onehot": 1}
# The kind of target, and the training parameters.
XGBOOST = [
    ("number", {}),
    ("number", {"booster": "dart", "rate_drop": 0.4}),
    ("number", {"num_parallel_tree": 3, "subsample": 0.6}),
    ("number", {"tree_method": "exact", "gamma": 5}),
    ("number", {"gamma": 1e9}),
    ("number", {"objective": "reg:quantileerror", "quantile_alpha": [0.1, 0.9]}),
    ("number", {"objective": "reg:absoluteerror"}),
    ("number", CATEGORICAL),
    ("number", {"max_cat_to_onehot": 100}),
    ("pair", {}),
    ("share", {"objective": "reg:logistic"}),
    ("share", {"objective": "reg:gamma"}),
    ("share", {"objective": "reg:tweedie"}),
    ("share", {"objective": "survival:cox"}),
    ("binary", {"objective": "binary:logistic", "base_score": 0.2}),
    ("binary", {"objective": "binary:logitraw"}),
    ("binary", {"objective": "binary:hinge"}),
    ("binary", {"objective": "rank:ndcg"}),
    ("class", {"objective": "count:poisson"}),
    ("class", {"objective": "multi:softprob", "num_class": 3, **CATEGORICAL}),
    ("class", {"objective": "multi:softmax", "num_class": 3}),
]
LIGHTGBM = [
    ("number", {}),
    ("number", {"zero_as_missing": True}),
    ("number", {"use_missing": False}),
    ("number", {"linear_tree": True}),
    ("number", {"boosting": "rf", "bagging_fraction": 0.7, "bagging_freq": 1}),
    ("number", {"boosting": "dart"}),
    ("number", {"reg_sqrt": True}),
    ("number", {"objective": "quantile"}),
    ("number", {"min_gain_to_split": 1e9}),
    ("number", {"min_data_per_group": 5, **CATEGORICAL}),
    ("share", {"objective": "cross_entropy"}),
    ("share", {"objective": "cross_entropy_lambda"}),
    ("share", {"objective": "tweedie"}),
    ("binary", {"objective": "binary", "sigmoid": 0.7}),
    ("binary", {"objective": "binary", "boosting": "rf", "bagging_fraction": 0.7, "bagging_freq": 1}),
    ("class", {"objective": "multiclass", "num_class": 3, "linear_tree": True}),
    ("class", {"objective": "multiclassova", "num_class": 3, **CATEGORICAL}),
]
NETWORK = """
<ir_version: 10, opset_import: ["": 21]>
network (float[N, 2] x) => (float[N, 1] y, float[N, 2] z) { y = MatMul(x, w)  z = Neg(x) }
"""
SCALED = """
<ir_version: 10, opset_import: ["": 13]>
scaled (float[N, 2] x) => (float[N, 1] y) { top = ReduceMax(x)  z = Div(x, top)  y = ReduceMean<axes = [1]>(z) }
"""


def data(seed):
    """Returns training rows, their targets, and test rows that also have values unseen in training."""
    generator = numpy.random.default_rng(seed)
    rows = generator.normal(size=(600, 4)).astype("f4")
    rows[:, 2] = generator.integers(0, 40, 600)
    score = rows[:, 0] - rows[:, 1] ** 2 + rows[:, 2] % 3 + rows[:, 3]
    rows[generator.random(rows.shape) < 0.1] = 0
    rows[:, 1:3][generator.random((600, 2)) < 0.1] = numpy.nan
    tests = rows[:300].copy()
    changed = generator.random(tests.shape) < 0.15
    tests[changed] = generator.choice([numpy.nan, 0, 1e-36, -0.5, -3, 2.7, 99], changed.sum())
    targets = {
        "number": score,
        "pair": numpy.stack([score, score**2], 1),
        "share": 1 / (1 + numpy.exp(-score)),
        "binary": score > 0,
        "class": numpy.digitize(score, [-1, 1]),
    }
    return rows, targets, tests


def train_on_frame(library, regions):
    """Returns a data frame with categories that are words, numbers and ordered, and a model that was trained on it."""
    generator = numpy.random.default_rng(1)
    frame = pandas.DataFrame({"fee": generator.normal(size=600).round(2)})
    for name, values in ("region", regions), ("store", [3, 1, 20, 2]), ("size", ["small", "medium", "large"]):
        codes = generator.integers(-1, len(values), 600)
        frame[name] = pandas.Categorical.from_codes(codes, values, ordered=name == "size")
    target = frame.fee + frame.region.cat.codes % 2 + 2 * (frame.store == 1) + frame["size"].cat.codes
    if library == "lightgbm":
        return frame, lightgbm.train({"verbose": -1, "num_threads": 1}, lightgbm.Dataset(frame, target), 10)
    return frame, xgboost.train({"nthread": 1}, xgboost.DMatrix(frame, target, enable_categorical=True))


class Files(NodeCase):
    service = "models"

    def setUp(self):
        super().setUp()
        self.serve()

    def post(self, path, body, status=200):
        try:
            response = urllib.request.urlopen(f"http://{self.address}{path}", json.dumps(body).encode())
        except urllib.error.HTTPError as error:
            response = error
        with response:
            content = json.load(response)
        self.assertEqual(response.status, status, content)
        return content

    def check(self, file, rows, expected):
        added = json.loads(self.say("add", file, file, "--json"))["version"]
        self.assertEqual((added["runtime"], added["is_batched"]), ("exact", True))
        actual = self.post(f"/v1/models/{file}:predict", {"instances": rows.tolist()})["predictions"]
        numpy.testing.assert_allclose(actual, expected, rtol=2e-5, atol=2e-5)

    def test_xgboost(self):
        for (seed, (kind, parameters)), ending in itertools.product(enumerate(XGBOOST), ["json", "ubj"]):
            with self.subTest(parameters=parameters, ending=ending):
                rows, targets, tests = data(seed)
                types = list("qqcq" if "max_cat_to_onehot" in parameters else "qqqq")
                options = {"feature_types": types, "enable_categorical": True}
                booster = xgboost.train({"nthread": 1, **parameters}, xgboost.DMatrix(rows, targets[kind], **options))
                booster.save_model(self.folder / f"{seed}.{ending}")
                self.check(f"{seed}.{ending}", tests, booster.predict(xgboost.DMatrix(tests, **options)))

    def test_lightgbm(self):
        for seed, (kind, parameters) in enumerate(LIGHTGBM):
            with self.subTest(parameters=parameters):
                rows, targets, tests = data(seed)
                categorical = [2] if "max_cat_to_onehot" in parameters else []
                training = lightgbm.Dataset(rows, targets[kind], categorical_feature=categorical)
                booster = lightgbm.train({"verbose": -1, "num_threads": 1, **parameters}, training, 10)
                booster.save_model(self.folder / f"{seed}.txt")
                self.check(f"{seed}.txt", tests, booster.predict(tests))

    def test_unsupported_boosters_are_rejected_by_name(self):
        rows, targets, _ = data(0)
        for name, value in ("booster", "gblinear"), ("multi_strategy", "multi_output_tree"):
            xgboost.train({name: value}, xgboost.DMatrix(rows, targets["pair"])).save_model(self.folder / "m.json")
            self.refuses(value, "add", "m", "m.json")

    def test_features_are_matched_by_the_names_in_the_file(self):
        rows, targets, tests = data(0)
        training = lightgbm.Dataset(rows, targets["number"], feature_name=NAMES)
        booster = lightgbm.train({"verbose": -1, "num_threads": 1}, training, 5)
        booster.save_model(self.folder / "m.txt")
        numpy.savetxt(self.folder / "rows.csv", rows[:, ::-1], delimiter=",", header=",".join(NAMES[::-1]), comments="")
        added = json.loads(self.say("add", "m", "m.txt", "--sample", "rows.csv", "--json"))
        self.assertEqual(added["version"]["columns"], NAMES)

        columns = zip(NAMES[::-1], tests.T[::-1].tolist(), strict=True)
        frame = [{"name": name, "datatype": "FP32", "shape": [300, 1], "data": values} for name, values in columns]
        response = self.post("/v2/models/m/infer", {"inputs": frame, "parameters": {"content_type": "pd"}})
        numpy.testing.assert_allclose(response["outputs"][0]["data"], booster.predict(tests))

        records = [dict(zip(NAMES, row, strict=True)) for row in numpy.where(numpy.isnan(tests), None, tests).tolist()]
        response = self.post("/v1/models/m:predict", {"instances": records})
        numpy.testing.assert_allclose(response["predictions"], booster.predict(tests))
        del records[7]["fee"]
        self.assertIn("must have `fee`", str(self.post("/v1/models/m:predict", {"instances": records}, 400)))

    def test_categories_are_taken_by_value(self):
        for library, ending in ("lightgbm", "txt"), ("xgboost", "json"), ("xgboost", "ubj"):
            with self.subTest(ending=ending):
                frame, booster = train_on_frame(library, ["west", "east", "a, b", "NA", "7"])
                expected = booster.predict(frame) if library == "lightgbm" else booster.inplace_predict(frame)
                booster.save_model(self.folder / f"m.{ending}")
                frame[frame.columns[::-1]].rename(columns={"store": "Store"}).to_csv(
                    self.folder / "rows.csv", index=False
                )
                self.say("add", ending, f"m.{ending}", "--sample", "rows.csv")
                self.assertIn('["west","east","a, b","NA","7"]', self.say("categories", ending))

                self.say("predict", ending, "rows.csv", "--out", f"{ending}.csv")
                actual = pandas.read_csv(self.folder / f"{ending}.csv").prediction
                numpy.testing.assert_allclose(actual, expected, rtol=2e-5, atol=2e-5)

                path = f"/v1/models/{ending}:predict"
                codes = {name: frame[name].cat.codes.replace(-1, numpy.nan) for name in frame.columns[1:]}
                actual = self.post(path, {"instances": frame.assign(**codes).to_numpy().tolist()})
                numpy.testing.assert_allclose(actual["predictions"], expected, rtol=2e-5, atol=2e-5)

                unknown = {"instances": [{"fee": 1, "region": "north", "Store": 3, "size": "small"}]}
                response = self.post(path, unknown, 200 if library == "lightgbm" else 400)
                self.assertIn("unknown category `north`", str(response))

    def test_a_shadow_uses_its_own_codes(self):
        for file, regions in ("live.txt", ["east", "west"]), ("shadow.txt", ["north", "west", "east"]):
            _, booster = train_on_frame("lightgbm", regions)
            booster.save_model(self.folder / file)
        self.say("add", "m", "live.txt")
        self.assertIn("categories differ", self.say("add", "m", "shadow.txt", "--shadow"))
        self.post("/v1/models/m:predict", {"instances": [{"fee": 1, "region": "east", "store": 3, "size": "small"}]})

        def regions():
            entries = self.ask("GET", "/m/predictions")["items"]
            return {entry["version"]: entry["inputs"][0]["data"][1] for entry in entries}

        self.until(lambda: regions() == {1: 0, 2: 2})

    def test_a_model_that_mixes_rows_is_explained_row_by_row(self):
        model = onnx.parser.parse_model(SCALED)
        onnx.save(model, self.folder / "m.onnx")
        numpy.savetxt(self.folder / "rows.csv", [[1, 1], [900, 900]], delimiter=",", header="a,b", comments="")
        self.assertIn("(ReduceMax) may combine the rows", self.say("add", "m", "m.onnx", "--sample", "rows.csv"))
        request = {"inputs": [{"name": "x", "datatype": "FP32", "shape": [1, 2], "data": [1, 4]}]}
        prediction = self.post("/v2/models/m/infer", request)["parameters"]["prediction"]
        self.until(lambda: prediction in self.say("log", "m"))
        explained = json.loads(self.say("explain", "m", prediction, "--json"))
        self.assertAlmostEqual(explained["base"], 1)
        self.assertAlmostEqual(sum(one["contribution"] for one in explained["contributions"]), 0.625 - 1)

    def test_external_weights_are_read_from_the_directory_of_the_model(self):
        model = onnx.parser.parse_model(NETWORK)
        model.graph.initializer.append(onnx.numpy_helper.from_array(numpy.float32([[1], [10]]), "w"))
        onnx.save(model, self.folder / "m.onnx", save_as_external_data=True, location="m.data", size_threshold=0)
        self.say("add", "m", "m.onnx")
        predictions = self.post("/v1/models/m:predict", {"instances": [[1, 2], [3, 4]]})["predictions"]
        self.assertEqual(predictions, [{"y": [21], "z": [-1, -2]}, {"y": [43], "z": [-3, -4]}])

        (self.folder / "inner").mkdir()
        model.graph.initializer[0].external_data[0].value = "../m.data"
        (self.folder / "inner/m.onnx").write_bytes(model.SerializeToString())
        self.refuses("must be a file in the model's directory", "add", "m", "inner/m.onnx")
        (self.folder / "m.data").write_bytes(b"1234")
        self.refuses("too short", "add", "m", "m.onnx")
