"""The life of a model, through the command line and REST."""

import contextlib
import csv
import json
import os
import shutil
import sqlite3
import urllib.error
import urllib.request
from pathlib import Path

from node import NodeCase

ROOT = Path(__file__).resolve().parents[4]
OTHERS = ROOT / "fixtures/models"
SAMPLE = ["--sample", "customers.csv", "--columns", "months,fee,tickets"]


def field(number: int, value: int | str | bytes) -> bytes:
    """Encodes a field of protobuf whose number or length is below 128."""
    if isinstance(value, int):
        return bytes([number << 3, value])
    content = value.encode() if isinstance(value, str) else value
    return bytes([number << 3 | 2, len(content)]) + content


def network(operator: str, side: int | str, attributes: bytes = b"") -> bytes:
    """Returns an ONNX model of one operator over images. A text as `side` leaves their size open."""
    sizes = b"".join(field(1, field(1 if isinstance(size, int) else 2, size)) for size in ("N", 1, side, side))
    kind = field(2, field(1, field(1, 1) + field(2, sizes)))
    node = field(1, "X") + field(2, "Y") + field(4, operator) + attributes
    graph = field(1, node) + field(11, field(1, "X") + kind) + field(12, field(1, "Y") + kind)
    return field(1, 8) + field(8, field(2, 18)) + field(7, graph)


class Case(NodeCase):
    service = "models"

    def setUp(self):
        super().setUp()
        shutil.copytree(ROOT / "fixtures/churn", self.folder, dirs_exist_ok=True)
        with open(self.folder / "customers.csv") as file:
            self.customers = [list(map(float, row[1:])) for row in list(csv.reader(file))[1:]]

    def get(self, path, body=None, status=200):
        try:
            answer = urllib.request.urlopen(f"http://{self.address}{path}", body and json.dumps(body).encode())
        except urllib.error.HTTPError as refusal:
            answer = refusal
        with answer:
            content = answer.read().decode()
        self.assertEqual(answer.status, status, content)
        return content

    def infer(self, rows=((2, 49, 3),), version="", status=200, id="", **parameters):
        body = {"id": id, "parameters": parameters, "inputs": [{"name": "X", "datatype": "FP32", "data": rows}]}
        return json.loads(self.get(f"/v2/models/churn{version and f'/versions/{version}'}/infer", body, status))

    def told(self, *arguments):
        return json.loads(self.say(*arguments, "--json"))


