"""Reports, customer credit, ambiguous amounts, and the SQL tables."""

from life import day
from support import Case, line


class MonthEnd(Case):
    def test_an_ambiguous_number_is_rejected(self):
        self.open_shop()
        self.issue(line(100), id="a")
        for action in ["payments", "credit-notes"]:
            self.assertIn("ambiguous", self.ask("POST", f"/a/{action}", {"amount": 119}, status=400)["detail"])
        self.assertEqual(self.ask("POST", "/a/payments", {"amount": 11900})["open"], 0)
        self.ask("POST", "/a/refunds", {"amount": 119}, status=400)
        self.assertEqual(self.ask("POST", "/a/refunds", {"amount": "1.19"})["open"], 119)
        self.assertEqual(self.ask("POST", "/a/payments", {"amount": 119})["open"], 0)

    def test_reports_follow_the_dates(self):
        self.open_shop()
        for id in "abc":
            self.issue(line(100), id=id, issue_date=day(-50), due_days=10)
        self.say("pay", "a", "--amount", "19.00", "--date", day(-20))
        self.say("void", "b")
        self.say("credit", "c", "--amount", "11.90")

        def aged(offset):
            [total] = self.ask("GET", f"/billing/receivables?as_of={day(offset)}")["totals"]
            return [total[name] for name in ["not_due", "days_1_30", "days_31_60"]]

        self.assertEqual(
            [aged(-40), aged(-10), aged(0)],
            [["357.00", "0.00", "0.00"], ["0.00", "338.00", "0.00"], ["0.00", "0.00", "207.10"]],
        )
        self.assertRegex(self.say("receivables", "--customer", "arts"), "arts .* EUR .* 207.10")
        for since, until, net, tax in [
            (-50, -1, "300.00", "57.00"),
            (0, 0, "-110.00", "-20.90"),
            (-50, 0, "190.00", "36.10"),
        ]:
            report = self.ask("GET", f"/billing/taxes?since={day(since)}&until={day(until)}")
            self.assertEqual([(row["country"], row["net"], row["tax"]) for row in report["rates"]], [("FR", net, tax)])
            self.assertEqual([row["tax"] for row in report["accounts"]], [tax])
        self.assertIn("-20.90 EUR", self.say("taxes", "--since", day(0), "--until", day(0)))

    def test_credit_pays_later_invoices(self):
        self.open_shop()
        self.issue(line(100), id="a")
        self.say("pay", "a", "--amount", "269.00", "--allow-overpayment")
        self.assertEqual(self.issue(line(100), id="b")["open"], 11900)
        self.say("apply-credit", "b")
        self.say("set-credit-policy", "automatic")
        self.assertEqual(self.issue(line(100), id="usd", currency="USD")["open"], 11900)
        self.assertEqual(self.issue(line(100), id="c")["open"], 8800)
        self.refuses("has no credit", "apply-credit", "c")
        self.assertEqual(
            [[one["amount"] for one in self.proof(id)["payments"]] for id in "abc"],
            [[26900, -11900, -3100], [11900], [3100]],
        )
        self.assertFalse({"assets:credit-transfers:EUR", "liabilities:customer-credit:EUR"} & set(self.balances()))

    def test_sql_tables_have_decimal_amounts(self):
        self.open_shop()
        self.issue(line(100), id="a")
        self.say("pay", "a", "--amount", "19.50")
        self.engine(
            "payouts",
            "set-account",
            "main",
            "--name",
            "Shop",
            "--iban",
            "DE89370400440532013000",
            "--bic",
            "COBADEFFXXX",
        )
        self.engine("payouts", "set-rail", "sepa")
        self.engine("payouts", "create", "--amount", "12.34", "--name", "Bert", "--iban", "DE02120300000000202051")
        (self.folder / "bank.csv").write_text(f"Date,Amount,Description\n{day(0)},-7.25,Fee\n")
        self.say("statement", "bank.csv")
        self.assertRegex(
            self.engine("bank", "reconcile").stdout, "assets:receivable:EUR +99.50 EUR +agrees with open invoices"
        )
        for table, column, expected in [
            ("bank_lines", "amount", "-7.25"),
            ("invoices", "open", "99.5"),
            ("invoice_payments", "amount", "19.5"),
            ("payouts", "amount", "12.34"),
        ]:
            self.assertIn(expected, self.engine("sql", f"select sum({column}) from holdfast.{table}").stdout)
