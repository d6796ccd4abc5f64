"""Runs TPC-H and an experiment's queries in Trino, on the tables that a node publishes to SeaweedFS.

Usage: trino.py ENGINE WEED TRINO_SERVER TPCHGEN QUERIES.json SCALE_FACTOR
"""

import csv
import datetime
import io
import json
import math
import random
import re
import sys
from decimal import Decimal
from pathlib import Path
from urllib.parse import urlsplit

from cluster import HOST, Failure, Json, Retry
from sandbox import ROOT, Sandbox, check_equal, passed, request, suite, until
from services import Cluster, Seaweed

TPCH = ["customer", "lineitem", "nation", "orders", "part", "partsupp", "region", "supplier"]
EXPERIMENT = ["experiment_exposures", "experiment_events"]
MAX_REWRITTEN = 0.05
# Values at which a wrong statistic would make Trino skip a file.
EXTREMES = {
    "bigint": ["-9223372036854775807", "9223372036854775807"],
    "decimal(38,2)": ["-0.01", "123456789012345678901234.56"],
    "double precision": ["-0.1", "1e300"],
    "date": ["0001-01-01", "9999-12-31"],
    "varchar": ["", "z" * 40, "ü" * 31 + "😀😀"],
}


class Trino:
    """A coordinator and a worker, with the Delta Lake catalogue `lake`."""

    def __init__(self, sandbox: Sandbox, program: str, s3: Seaweed) -> None:
        prefix = Path(program).parents[1]
        home = prefix / "opt/trino-server"
        catalog = {
            "connector.name": "delta_lake",
            "hive.metastore": "file",
            "hive.metastore.catalog.dir": "s3://lake/metastore",
            "delta.register-table-procedure.enabled": "true",
            "fs.native-s3.enabled": "true",
            "s3.endpoint": f"http://{s3.address}",
            "s3.region": "us-east-1",
            "s3.path-style-access": "true",
            "s3.aws-access-key": s3.KEY,
            "s3.aws-secret-key": s3.SECRET,
        }
        file = sandbox.write("trino/catalog/lake.properties", "".join(f"{k}={v}\n" for k, v in catalog.items()))
        plugins = sandbox.directory / "trino/plugin"
        plugins.mkdir()
        (plugins / "delta-lake").symlink_to(home / "plugin/delta-lake")

        ports = {"coordinator": sandbox.port(), "worker": sandbox.port()}
        self.address = f"{HOST}:{ports['coordinator']}"
        for name, port in ports.items():
            properties = {
                "coordinator": str(name == "coordinator").lower(),
                "node.id": name,
                "node.environment": "conformance",
                "node.bind-ip": HOST,
                "node.internal-address": HOST,
                "http-server.http.port": port,
                "http-server.log.enabled": "false",
                "discovery.uri": f"http://{self.address}",
                "catalog.config-dir": file.parent,
                "plugin.dir": plugins,
            }
            options = [
                "-Xmx3G",
                "-XX:TieredStopAtLevel=1",
                "-Djdk.attach.allowAttachSelf=true",
                "-Dfile.encoding=UTF-8",
            ]
            options += [f"-D{key}={value}" for key, value in properties.items()]
            sandbox.start(name, [prefix / "bin/java", *options, "-cp", home / "lib/*", "io.trino.server.TrinoServer"])
        nodes = "SELECT count(*) FROM system.runtime.nodes WHERE state = 'active'"
        until("Trino", lambda: self.query(nodes, Retry)[1] == [[2]], 600)
        self.query("CREATE SCHEMA lake.public")

    def query(self, sql: str, error: type[Exception] = Failure) -> tuple[list[Json], list[list[Json]]]:
        """Returns the columns and the rows of a result."""
        session = {"User": "conformance", "Catalog": "lake", "Schema": "public", "Time-Zone": "UTC"}
        headers = {f"X-Trino-{name}": value for name, value in session.items()}
        status, page = request(self.address, "POST", "/v1/statement", sql.encode(), headers=headers)
        rows = []
        while status == 200 and "error" not in page:
            rows += page.get("data", [])
            if "nextUri" not in page:
                return page.get("columns", []), rows
            status, page = request(self.address, "GET", urlsplit(page["nextUri"]).path, headers=headers)
        raise error(f"Trino: {sql:.200}: {page['error']['message'] if status == 200 else status}")

    def register(self, table: str) -> None:
        call = f"CALL lake.system.register_table('public', '{table}', 's3://lake/public/{table}')"
        until(f"the first version of {table}", lambda: self.query(call, Retry))

    def wait_for(self, cluster: Cluster, sql: str) -> None:
        """Waits until a query has the same result as in the cluster."""
        expected = cluster.rows(sql)
        until(sql, lambda: self.query(sql)[1] == expected, 300)


