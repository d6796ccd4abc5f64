"""Ledger entries that become due together are booked as one batch, each with its own result."""

import json
import re
import urllib.request

from support import CUSTOMER, SELLER, Case, line


class Batches(Case):
    def open_shop_without_ledger(self):
        self.serve()
        self.ask("PATCH", "/seller", SELLER)
        self.ask("PATCH", "/customers/arts", CUSTOMER)

    def ledger(self, *arguments):
        return self.engine("ledger", *arguments).stdout

    def proposals(self):
        with urllib.request.urlopen(f"http://{self.address}/metrics") as response:
            return int(re.search(r"^holdfast_proposals_total (\d+)", response.read().decode(), re.MULTILINE)[1])

    def test_a_backlog_takes_few_log_entries(self):
        self.open_shop_without_ledger()
        for number in range(200):
            self.ask("PATCH", f"/customers/c{number}", CUSTOMER)
            self.issue(line(100), customer=f"c{number}")
        self.serve("ledger.enabled=true")
        self.assertEqual(self.balances()["income:sales:EUR"], -200 * 10000)
        self.assertLess(self.proposals(), 100)

    def test_each_entry_of_a_batch_has_its_own_result(self):
        self.open_shop()
        self.issue(line(100), id="first", issue_date="2025-02-01")
        self.proof("first")
        postings = json.loads(self.ledger("transaction", "invoice:first:1", "--json"))["postings"]
        sides = [
            f"--{side}={one['account']}={one[side]}" for one in postings for side in ["debit", "credit"] if side in one
        ]
        for id in ["reworded", "different"]:
            self.ledger(
                "book", f"invoice:{id}:1", *sides, "--code", 380, "--description", "By hand", "--date", "2025-03-01"
            )
        self.ledger("close", "2025-12-31")

        self.serve()
        self.issue(line(100), id="reworded", issue_date="2025-06-01")
        self.issue(line(100), id="closed", issue_date="2025-06-01")
        self.issue(line(200), id="different")
        self.issue(line(100), id="plain")
        self.serve("ledger.enabled=true")

        for id in ["reworded", "closed", "plain"]:
            self.proof(id)
        waiting = self.until(lambda: self.ask("GET", "/tasks?state=waiting")["items"])
        self.assertEqual([one["task"]["id"] for one in waiting], ["invoice:different:1"])
        self.assertIn("its id has been used with another `amount`", waiting[0]["task"]["reason"])
        journal = {one["id"]: one for one in map(json.loads, self.ledger("journal", "--json").splitlines())}
        self.assertEqual(
            sorted(journal),
            [f"invoice:{id}" for id in ["closed:1:late", "different:1", "first:1", "plain:1", "reworded:1"]],
        )
        self.assertEqual(journal["invoice:reworded:1"]["description"], "By hand")
