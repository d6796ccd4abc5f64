"""Adds a model's predictions to a table, with Spark's executors as clients of the cluster.

    spark-submit spark_predict.py http://node1:7480,http://node2:7480 churn months,fee,tickets INPUT.csv OUTPUT

If the cluster needs an API key, set HOLDFAST_API_KEY for the driver.
"""

import importlib
import itertools
import json
import os
import random
import sys
import time
from collections.abc import Iterator
from dataclasses import dataclass
from http.client import HTTPException
from typing import Any
from urllib.error import HTTPError
from urllib.request import Request, urlopen

BATCH_ROWS = 256
ATTEMPTS = 8


@dataclass
class Cluster:
    urls: list[str]
    api_key: str | None

    def call(self, path: str, body: Any = None) -> Any:
        """Retries at the next node while the error is transient. A prediction has no effect besides its log entry."""
        headers = {"Content-Type": "application/json"}
        if self.api_key:
            headers["Authorization"] = f"Bearer {self.api_key}"
        data = None if body is None else json.dumps(body).encode()
        first = random.randrange(len(self.urls))
        for attempt in range(ATTEMPTS):
            url = self.urls[(first + attempt) % len(self.urls)] + path
            try:
                with urlopen(Request(url, data, headers), timeout=60) as response:
                    return json.load(response)
            except HTTPError as error:
                reason = f"{error.code} {error.read().decode()}"
                if error.code not in (429, 503, 504):
                    break
            except (OSError, HTTPException) as error:
                reason = repr(error)
            time.sleep(0.1 * 2**attempt)
        raise RuntimeError(f"{url}: {reason}")


def predict(cluster: Cluster, path: str, columns: list[str], rows: Iterator[Any]) -> Iterator[tuple[Any, ...]]:
    while batch := list(itertools.islice(rows, BATCH_ROWS)):
        data = [None if row[name] is None else float(row[name]) for row in batch for name in columns]
        tensor = {"name": "input-0", "datatype": "FP64", "shape": [len(batch), len(columns)], "data": data}
        outputs = cluster.call(path, {"inputs": [tensor]})["outputs"]
        widths = [len(output["data"]) // len(batch) for output in outputs]
        for index, row in enumerate(batch):
            prediction = {
                output["name"]: output["data"][index * width : (index + 1) * width]
                for output, width in zip(outputs, widths, strict=True)
            }
            yield *row, json.dumps(prediction)


def main(urls: str, model: str, columns: str, source: str, output: str) -> None:
    cluster = Cluster(urls.split(","), os.environ.get("HOLDFAST_API_KEY"))
    # All rows get the same version, even if another is deployed while the job runs.
    version = cluster.call(f"/v1/models/{model}")["model"]["live"]
    path = f"/v2/models/{model}/versions/{version}/infer"

    spark = importlib.import_module("pyspark.sql").SparkSession.builder.getOrCreate()
    table = spark.read.csv(source, header=True)
    rows = table.rdd.mapPartitions(lambda rows: predict(cluster, path, columns.split(","), rows))
    spark.createDataFrame(rows, table.schema.add("prediction", "string")).write.json(output)


if __name__ == "__main__":
    main(*sys.argv[1:])
