"""The cases that flags/sdks.rs runs."""

import json
import os
import shutil
import subprocess
import time
import urllib.error
import urllib.request
from pathlib import Path

from node import NodeCase

HERE = Path(__file__).parent
ID = 1234567890123456789


def switch(targeting=None):
    return {"variants": {"on": True, "off": False}, "defaultVariant": "off", "targeting": targeting}


FLAGS = {
    "beta": switch({"if": [{"in": [{"var": "targetingKey"}, [7, ID]]}, "on", "off"]}),
    "color": {
        "variants": {"red": "ff0000", "blue": "0000ff"},
        "defaultVariant": "blue",
        "targeting": {"if": [{"==": [{"var": "country"}, "NL"]}, "red", None]},
    },
}


class Case(NodeCase):
    service = "flags"

    def file(self, content):
        (self.folder / "flags.json").write_text(json.dumps(content))
        return "flags.json"

    def fetch(self, path, body=None, key=None):
        headers = {"Content-Type": "application/json", **({"Authorization": key} if key else {})}
        request = urllib.request.Request(f"http://{self.address}{path}", body and json.dumps(body).encode(), headers)
        try:
            answer = urllib.request.urlopen(request)
        except urllib.error.HTTPError as rejection:
            answer = rejection
        with answer:
            return answer.status, json.loads(answer.read() or "null")

    def serve_with_keys(self):
        """Starts a node that has FLAGS. Returns an administrator's key and a public one."""
        made = json.loads(self.engine("keys", "new", "--scope", "*", "--json").stdout)
        table = f'[[auth.keys]]\nid = "{made["id"]}"\nhash = "{made["hash"]}"\nscopes = ["*"]\n'
        (self.folder / "keys.toml").write_text('[http]\norigins = ["*"]\n[auth]\nmode = "keys"\n' + table)
        admin = made["key"]
        self.serve(config="keys.toml", key=admin)
        self.engine("flags", "apply", self.file({"flags": FLAGS}), key=admin)
        public = self.engine("keys", "create", "--name", "page", "--scope", "flags:evaluate", "--json", key=admin)
        return admin, json.loads(public.stdout)["key"]

    def run_node(self, script, *arguments):
        command = ["node", HERE / script, os.environ["HOLDFAST_FLAGS_BROWSER"], self.address, *arguments]
        done = subprocess.run(command, capture_output=True, text=True, timeout=300, check=False)
        self.assertEqual(done.returncode, 0, done.stderr)


class Workflow(Case):
    def test_a_flag_is_not_taken_from_a_library_without_confirmation(self):
        self.serve()
        self.say("create", "f")
        self.say("percentage", "f", "on", 10)
        self.say("rollback", 1)
        self.fetch("/api/client/features")
        split = self.file({"flags": {"f": switch({"fractional": [["on", 10], ["off", 90]]})}})
        for change in ["apply", split], ["propose", split], ["rollback", 2], ["percentage", "f", "on", 20]:
            self.refuses("flag `f` is withheld from Unleash", *change)
        self.assertEqual(len(self.fetch("/api/client/features")[1]["features"]), 1)
        self.assertIn("is withheld from Unleash", self.say("apply", split, "--force"))
        self.assertNotIn("withheld", self.say("percentage", "f", "on", 20))

    def test_evaluations_are_counted_and_stale_flags_listed(self):
        self.serve()
        self.say("apply", self.file({"flags": {**FLAGS, "dead": switch(), "constant": switch()}}))
        self.fetch("/ofrep/v1/evaluate/flags", {"context": {}})
        self.assertIn("not been counted for the whole period", self.say("stale"))
        time.sleep(6)
        for user in 7, 8, 9:
            self.fetch("/ofrep/v1/evaluate/flags/beta", {"context": {"targetingKey": user}})
        toggles = {"constant": {"no": 5}, "color": {"yes": 3, "variants": {"red": 2, "blue": 1}}, "unknown": {"yes": 1}}
        self.fetch("/api/client/metrics", {"bucket": {"toggles": toggles}})
        stale = self.ask("GET", "/stale?period=5s")["flags"]
        self.assertEqual(
            stale, [{"flag": "constant", "reason": "always `off`"}, {"flag": "dead", "reason": "not evaluated"}]
        )
        self.serve()
        counts = [
            (one["flag"], one["variant"], one["evaluations"], one["bulk_evaluations"])
            for one in self.ask("GET", "/usage")["variants"]
        ]
        self.assertEqual(
            counts,
            [
                ("beta", "off", 2, 1),
                ("beta", "on", 1, 0),
                ("color", "blue", 1, 1),
                ("color", "red", 2, 0),
                ("constant", "off", 5, 1),
                ("dead", "off", 0, 1),
            ],
        )

    def test_unleash_projects_filter_features(self):
        self.serve()
        features = [{"name": name, "project": name, "enabled": True} for name in ("shop", "mail", "default")]
        self.say("apply", self.file({"features": features}))
        for query, names in [("project=shop", ["shop"]), ("project=default&project=mail", ["mail", "default"])]:
            found = self.fetch(f"/api/client/features?{query}")[1]["features"]
            self.assertEqual([one["name"] for one in found], names)
        self.assertEqual(self.fetch("/api/client/features?project=shpo")[0], 404)

    def test_a_public_key_reads_no_rules(self):
        _, key = self.serve_with_keys()
        for path in [
            "/api/client/features",
            "/api/client/features/beta",
            "/api/client/delta",
            "/api/features/default",
            "/v1/flags/definition",
            "/v1/flags/explain/beta",
            "/v1/flags/usage",
        ]:
            self.assertEqual(self.fetch(path, key=key)[0], 403, path)
        self.assertEqual(self.fetch("/api/frontend", key=key)[0], 200)
        self.assertEqual(self.fetch("/api/frontend")[0], 401)


class Sdks(Case):
    def test_each_evaluates_and_follows_changes(self):
        self.run_node("browser_sdks.mjs", *self.serve_with_keys())


class Chromium(Case):
    def test_a_page_on_another_origin_follows_changes(self):
        self.run_node(
            "chromium.mjs", os.environ["HOLDFAST_PLAYWRIGHT"], shutil.which("chromium"), *self.serve_with_keys()
        )

    def test_the_console_creates_a_flag_and_rolls_it_out(self):
        self.serve()
        self.run_node("chromium.mjs", os.environ["HOLDFAST_PLAYWRIGHT"], shutil.which("chromium"))
        self.assertIn('[["on",25],["off",75]]', self.say("show"))