def is_same(ours: Json, theirs: Json, column: Json) -> bool:
    if ours is None or theirs is None or not column["type"].startswith(("decimal", "double")):
        return bool(ours == theirs)
    if column["type"] == "double":
        return math.isclose(float(ours), theirs, rel_tol=1e-9)
    # Trino rounds a quotient or an average to the scale of its inputs.
    unit = Decimal(1).scaleb(-column["typeSignature"]["arguments"][1]["value"])
    return abs(Decimal(str(ours)) - Decimal(theirs)) <= unit / 2


def test_tpch(cluster: Cluster, trino: Trino, queries: list[Json]) -> None:
    check_equal("number of queries", len(queries), 22)
    for query in queries:
        sql = query["sql"].strip().rstrip(";")
        (columns, rows), expected = trino.query(sql), cluster.rows(sql)
        check_equal(f"rows of query {query['query']}", len(rows), len(expected))
        for ours, theirs in zip(expected, rows, strict=True):
            if not all(is_same(*cell) for cell in zip(ours, theirs, columns, strict=True)):
                raise Failure(f"query {query['query']}: Holdfast has {ours}, Trino {theirs}")
    passed("the 22 queries of TPC-H have the same results")


def test_small_change(cluster: Cluster, trino: Trino, s3: Seaweed) -> None:
    before = s3.sizes("lake/public/lineitem")
    [[rows]] = cluster.rows("SELECT count(*) FROM lineitem")
    [[first]] = cluster.rows(f"SELECT l_orderkey FROM lineitem ORDER BY l_orderkey DESC OFFSET {rows // 100} LIMIT 1")
    cluster.run("sql", f"UPDATE lineitem SET l_comment = 'changed' WHERE l_orderkey >= {first}")
    trino.wait_for(cluster, "SELECT count(*), count(*) FILTER (WHERE l_comment = 'changed') FROM lineitem")

    uploaded = sum(size for name, size in s3.sizes("lake/public/lineitem").items() if name not in before)
    share = uploaded / sum(before.values())
    summary = f"a change to the newest 1 % of lineitem uploads {share:.1%} of its {sum(before.values()) / 1e6:.0f} MB"
    if not 0 < share <= MAX_REWRITTEN:
        raise Failure(summary)
    passed(summary)


def test_statistics(cluster: Cluster, trino: Trino, s3: Seaweed) -> None:
    cases = [(f"c{number}", kind, value) for number, kind in enumerate(EXTREMES) for value in EXTREMES[kind]]
    for column, kind, value in cases:
        cluster.run("sql", f"INSERT INTO extremes ({column}) VALUES ('{value}')")
        trino.wait_for(cluster, "SELECT count(*) FROM extremes")
        sql = f"SELECT count(*) FROM extremes WHERE {column} = CAST('{value}' AS {kind})"
        check_equal(sql, trino.query(sql)[1], [[1]])

    # From here on, the first entries are only in the checkpoint.
    check_equal("a checkpoint exists", "_last_checkpoint" in s3.sizes("lake/public/extremes/_delta_log"), True)
    request(s3.filer, "DELETE", f"/buckets/lake/public/extremes/_delta_log/{0:020}.json")
    trino.query("CALL lake.system.register_table('public', 'checkpointed', 's3://lake/public/extremes')")
    for column, kind, value in cases:
        sql = f"SELECT count(*) FROM checkpointed WHERE {column} = CAST('{value}' AS {kind})"
        check_equal(sql, trino.query(sql)[1], [[1]])
    passed("file statistics and checkpoints hide no row")


