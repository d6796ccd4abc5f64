"""The cases that experiments.rs runs."""

import datetime
import gzip
import json
import os
import random
import shutil
import subprocess
import urllib.request
from pathlib import Path

from node import DATA, NodeCase

HERE = Path(__file__).parent
PLANS = HERE.parents[3] / "fixtures/experiments"
BUY = {"name": "buyers", "kind": "proportion", "event": "buy"}


def flag(*variants, **more):
    return {"state": "ENABLED", "variants": {name: name for name in variants}, "defaultVariant": variants[0], **more}


class Case(NodeCase):
    service = "experiments"

    def write(self, name, content):
        (self.folder / name).parent.mkdir(exist_ok=True)
        (self.folder / name).write_text(content if isinstance(content, str) else json.dumps(content))
        return name

    def start(self, replaces=None, **plan):
        self.ask("POST", "", {"plan": {"metrics": [BUY], **plan}})
        return self.ask("POST", f"/{plan['id']}/start" + (f"?replaces={replaces}" if replaces else ""))

    def report(self, name):
        return json.loads(self.say("report", name, "--json"))

    def evaluate(self, name, user, **context):
        body = json.dumps({"context": {"targetingKey": user, **context}}).encode()
        request = urllib.request.Request(f"http://{self.address}/ofrep/v1/evaluate/flags/{name}", body, {"Content-Type": "application/json"})
        return json.load(urllib.request.urlopen(request)).get("variant")

    def history(self, name, shares=(0.5, 0.5), **plan):
        """Runs an experiment of ten days in which `new` sells more."""
        chance, exposures, events = random.Random(1), ["time,unit,variant,cluster"], ["time,unit,event,value"]
        for unit in range(4000):
            time = datetime.datetime(2026, 3, 2) + datetime.timedelta(seconds=chance.randrange(864_000))
            variant = "new" if random.Random(unit // 4).random() < shares[1] else "old"
            exposures.append(f"{time}Z,{name}{unit},{variant},c{unit // 4}")
            for _ in range(3):
                if chance.random() < (0.3 if variant == "new" else 0.2):
                    events.append(f"{time + datetime.timedelta(hours=chance.randrange(-30, 80))}Z,{name}{unit},buy,{chance.randrange(9999) / 100}")
        self.start(id=name, variants=["old", "new"], window="2d", **plan)
        self.ask("POST", f"/exposures?experiment={name}", "\n".join(exposures).encode())
        self.ask("POST", "/events", "\n".join(events).encode())


class Given(Case):
    def agree(self, found, given):
        if isinstance(given, dict | list):
            for key in given if isinstance(given, dict) else range(len(given)):
                self.agree(found[key], given[key])
        else:
            self.assertAlmostEqual(found, given, delta=max(1e-6 * abs(given), 1e-12))

    def analyse(self, name):
        shutil.copytree(DATA / name, self.folder / name, copy_function=shutil.copyfile)
        (self.folder / name).chmod(0o755)
        shutil.copyfile(PLANS / f"{name}.json", self.folder / name / "plan.json")
        report, given = json.loads(self.say("analyse", name, "--json")), json.loads((DATA / name / "results.json").read_text())
        split = report["split"]
        users = {one["variant"]: one["units"] for one in split["variants"]}
        found = {**report, "users": users, "users_in_two_variants": split["units_in_two_variants"], "sample_ratio_p": split["p_value"]}
        self.agree(found, {key: given[key] for key in ["exposure_rows", "event_rows", "users", "users_in_two_variants", "sample_ratio_p"]})
        self.serve()
        self.say("apply", f"{name}/plan.json"), self.say("start", name)
        for _ in range(2):
            self.say("events", f"{name}/events.csv"), self.say("exposures", "--experiment", name, f"{name}/exposures.csv")
        self.say("stop", name)
        numbers = lambda report: [(one["variants"], [(c["absolute"], c["status"]) for c in one["comparisons"]]) for one in report["metrics"]]
        self.assertEqual(numbers(self.report(name)), numbers(report))
        return report, {one["name"]: one for one in report["metrics"]}, given

    def test_checkout(self):
        report, metrics, given = self.analyse("checkout")
        for name, expected in given["metrics"].items():
            metric = metrics[name]
            control, treatment = (one["value"] for one in metric["variants"])
            self.agree({**metric["comparisons"][0], "theta": metric["theta"], "control_mean": control, "treatment_mean": treatment}, expected)
        self.assertEqual((report["decision"], report["next"]), ("ship", "Ship `treatment`."))

    def test_search(self):
        report, metrics, given = self.analyse("search")
        for place, variant in enumerate("bc"):
            for name, expected in given["comparisons"][f"{variant}_against_a"].items():
                found = metrics[name]["comparisons"][place]
                self.agree(found, expected)
                for method, adjusted in given["adjusted_p"].items():
                    self.agree(found[f"{method}_p"], adjusted[f"{variant} {name}"])
        self.assertEqual(report["decision"], "distrust")
        self.assertRegex(self.say("analyse", "search"), "^search\nThe split is broken: `c` has 30.1 % of the units, but should have 33.3 %")


class Life(Case):
    def test_the_manual_is_followed(self):
        self.follow(HERE.parent / "README.md")
        self.assertEqual(self.evaluate("checkout", "bob"), "new")
        self.assertIn("It is too early to decide", (self.folder / "report.html").read_text())

    def test_a_flag_gives_the_variants_out_and_is_held(self):
        self.serve()
        own = flag("none", "old", "new", targeting={"if": [{"var": "staff"}, "new", None]})
        file = lambda **flags: self.write("flags.json", {"flags": flags})
        self.engine("flags", "apply", file(f=own))
        plan = {"flag": "f", "variants": ["old", "new"], "audience": {"==": [{"var": "country"}, "NL"]}, "holdout": {"name": "h", "share": "20%"}}
        self.start(id="e", replaces=2, **plan)
        got = {user: self.evaluate("f", user, country="NL") for user in map(str, range(60))}
        self.assertEqual(set(got.values()), {"none", "old", "new"})
        for user, variant in got.items():
            assigned = self.ask("GET", f"/e/assignment?unit={user}&context=%7B%22country%22:%22NL%22%7D")
            self.assertEqual(assigned["variant"] or "none", variant)
        self.assertEqual([self.evaluate("f", "x", country="DE", staff=staff) for staff in (False, True)], ["none", "new"])

        self.engine("flags", "apply", file(f=own, other=flag("a")))
        self.assertIn("running experiment `e`", self.engine("flags", "apply", file(f=flag("none", "old", "new")), code=1).stderr)
        self.assertIn("running experiment `e`", self.engine("flags", "apply", file(other=flag("a")), code=1).stderr)
        self.assertEqual(self.engine("flags", "diff", file(f=own, other=flag("a"))).stdout, "no difference\n")
        self.engine("flags", "off", "f"), self.assertFalse(self.evaluate("f", "y", country="NL"))
        self.assertIn("The flag `f` is switched off", self.say("report", "e")), self.engine("flags", "on", "f")
        self.assertEqual(got, {user: self.evaluate("f", user, country="NL") for user in got})
        self.refuses("cannot be changed or deleted", "apply", self.write("plan.json", {"id": "e", "variants": ["a", "b"], "metrics": [BUY]}))
        self.refuses("cannot be changed or deleted", "delete", "e")
        self.ask("POST", "", {"plan": {"id": "second", "metrics": [BUY], **plan}})
        self.refuses("is in use by the running experiment `e`", "start", "second", "--replaces=2")

        self.node.terminate(), self.node.wait(), self.serve()
        units = [one["units"] for one in self.report("e")["split"]["variants"]]
        self.assertEqual(units, [list(got.values()).count(variant) for variant in ("old", "new")])
        self.say("stop", "e")
        self.assertIn("`e`, which has ended", self.engine("flags", "rollback", 2, code=1).stderr)
        self.assertEqual({self.evaluate("f", user, country="NL") for user in got}, {"none"})
        self.say("ship", "e", "new")
        for user, variant in got.items():
            self.assertEqual(self.evaluate("f", user, country="NL"), "none" if variant == "none" else "new")

    def test_a_layer_has_room_for_all_units_once(self):
        self.serve()
        self.start(id="a", variants=["x", "y"], layer="page", traffic="60%")
        self.ask("POST", "", {"plan": {"id": "b", "variants": ["x", "y"], "layer": "page", "traffic": "50%", "metrics": [BUY]}})
        self.refuses("`a` has 60 %", "start", "b")
        self.say("stop", "a"), self.say("start", "b")
        self.assertRegex(self.say("list"), r"a\s+stopped.*\nb\s+running")

    def test_a_guardrail_stops_a_rollout(self):
        self.serve()
        self.engine("flags", "apply", self.write("flags.json", {"flags": {"f": flag("old", "new")}}))
        crashes = {"name": "crashes", "kind": "proportion", "event": "crash", "role": "guardrail", "better": "lower", "window": "1s", "stops": True}
        started = self.start(id="e", flag="f", variants=["old", "new"], units=200, metrics=[BUY, crashes])["started"]
        got = {user: self.ask("GET", f"/e/assignment?unit={user}")["variant"] for user in range(200)}
        self.ask("POST", "/exposures?experiment=e", [{"time": started, "unit": user, "variant": variant} for user, variant in got.items()])
        self.ask("POST", "/events", [{"time": started, "unit": user, "event": "crash"} for user in got if got[user] == "new" or user < 20])
        self.until(lambda: self.ask("GET", "/e")["state"] == "stopped")
        self.assertIn("`new` breaks the guardrail `crashes`", self.say("show", "e"))
        self.until(lambda: {self.evaluate("f", str(user)) for user in range(30)} == {"old"})
        self.assertEqual(self.report("e")["decision"], "stop")

    def test_files_are_read_as_people_export_them_or_refused_whole(self):
        self.serve()
        self.start(id="e", variants=["old", "new"], metrics=[{"name": "revenue", "kind": "mean", "event": "buy"}])
        exposures = "Zeit;User ID;Variante\n24.03.2026 10:00;ann;OLD\nZeit;User ID;Variante\n24.03.2026 10:00;bob;new\n"
        events = 'timestamp;user;event;amount\n2026-03-24T09:00:00Z;ann;buy;"1.234,50"\n2026-03-24T08:59:59Z;bob;buy;7,25\n'
        self.refuses("line 4, column user", "events", self.write("bad.csv", events + "2026-03-24T10:00:00Z;;buy;1\n"))
        self.refuses("line 5: experiment `e` has no variant `third`", "exposures", "--experiment=e", self.write("bad.csv", exposures + "24.03.2026 10:00;cy;third\n"))
        self.assertEqual(self.report("e")["exposure_rows"] + self.report("e")["event_rows"], 0)
        self.say("exposures", "--experiment=e", "--time-zone=Europe/Berlin", self.write("d/exposures.csv", exposures))
        self.say("events", self.write("events.csv", events))
        (self.folder / "d/events-1.csv.gz").write_bytes(gzip.compress(events.encode()))
        self.write("d/plan.json", self.ask("GET", "/e")["plan"])
        for report in self.report("e"), json.loads(self.say("analyse", "d", "--time-zone=Europe/Berlin", "--json")):
            self.assertEqual([one["value"] for one in report["metrics"][0]["variants"]], [1234.5, 0])

    def test_an_altered_table_is_not_blamed_on_the_client(self):
        self.serve()
        event = [{"time": "2026-03-02T10:00:00Z", "unit": "ann", "event": "buy"}]
        self.ask("POST", "/events", event)
        self.engine("sql", "ALTER TABLE experiment_events DROP COLUMN value")
        self.assertIn("experiment_events was altered", self.ask("POST", "/events", event, status=409)["detail"])

    def test_the_queries_give_the_same_values_from_the_published_tables(self):
        import duckdb
        from deltalake import DeltaTable
        from pyarrow import fs

        def register_published_tables():
            for table in "experiment_exposures", "experiment_events":
                self.engine("columns", "publish", table, table)
                # With deltalake's own file system, Arrow's threads can abort the exiting interpreter.
                files = fs.SubTreeFileSystem(str(self.folder / table), fs.LocalFileSystem())
                duck.register(table, DeltaTable(self.folder / table).to_pyarrow_table(filesystem=files))

        self.serve()
        of = lambda kind, **more: {"name": kind, "kind": kind, "event": "buy", **more}
        ratio = {"name": "basket", "kind": "ratio", "numerator": {"sum": "buy"}, "denominator": {"count": "buy"}}
        metrics = [BUY, ratio, of("retention", after="1d"), of("count", cap=2), of("quantile", quantile=0.5), of("mean", name="capped", cap="90%")]
        self.history("u", metrics=metrics + [of("mean", cuped="1d")], duration="8d")
        self.history("c", metrics=metrics + [of("mean")], cluster="company")
        duck = duckdb.connect()
        duck.sql("SET TimeZone = 'UTC'; CREATE MACRO approx_percentile(value, share) AS quantile_cont(value, share)")
        register_published_tables()
        for metric in self.report("u")["metrics"] + self.report("c")["metrics"]:
            found = {variant: value for variant, _, value, *_ in duck.sql(metric["sql"]).fetchall()}
            for one in metric["variants"]:
                self.assertAlmostEqual(found[one["variant"]], one["value"], msg=metric["sql"])

        # The sums give the same report, if that has one look.
        metrics = [BUY, ratio, of("count", cap=2)]
        for name, plan in ("su", {"metrics": metrics + [of("mean", cuped="1d")]}), ("sc", {"metrics": metrics + [of("mean")], "cluster": "company"}):
            plan |= {"method": "fixed", "duration": "8d"}
            self.history(name, **plan)
            register_published_tables()
            self.write(f"{name}/plan.json", {"id": name, "variants": ["old", "new"], "window": "2d", **plan})
            ours = self.report(name)
            (self.folder / name / "sums").mkdir()
            for metric in ours["metrics"]:
                duck.sql(metric["sql"]).write_csv(str(self.folder / name / "sums" / f"{metric['name']}.csv"))
            theirs = json.loads(self.say("analyse", name, "--json"))
            self.assertEqual(theirs["decision"], ours["decision"])
            for found, given in zip(theirs["metrics"], ours["metrics"], strict=True):
                for field in "effect", "stderr", "p_value":
                    self.assertAlmostEqual(found["comparisons"][0]["absolute"][field], given["comparisons"][0]["absolute"][field])
        self.write("sc/sums/buyers.csv", "variant,n,sum_y,sum_yy,sum_x,sum_xx,sum_xy\nold,2,9,1,2,2,9")
        self.refuses("line 2: no values have these sums", "analyse", "sc")


class Browser(Case):
    def test_the_split_comes_first_and_the_effect_is_plotted(self):
        self.serve()
        self.history("good", hypothesis="<b>Shorter</b> sells more")
        self.history("broken", shares=(0.7, 0.3))
        command = ["node", HERE / "report.mjs", os.environ["HOLDFAST_PLAYWRIGHT"], self.address, shutil.which("chromium")]
        done = subprocess.run(command, capture_output=True, text=True)
        self.assertEqual(done.returncode, 0, done.stderr)
