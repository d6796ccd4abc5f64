"""Runs the manual's batch prediction on two Spark executors, against three nodes of which one is down.

Usage: spark.py ENGINE JAVA, in a Python that has pyspark
"""

import csv
import json
import math
import sys
from pathlib import Path

from cluster import HOST, Failure, Json
from sandbox import ROOT, Sandbox, check_equal, passed, suite
from services import Cluster

CHURN = ROOT / "fixtures/churn"
JOB = ROOT / "engine/services/models/examples/spark_predict.py"
COPIES = 50
PARTITIONS = 8


def json_lines(files: list[Path]) -> list[Json]:
    return [json.loads(line) for file in files for line in file.read_text().splitlines()]


def submit(sandbox: Sandbox, java: str, *arguments: object) -> None:
    (sandbox.directory / "events").mkdir()
    settings = {
        "eventLog.enabled": "true",
        "eventLog.compress": "false",
        "eventLog.dir": sandbox.directory / "events",
        "local.dir": sandbox.directory,
        "sql.files.minPartitionNum": PARTITIONS,
        "sql.files.openCostInBytes": 0,
        "scheduler.minRegisteredResourcesRatio": 1,
        "scheduler.maxRegisteredResourcesWaitingTime": "5min",
        "cores.max": 2,
        "ui.enabled": "false",
    }
    [home] = Path(sys.prefix).glob("lib/*/site-packages/pyspark")
    variables = {
        "JAVA_HOME": str(Path(java).resolve().parents[1]),
        "PYSPARK_PYTHON": sys.executable,
        "SPARK_HOME": str(home),
        "SPARK_LOCAL_IP": HOST,
        "SPARK_LOCAL_HOSTNAME": HOST,
        "SPARK_SCALA_VERSION": "2.13",
    }
    options = [word for key, value in settings.items() for word in ("--conf", f"spark.{key}={value}")]
    # Each executor is a process with one core and 1 GB.
    master = "--master=local-cluster[2,1,1024]"
    sandbox.run(home / "bin/spark-submit", master, *options, JOB, *arguments, variables=variables)


def main(engine: str, java: str) -> None:
    with suite() as sandbox:
        cluster = Cluster(sandbox, engine, "node", 3)
        cluster.run("models", "add", "churn", CHURN / "forest.onnx")
        cluster.run("models", "add", "churn", CHURN / "boosted.onnx", "--canary=50")
        cluster.leader().kill()

        header, *lines = (CHURN / "customers.csv").read_text().splitlines()
        customers = sandbox.write("customers.csv", "\n".join([header, *lines * COPIES]))
        urls = ",".join(f"http://{address}" for address in cluster.addresses)
        submit(sandbox, java, urls, "churn", "months,fee,tickets", customers, "predictions")

        with (CHURN / "customers.predictions.csv").open() as file:
            expected = {row["customer"]: row for row in csv.DictReader(file)}
        rows = json_lines(list(sandbox.directory.glob("predictions/part-*.json")))
        check_equal("the rows", sorted(row["customer"] for row in rows), sorted([*expected] * COPIES))
        for row in rows:
            prediction, reference = json.loads(row["prediction"]), expected[row["customer"]]
            leaves = float(reference["output_probability_leaves"])
            is_close = math.isclose(prediction["output_probability"][0], leaves, rel_tol=1e-6)
            if prediction["output_label"] != [reference["output_label"]] or not is_close:
                raise Failure(f"expected {reference}, got {row}")

        events = json_lines(list(sandbox.directory.glob("events/*/events_*")))
        tasks = [event for event in events if event["Event"] == "SparkListenerTaskEnd"]
        writers = [task for task in tasks if task["Task Metrics"]["Output Metrics"]["Records Written"]]
        check_equal("executors with predictions", len({task["Task Info"]["Executor ID"] for task in writers}), 2)
        passed(f"two executors make {len(rows):,} predictions with the live version")


if __name__ == "__main__":
    main(*sys.argv[1:])
