"""The cases of ramps and of teams' own data that experiments.rs runs."""

import json
import time
import urllib.request

from cases import BUY, Case, flag

USERS = [f"u{number}" for number in range(80)]
NOON = "2026-03-02T12:00:00Z"


def values(report, metric=0):
    return [one["value"] for one in report["metrics"][metric]["variants"]]


class Rollouts(Case):
    def apply(self, *options, code=0, **flags):
        done = self.engine("flags", "apply", self.write("flags.json", {"flags": flags}), *options, code=code)
        return done.stdout + done.stderr

    def served(self, **context):
        return {user: self.evaluate("f", user, **context) for user in USERS}

    def test_a_ramp_keeps_variants_and_exclusions(self):
        self.serve()
        self.apply(f=flag("none", "old", "new", targeting={"if": [{"==": [{"var": "country"}, "XX"]}, "none", None]}))
        self.start(id="e", flag="f", variants=["old", "new"], traffic="20%", replaces=2)
        before = self.served()
        for share in "50%", "1":
            self.say("ramp", "e", share)
            self.assertEqual(set(self.served(country="XX").values()), {"none"})
            now = self.served()
            self.assertTrue(all(before[user] in ("none", now[user]) for user in USERS))
            self.assertLess(list(now.values()).count("none"), list(before.values()).count("none"))
            before = now
        self.evaluate("f", "excluded", country="XX")
        self.refuses("can only be raised", "ramp", "e", "10%")
        self.engine("flags", "off", "f")
        self.engine("flags", "on", "f")

        self.assertEqual([one["traffic"] for one in self.ask("GET", "/e")["phases"]], [0.2, 0.5, 1])
        report = self.report("e")
        self.assertEqual(sum(one["units"] for one in report["split"]["variants"]), len(USERS))
        self.assertRegex(" ".join(report["warnings"]), "raised to 50 % at .* to 100 % at .* was paused from .* until ")
        self.say("stop", "e")
        self.assertIn("which has ended", self.engine("flags", "rollback", 2, code=1).stderr)

    def test_only_the_users_of_the_replaced_rule_are_affected(self) -> None:
        def assigned(age: int) -> set[str]:
            return {
                self.say("assign", "e", user, "--context", json.dumps({"age": age})).split()[0] for user in USERS[:12]
            }

        self.serve()
        adults = flag("off", "on", targeting={"if": [{">=": [{"var": "age"}, 18]}, "on"]})
        self.apply(f=adults)
        plan = self.write("plan.json", {"id": "e", "flag": "f", "variants": ["off", "on"], "metrics": [BUY]})
        self.assertIn("2. all other users: the default variant", self.say("apply", plan))
        self.refuses("name the rule that the experiment replaces", "start", "e")
        self.refuses("has no rule 3", "start", "e", "--replaces=3")
        self.assertIn('* 1. if {">=":[{"var":"age"},18]}: `on`', self.say("start", "e", "--replaces=1"))
        self.refuses("replaces other rules", "start", "e", "--replaces=2")
        self.assertEqual([set(self.served(age=age).values()) for age in (12, 30)], [{"off"}, {"off", "on"}])
        self.say("stop", "e")
        self.assertEqual([assigned(12), assigned(30)], [{"no"}, {"off", "on"}])

        # The unchanged file does not undo the shipped control, although it is the flag's default.
        self.say("ship", "e", "off")
        self.assertIn("keeps the variant `off`", self.apply(f=adults))
        self.assertEqual(set(self.served(age=30).values()), {"off"})

        # Rule 1 now has other users.
        self.apply("--force", f=flag("off", "on", targeting={"if": [{"<": [{"var": "age"}, 21]}, "off"]}))
        self.refuses("name the rule that the experiment replaces", "ship", "e", "on")
        self.say("ship", "e", "on", "--replaces=2")
        self.assertEqual([set(self.served(age=age).values()) for age in (19, 30)], [{"off"}, {"on"}])

    def test_daily_totals_give_the_same_cuped_estimate_on_a_server_and_without(self) -> None:
        plan = {"id": "e", "variants": ["old", "new"], "start": NOON, "window": "2d"}
        plan["metrics"] = [{"name": "spent", "kind": "mean", "event": "buy", "cuped": "1d"}]
        exposures = [f"{NOON},u{n},{n % 2}" for n in range(60)]
        events = [
            f"2026-03-0{day},u{n},buy,{n // 2 + 50 * (day == 2 and n % 2)}" for n in range(60) for day in range(1, 6)
        ]
        self.write("d/plan.json", plan)
        self.write("d/exposures.csv", "\n".join(["time,unit,variant", *exposures]))
        self.write("d/events.csv", "\n".join(["date,unit,event,value", *events]))

        self.serve()
        self.start(**plan)
        self.say("exposures", "--experiment=e", "d/exposures.csv")
        self.say("events", "d/events.csv")
        for report in self.report("e"), json.loads(self.say("analyse", "d", "--json")):
            self.assertAlmostEqual(report["metrics"][0]["theta"], 2)

    def test_scheduled_phases_wait_while_the_flag_is_off(self):
        self.serve()
        self.apply(f=flag("old", "new"))
        self.engine("flags", "off", "f")
        ramp = [{"after": "1s", "traffic": "30%"}, {"after": "2s", "traffic": "60%"}]
        self.start(id="e", flag="f", variants=["old", "new"], layer="page", traffic="10%", ramp=ramp)
        time.sleep(5)
        self.assertEqual(len(self.ask("GET", "/e")["phases"]), 1)
        self.start(id="other", variants=["a", "b"], layer="page", traffic="40%")
        self.engine("flags", "on", "f")
        self.until(lambda: len(self.ask("GET", "/e")["phases"]) == 3)
        self.refuses("`other` has the next slots", "ramp", "e", "70%")

    def test_libraries_keep_the_flag_and_a_shipped_variant_stays(self):
        def growthbook():
            with urllib.request.urlopen(f"http://{self.address}/api/features/default") as response:
                return json.load(response)["features"]["f"]["rules"][0]["force"]

        self.serve()
        self.apply(f=flag("old", "new"))
        self.start(id="e", flag="f", variants=["old", "new"], traffic="1%")
        self.assertEqual(growthbook(), "old")
        self.assertIn("without the rule of experiment `e`", self.engine("flags", "clients").stdout)
        self.say("ship", "e", "new")
        self.assertEqual(growthbook(), "new")

        self.assertIn("keeps the variant `new`", self.apply(f=flag("old", "new"), other=flag("a")))
        edited = flag("old", "new", targeting={"if": [{"==": [{"var": "staff"}, True]}, "new", None]})
        self.assertIn("loses the variant `new`", self.apply(f=edited, code=1))
        self.assertIn("loses the variant `new`", self.apply(other=flag("a"), code=1))
        self.assertIn("loses the variant `new`", self.engine("flags", "rollback", 1, code=1).stderr)
        self.start(id="next", flag="f", variants=["old", "new"], traffic="0.01%")
        self.apply(f=flag("old", "new"))
        self.say("stop", "next")
        self.assertEqual(set(self.served().values()), {"new"})
        self.assertNotIn("warning", self.apply(f=flag("new", "old")))
        self.apply(f=flag("old", "new"))
        self.assertEqual(set(self.served().values()), {"old"})


