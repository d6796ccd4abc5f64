"""A node with a seller and a customer, for each test."""

import json
import os
import subprocess
import tempfile
import time
import unittest
import urllib.error
import urllib.request
from pathlib import Path

ENGINE, DATA = os.environ["HOLDFAST_ENGINE"], Path(os.environ["DATA"])
SELLER = {
    "name": "Nordlicht Werkstatt GmbH", "street": "Hafenstraße 12", "postcode": "20457", "city": "Hamburg", "country": "DE",
    "vat_id": "DE123456789", "registration": "HRB 12345", "email": "billing@nordlicht.example",
    "iban": "DE89 3704 0044 0532 0130 00", "tax": 19,
}
CUSTOMER = {"name": "Café des Arts SARL", "street": "3 rue Neuve", "postcode": "69001", "city": "Lyon", "country": "FR", "email": "pay@arts.example"}


def line(price, **more):
    return {"name": "Item", "price": price, **more}


class Case(unittest.TestCase):
    def setUp(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder, self.node = Path(folder.name), None
        self.addCleanup(self.stop)

    def stop(self):
        if self.node:
            self.node.kill()
            self.node.wait()

    def serve(self, *settings, data="data"):
        """Starts the node, or kills it and starts it again with other settings."""
        self.stop()
        log = self.folder / "log"
        command = [ENGINE, "serve", "--data", data, "--listen", "127.0.0.1:0", "--peer-listen", "127.0.0.1:0", "--log-format", "json"]
        with log.open("w") as file:
            self.node = subprocess.Popen(command + [f"--set={one}" for one in settings], cwd=self.folder, stderr=file)
        serving = self.until(lambda: [one for one in log.read_text().split("\n")[:-1] if '"serving"' in one])
        self.address = serving[0].split('"clients":"')[1].split('"')[0]
        self.engine("status", "--ready", "--timeout", "60s")

    def open_shop(self, *settings):
        self.serve("ledger.enabled=true", *settings)
        self.ask("PATCH", "/seller", SELLER)
        self.ask("PATCH", "/customers/arts", CUSTOMER)

    def engine(self, *arguments, code=0):
        environment = {**os.environ, "HOLDFAST_ENDPOINT": getattr(self, "address", "127.0.0.1:1")}
        done = subprocess.run([ENGINE, *map(str, arguments)], cwd=self.folder, env=environment, capture_output=True, text=True, timeout=120)
        self.assertEqual(done.returncode, code, done.stdout[-2000:] + done.stderr)
        return done

    def say(self, *arguments):
        return self.engine("invoices", *arguments).stdout

    def refuses(self, words, *arguments):
        self.assertIn(words, self.engine("invoices", *arguments, code=1).stderr)

    def ask(self, method, path, body=None, status=200):
        data = body if isinstance(body, bytes | None) else json.dumps(body).encode()
        request = urllib.request.Request(f"http://{self.address}/v1/invoices{path}", data, {"Content-Type": "application/json"}, method=method)
        try:
            answer = urllib.request.urlopen(request)
        except urllib.error.HTTPError as refusal:
            answer = refusal
        with answer:
            content = answer.read()
        self.assertEqual(answer.status, status, content)
        return json.loads(content) if "json" in answer.headers.get("Content-Type", "") else content

    def issue(self, *lines, **more):
        return self.ask("POST", "", {"customer": "arts", "lines": lines, "finalize": True, **more})

    def state(self, invoice, *names):
        found = self.ask("GET", f"/{invoice}")
        return tuple(found[name] for name in names)

    def proof(self, invoice):
        """Waits until nothing is under way."""
        proof = self.until(lambda: (found := self.ask("GET", f"/{invoice}/proof"))["under_way"] == 0 and found)
        self.assertTrue(proof["books_agree"], proof)
        return proof

    def balances(self):
        """Debits less credits of the accounts that have a balance, once all is booked."""
        self.until(lambda: not any("entry" in one["task"]["work"] for one in self.ask("GET", "/tasks")["items"]))
        accounts = map(json.loads, self.engine("ledger", "accounts", "--json").stdout.splitlines())
        sums = {one["name"]: int(one["debits_posted"]) - int(one["credits_posted"]) for one in accounts}
        return {name: amount for name, amount in sums.items() if amount}

    def until(self, is_done):
        deadline = time.monotonic() + 90
        while not (result := is_done()):
            self.assertLess(time.monotonic(), deadline, "it does not happen")
            time.sleep(0.05)
        return result