def load_experiment(sandbox: Sandbox, cluster: Cluster) -> None:
    rng, start = random.Random(1), datetime.datetime(2025, 3, 1, tzinfo=datetime.UTC)
    exposures, events = ["time,unit,variant"], ["time,unit,event,value,id"]
    for unit in range(4000):
        variant, appetite = rng.choice(["control", "treatment"]), rng.random()
        exposed_at = start + datetime.timedelta(seconds=rng.randrange(10 * 86400))
        exposures.append(f"{exposed_at.isoformat()},u{unit},{variant}")
        for _ in range(rng.randrange(12)):
            time = exposed_at + datetime.timedelta(seconds=rng.randrange(-20 * 86400, 10 * 86400))
            buys = rng.random() < appetite * (0.8 if variant == "treatment" and time > exposed_at else 0.5)
            event = f"purchase,{rng.uniform(5, 90):.2f}" if buys else "visit,"
            events += [f"{time.isoformat()},u{unit},{event},e{len(events)}"] * rng.choice([1, 1, 1, 2])

    plan = json.loads((ROOT / "fixtures/experiments/checkout.json").read_text())
    plan |= {"start": start.isoformat(), "duration": "10d"}
    cluster.run("experiments", "apply", sandbox.write("checkout/plan.json", json.dumps(plan)))
    cluster.run("experiments", "start", "checkout")
    cluster.run("experiments", "exposures", "--experiment=checkout", sandbox.write("a.csv", "\n".join(exposures)))
    cluster.run("experiments", "events", sandbox.write("b.csv", "\n".join(events)))


def numbers_of(value: Json, path: str = "") -> dict[str, float]:
    if isinstance(value, dict | list):
        members = value.items() if isinstance(value, dict) else enumerate(value)
        return {key: number for name, member in members for key, number in numbers_of(member, f"{path}/{name}").items()}
    return {path: value} if isinstance(value, int | float) else {}


def test_experiment(sandbox: Sandbox, cluster: Cluster, trino: Trino) -> None:
    queries = re.findall(r"^-- (\w+)\n(.*?);$", cluster.run("experiments", "report", "checkout", "--sql"), re.M | re.S)
    check_equal("number of queries", len(queries), 5)
    for metric, sql in queries:
        (columns, rows), text = trino.query(sql), io.StringIO()
        csv.writer(text).writerows([[column["name"] for column in columns], *rows])
        sandbox.write(f"checkout/sums/{metric}.csv", text.getvalue())

    ours = json.loads(cluster.run("experiments", "report", "checkout", "--json"))
    theirs = json.loads(sandbox.run(cluster.engine, "experiments", "analyse", "checkout", "--json"))
    check_equal("the decision", theirs["decision"], ours["decision"])
    expected, actual = numbers_of(ours["metrics"]), numbers_of(theirs["metrics"])
    for path, number in expected.items():
        # The sums are those of the last look.
        if "/looks/" in path or path.endswith("lowest_sequential_p"):
            continue
        if not math.isclose(actual.get(path, math.nan), number, rel_tol=1e-6):
            raise Failure(f"{path} is {actual.get(path)} from the sums, but {number} from the events")
    passed("the report from Trino's sums has the same effects, intervals and recommendation")


def main(engine: str, weed: str, trino_server: str, tpchgen: str, queries: str, scale_factor: str) -> None:
    with suite() as sandbox:
        s3 = Seaweed(sandbox, weed, "lake")
        tables = [*TPCH, *EXPERIMENT, "extremes"]
        settings = {"publish.directory": "s3://lake", "publish.tables": tables, "publish.interval": "1s"}
        cluster = Cluster(sandbox, engine, "node", 1, settings)
        sandbox.run(tpchgen, "parquet", "--scale-factor", scale_factor, "--output-dir", "tpch")
        cluster.run("columns", "import", *(f"tpch/{table}.parquet" for table in TPCH))
        columns = ", ".join(f"c{number} {kind}" for number, kind in enumerate(EXTREMES))
        cluster.run("sql", f"CREATE TABLE extremes ({columns})")
        load_experiment(sandbox, cluster)

        trino = Trino(sandbox, trino_server, s3)
        for table in tables:
            trino.register(table)
            trino.wait_for(cluster, f"SELECT count(*) FROM {table}")
        test_experiment(sandbox, cluster, trino)
        test_statistics(cluster, trino, s3)
        test_small_change(cluster, trino, s3)
        test_tpch(cluster, trino, json.loads(Path(queries).read_text()))


if __name__ == "__main__":
    main(*sys.argv[1:])
