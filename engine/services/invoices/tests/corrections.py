"""Documents that arrive after their period was closed, and the limits of credit notes."""

import json

from life import day
from support import Case, line


class ClosedPeriods(Case):
    def reports(self, since, until):
        taxes = self.ask("GET", f"/billing/taxes?since={day(since)}&until={day(until)}")
        aged = self.ask("GET", f"/billing/receivables?as_of={day(until)}")
        return [
            [row[name] for row in rows]
            for name, rows in [("tax", taxes["rates"]), ("tax", taxes["accounts"]), ("open", aged["totals"])]
        ]

    def test_late_documents_count_in_the_open_period(self):
        self.open_shop()
        self.issue(line(100), id="a", issue_date=day(-20))
        self.balances()
        self.engine("ledger", "close", day(-4))
        filed = self.reports(-35, -4)
        self.assertEqual(filed, [["19.00"], ["19.00"], ["119.00"]])

        self.issue(line(1000), id="late", issue_date=day(-10))
        self.issue(line(500), id="void", issue_date=day(-4))
        self.issue(line(0, tax=7), issue_date=day(-10))
        self.say("void", "void")
        self.say("credit", "a", "--amount", "11.90", "--issue-date", day(-15))
        self.say("pay", "a", "--amount", "7.10", "--date", day(-12))
        self.assertEqual(self.reports(-35, -4), filed)
        self.balances()
        self.assertEqual(self.reports(-35, -4), filed)
        self.assertEqual(self.reports(-3, 0), [["188.10"], ["188.10"], ["1290.00"]])

        [entry] = self.proof("late")["entries"]
        booked = json.loads(self.engine("ledger", "transaction", entry["id"] + ":late", "--json").stdout)
        self.assertEqual(entry["entry"]["date"], booked["date"])
        self.assertIn(f"moved from {day(-10)}", self.say("prove", "late"))
        self.assertEqual(self.state("late", "issue_date"), (day(-10),))

    def test_an_entry_that_is_queued_at_the_close_is_in_one_period(self):
        self.open_shop()
        self.issue(line(100), issue_date=day(-20))
        self.balances()
        self.serve()
        self.issue(line(1000), issue_date=day(-10))
        self.serve("ledger.enabled=true", "invoices.enabled=false")
        self.engine("ledger", "close", day(-4))
        expected = [[["19.00"], ["19.00"], ["119.00"]], [["190.00"], ["190.00"], ["1309.00"]]]
        self.assertEqual([self.reports(-35, -4), self.reports(-3, 0)], expected)
        self.assertEqual(self.accounts()["liabilities:vat:EUR:19"], -1900)

        self.serve("ledger.enabled=true")
        self.assertEqual(self.balances()["liabilities:vat:EUR:19"], -20900)
        self.assertEqual([self.reports(-35, -4), self.reports(-3, 0)], expected)


class CreditedLines(Case):
    def credit(self, invoice, *lines, status=200, **more):
        return self.ask("POST", f"/{invoice}/credit-notes", {"lines": lines, **more}, status=status)

    def test_a_line_is_credited_at_most_once(self):
        self.open_shop()
        chair, table = line(100, name="Chair", quantity=2), line(4000, name="Table")
        for index, (accepted, rejected) in enumerate(
            [
                ([{"line": 1}], [{"line": 1, "quantity": 1}]),
                ([{"line": 1, "quantity": "1.5"}], [{"name": "chair", "quantity": 1}]),
                ([{"line": 2, "price": 1}], [{"line": 1}, {"line": 1}]),
                ([{"line": 1, "price": 200}], [{"line": 1, "price": "0.01"}]),
                ([{"line": 1, "price": 10}], [{"line": 1}]),
                ([{"line": 1, "quantity": 1}], [{"line": 1, "quantity": 3, "price": 40}]),
            ]
        ):
            id = f"i{index}"
            self.issue(chair, table, id=id)
            first = self.credit(id, *accepted, id=f"c{index}")
            self.assertIn("line 1 (Chair)", self.credit(id, *rejected, status=409)["detail"])
            self.assertEqual(self.credit(id, *accepted, id=f"c{index}"), first)
            self.assertEqual(first["number"][-1], str(index + 1))
            self.assertEqual(self.proof(id)["invoice"]["credited"], first["total"])

    def test_equal_names_discounts_and_rounding(self):
        self.open_shop()
        self.issue(line(100), line(100), line(900), line(-20), id="a", discounts=[{"percent": 10}])
        self.credit("a", {"line": 1, "price": "90.01"}, status=409)
        self.credit("a", {"line": 4, "quantity": 1}, status=409)
        self.credit("a", {"line": 2}, {"line": 4})
        self.credit("a", {"line": 2}, status=409)
        self.credit("a", {"line": 3}, {"line": 4}, status=409)
        self.credit("a", {"line": 1, "price": 90})

        self.issue(line("0.335", quantity=3), line(100), id="b")
        for status in [200, 200, 200, 409]:
            self.credit("b", {"line": 1, "quantity": 1}, status=status)