class Life(Case):
    def test_the_manual(self):
        self.follow(ROOT / "engine/services/models/README.md")
        with open(self.folder / "predictions.csv") as file:
            rows = list(csv.DictReader(file))
        self.assertEqual([row["output_label"] for row in rows], self.infer(self.customers)["outputs"][0]["data"])
        self.assertEqual((rows[6]["customer"], {row["model_version"] for row in rows}), ("0007", {"1"}))

    def test_unfit_files_become_no_version(self):
        self.serve()
        (self.folder / "odd.onnx").write_bytes((self.folder / "forest.onnx").read_bytes().replace(b"TreeEnsembleClassifier", b"TreeAssemblyClassifier"))
        self.refuses("operator `ai.onnx.ml.TreeAssemblyClassifier` of node `TreeAssemblyClassifier`", "add", "m", "odd.onnx")
        self.refuses("ONNX", "add", "m", "customers.csv")
        self.refuses("the name of a model", "add", "a b", "forest.onnx")
        self.refuses("requires a live version", "add", "m", "forest.onnx", "--canary", 5)
        self.refuses("but the golden output has", "add", "m", OTHERS / "xgb_binary.onnx", "--golden", self.changed_golden())
        (self.folder / "typo.json").write_text((OTHERS / "xgb_binary.json").read_text().replace('"outputs"', '"output"'))
        self.refuses("no `outputs`", "add", "m", OTHERS / "xgb_binary.onnx", "--golden", "typo.json")
        self.assertEqual(self.say("list"), "")
        self.assertIn("golden outputs match", self.say("add", "m", OTHERS / "xgb_binary.onnx", "--golden", OTHERS / "xgb_binary.json"))
        self.refuses("--force", "add", "m", "forest.onnx")
        self.refuses("cannot serve the live version's requests", "add", "m", "forest.onnx", "--shadow")
        self.assertIn("version 2 is live", self.say("add", "m", "forest.onnx", "--force", *SAMPLE))
        self.assertIn("inherited the columns and the sample of version 2", self.say("add", "m", "boosted.onnx"))
        self.refuses("the feature `fee` where version 3 has `months`", "add", "m", "boosted.onnx", "--columns", "fee,months,tickets")
        self.assertIn("400 rows are kept", self.say("add", "m", "boosted.onnx", "--sample", "customers.csv"))
        (self.folder / "renamed.onnx").write_bytes((self.folder / "forest.onnx").read_bytes().replace(b"stays", b"waits"))
        self.refuses("its classes are leaves, waits", "add", "m", "renamed.onnx")

    def test_a_version_that_cannot_run_gets_no_traffic(self):
        self.serve()
        # rten loads a pool whose window has too few dimensions, and fails when it runs. The last bytes are the attribute's type, INTS.
        kernel = field(5, field(1, "kernel_shape") + field(8, 1) + b"\xa0\x01\x07")
        for name, side in ("fixed", 2), ("open", "S"):
            (self.folder / f"{name}-good.onnx").write_bytes(network("Relu", side))
            (self.folder / f"{name}-bad.onnx").write_bytes(network("AveragePool", side, kernel))
        self.refuses("failed its trial run", "add", "churn", "fixed-bad.onnx")
        # Nothing shows yet whether made-up sizes are the cause.
        self.assertIn("no trial run has succeeded", self.say("add", "churn", "open-bad.onnx"))
        self.say("add", "churn", "open-good.onnx")
        self.say("alias", "churn", "stable", 2)
        for command in (
            ["add", "churn", "open-bad.onnx"],
            ["add", "churn", "open-bad.onnx", "--force"],
            ["add", "churn", "open-bad.onnx", "--canary", 5],
            ["deploy", "churn", 1],
            ["canary", "churn", 1, "--percent", 5],
            ["alias", "churn", "stable", 1],
            ["rollback", "churn"],
        ):
            self.refuses("inputs that version 2 accepts", *command)
        self.assertIn("no trial run has succeeded", self.say("add", "churn", "fixed-bad.onnx", "--no-traffic"))
        self.assertEqual(self.infer([[[[1, 2], [3, 4]]]])["model_version"], "2")

    def test_loaded_models_are_limited(self):
        self.serve("models.loaded_bytes=20KiB")
        self.say("add", "churn", "forest.onnx")
        self.say("add", "churn", "boosted.onnx")
        # Version 1 has no role, so it makes room.
        self.say("add", "second", "forest.onnx")
        self.engine("models", "add", "third", "forest.onnx")
        request = {"inputs": [{"name": "X", "datatype": "FP32", "data": [[2, 49, 3]]}]}
        self.assertIn("models.loaded_bytes", self.get("/v2/models/third/infer", request, 503))
        self.infer()

        self.say("unload", "second")
        self.say("load", "third")
        self.get("/v2/models/third/infer", request)

    def test_parameters_without_an_effect_are_rejected(self):
        self.serve()
        self.say("add", "churn", "forest.onnx")
        self.infer(sequence_id=0, content_type="np")
        for name in "min_revison", "sequence_id":
            self.assertIn(f"`{name}`", self.infer(status=400, **{name: 7})["error"])
        self.assertIn("version", self.get("/v2/models/churn/config?version=1", status=400))
        for call in "load", "unload":
            self.assertIn("`version`", self.get(f"/v2/repository/models/churn/{call}", {"parameters": {"version": 1}}, 400))
        self.infer()

    def changed_golden(self):
        golden = json.loads((OTHERS / "xgb_binary.json").read_text())
        golden["outputs"][1]["data"][3] += 0.001
        (self.folder / "golden.json").write_text(json.dumps(golden))
        return "golden.json"

    def test_canary_alias_rollback_and_deletion(self):
        self.serve()
        self.say("add", "churn", "forest.onnx")
        self.assertIn("was there already", self.say("add", "churn", "forest.onnx"))
        self.say("add", "churn", "boosted.onnx", "--canary", "10%")
        canaries = lambda: {unit for unit in range(400) if self.infer(unit=unit)["model_version"] == "2"}
        few = canaries()
        self.say("canary", "churn", 2, "--percent", 50)
        many = canaries()
        self.assertTrue(20 < len(few) < 60 and 160 < len(many) < 240 and few < many, (len(few), len(many)))
        self.say("alias", "churn", "staging", "canary")
        self.say("rollback", "churn")
        self.assertEqual((canaries(), self.infer(version="staging")["model_version"]), (set(), "2"))
        self.refuses("no previous live version", "rollback", "churn")
        self.refuses("in use (staging)", "delete", "churn", "--version", 2)
        self.say("delete", "churn")
        self.assertIn("model `churn` not found", self.infer(status=404)["error"])
        self.assertIn("version 3 is live", self.say("add", "churn", "boosted.onnx"))

    def test_the_log_explains_repeats_compares_and_finds_drift(self):
        self.serve()
        self.say("add", "churn", "forest.onnx", *SAMPLE)
        self.say("add", "churn", "boosted.onnx", "--shadow")
        reply = self.infer(id="order-7")
        prediction, chance = reply["parameters"]["prediction"], reply["outputs"][1]["data"][0]
        self.assertEqual(self.told("log", "churn", "--request", "order-7", "--version", 1)["id"], prediction)
        self.assertIn("bit-identical outputs", self.say("repeat", "churn", prediction))
        self.assertFalse(self.told("repeat", "churn", prediction, "--version", 2)["is_identical"])
        explained = self.told("explain", "churn", prediction)
        self.assertAlmostEqual(explained["base"] + sum(one["contribution"] for one in explained["contributions"]), chance, 5)
        self.assertEqual((explained["contributions"][0]["name"], explained["is_exact"]), ("months", True))
        self.infer(self.customers)
        self.assertEqual(self.told("drift", "churn")["verdict"], "stable")
        label = self.until(lambda: [one for one in self.told("compare", "churn")["outputs"] if one["rows"] == 401])[0]
        self.assertTrue(300 < label["equal_rows"] < 401, label)
        self.infer([[months, fee * 100, tickets] for months, fee, tickets in self.customers])
        drift = json.loads(self.engine("models", "drift", "churn", "--rows", 400, "--json", code=1).stdout)
        self.assertEqual([one["name"] for one in drift["inputs"] if one["is_drifted"]], ["fee"])
        self.infer([[1]], status=400)
        metrics = self.get("/metrics")
        for result, count in ("answered", 3), ("invalid", 1):
            self.assertIn(f'holdfast_model_requests_total{{model="churn",version="1",result="{result}"}} {count}\n', metrics)
        self.assertNotIn("prediction", self.infer(log=False)["parameters"])
        self.say("set", "churn", "--log-size", 0)
        self.assertNotIn("prediction", self.infer()["parameters"])
        self.assertEqual(self.say("log", "churn"), "")

    def test_models_and_their_log_outlast_a_crash_and_a_restore(self):
        self.serve()
        self.say("add", "churn", "forest.onnx")
        before = self.infer()
        self.say("prediction", "churn", before["parameters"]["prediction"])
        self.engine("backup", "all.backup")
        self.engine("restore", "all.backup", "--data", "restored")
        for data in "data", "restored":
            self.serve(data=data)
            self.assertEqual(self.infer()["outputs"], before["outputs"])
            self.assertIn("bit-identical outputs", self.say("repeat", "churn", before["parameters"]["prediction"]))
            self.assertIn("version 2 is live", self.say("add", "churn", "boosted.onnx"))
            self.assertEqual(self.infer()["model_version"], "2")

    def test_the_same_file_mends_a_damaged_copy(self):
        self.serve()
        self.say("add", "churn", "forest.onnx")
        self.stop()
        with contextlib.closing(sqlite3.connect(self.folder / "data/groups/models/tables/models.db")) as tables, tables:
            tables.execute("UPDATE model_blobs SET bytes = zeroblob(length(bytes))")
        # The corruption predates the page checksums.
        (self.folder / "data/groups/models/tables/models.db-checksums").unlink()
        self.serve()
        self.assertIn("add the same file again", self.infer(status=503)["error"])
        self.say("add", "churn", "forest.onnx", "--no-traffic")
        self.serve()
        self.assertEqual(self.infer()["model_version"], "1")