class OwnData(Case):
    def test_attributes_anonymous_ids_and_queries_on_a_server_and_without(self):
        exposures = [
            {"timestamp": NOON, "anonymousId": f"a{n}", "properties": {"variant": n % 2, "plan": "ab"[n // 2]}}
            for n in range(4)
        ]
        events = [
            {"timestamp": NOON, "type": "identify", "anonymousId": "a1", "userId": "ann"},
            {"timestamp": NOON, "userId": "ann", "event": "buy", "properties": {"revenue": 8, "kind": "book"}},
            {"timestamp": NOON, "userId": "ann", "event": "buy", "properties": {"revenue": 8, "kind": "film"}},
        ]
        books = {"event": "buy", "where": {"==": [{"var": "kind"}, "book"]}}
        metrics = [{"name": name, "kind": "mean", "event": name} for name in ("buy", "books")]
        plan = {"id": "e", "variants": ["old", "new"], "segments": ["plan"], "events": {"books": books}}
        self.write("d/plan.json", {**plan, "metrics": metrics})
        self.write("d/exposures.json", exposures)
        self.write("d/events.json", events)

        self.serve()
        self.ask("POST", "/events", [{"time": NOON, "unit": "nobody", "event": "buy"}])
        self.start(**plan, metrics=metrics)
        self.say("exposures", "--experiment=e", "d/exposures.json")
        for event in events * 2:
            self.ask("POST", "/events", [event])
        for report in self.report("e"), json.loads(self.say("analyse", "d", "--json")):
            self.assertEqual(report["metrics"][2]["name"], "buy [plan = a]")
            self.assertEqual([values(report, metric) for metric in range(3)], [[0, 8], [0, 4], [0, 16]])

        self.engine("sql", "CREATE TABLE orders (placed timestamptz, customer bigint, total numeric(9, 2))")
        self.engine("sql", f"INSERT INTO orders VALUES ('{NOON}', 1, 2.5), ('{NOON}', 1, 2.5)")
        query = "SELECT placed AS occurred_at, customer AS unit, total AS value FROM orders"
        plan = {"id": "sql", "variants": ["old", "new"], "metrics": [metrics[0], BUY]}
        rejected = self.ask("POST", "", {"plan": {**plan, "events": {"buy": {"sql": "SELECT * FROM orders"}}}}, 400)
        self.assertIn("events.buy.sql must return", rejected["detail"])
        self.start(**plan, events={"buy": {"sql": query}})
        self.ask("POST", "/exposures?experiment=sql", [{"time": NOON, "unit": n, "variant": n} for n in range(2)])
        self.assertEqual([values(self.report("sql"), metric) for metric in range(2)], [[0, 5], [0, 1]])

    def test_a_table_with_one_row_per_user_in_parquet(self):
        import duckdb

        rows = "SELECT range AS user_id, ['a', 'b'][range % 2 + 1] AS variant, range % 4 = 1 AS bought FROM range(400)"
        duckdb.sql(f"COPY ({rows}) TO '{self.folder}/users.parquet'")
        report = json.loads(self.say("analyse", "users.parquet", "--metrics=bought", "--json"))
        self.assertEqual(([round(value, 9) for value in values(report)], report["decision"]), ([0, 0.5], "ship"))
        self.refuses("is not a directory", "analyse", "users.parquet", "--as-of", NOON)