class Runtimes(Case):
    def test_a_version_keeps_its_runtime(self):
        (library,) = Path(os.environ["HOLDFAST_ONNXRUNTIME"]).glob("lib/*/site-packages/onnxruntime")
        self.serve(f"models.onnxruntime={library}")
        self.say("add", "churn", "forest.onnx")
        self.assertEqual(self.told("add", "churn", "forest.onnx", "--runtime", "onnxruntime")["version"]["runtime"], "onnxruntime")
        self.assertEqual(self.infer(self.customers)["outputs"][0], self.infer(self.customers, version=1)["outputs"][0])
        self.serve()
        self.assertIn("no runtime `onnxruntime`", self.infer(status=503)["error"])
        self.assertEqual(self.infer(version=1)["model_version"], "1")
        self.get("/v2/health/ready", status=503)
        self.until(lambda: "models-stuck" in self.get("/v1/status"))
        self.say("rollback", "churn")
        self.assertEqual(self.infer()["model_version"], "1")
        self.until(lambda: "models-stuck" not in self.get("/v1/status"))
        # Neither a canary nor a shadow that cannot be loaded holds up the live version.
        self.assertIn("cannot be loaded", self.say("shadow", "churn", 2))
        self.say("add", "churn", "boosted.onnx")
        self.say("canary", "churn", 2, "--percent", 100)
        self.assertEqual(self.infer()["model_version"], "3")
        self.get("/v2/health/ready")
        self.assertIn("continues to serve version 3", self.say("deploy", "churn", 2))
        self.assertEqual(self.infer()["model_version"], "3")
