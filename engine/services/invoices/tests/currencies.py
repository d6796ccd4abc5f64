"""The home currency: payments in another currency, and the reports."""

import json

from life import day
from support import Case, line


class Shop(Case):
    def ledger(self, *arguments):
        return self.engine("ledger", *arguments).stdout

    def ledger_refuses(self, words, *arguments):
        self.assertIn(words, self.engine("ledger", *arguments, code=1).stderr)

    def open_abroad(self):
        """The dollar is worth 0.90 from 40 days ago, and 0.88 from 10 days ago."""
        self.open_shop()
        self.ledger("set-home-currency", "EUR")
        self.ledger("set-rate", "USD", day(-40), "--rate", "0.90")
        self.ledger("set-rate", "USD", day(-10), "--rate", "0.88")

    def dollars(self, id, price=1000, tax="export", offset=-30):
        return self.issue(line(price, tax=tax), id=id, currency="USD", issue_date=day(offset))

    def trial_balance(self, *arguments):
        self.balances()
        report = json.loads(self.ledger("trial-balance", "--home", "--json", *arguments))
        self.assertEqual((report["currency"], report["debit"]), ("EUR", report["credit"]))
        return {row["account"]: int(row["debit"]) - int(row["credit"]) for row in report["accounts"]}

    def net_income(self, since, until):
        report = self.ledger("income-statement", "--home", "--from", day(since), "--until", day(until), "--json")
        return int(json.loads(report)["net"])

    def taxes(self, since, until):
        self.balances()
        report = self.ask("GET", f"/billing/taxes?since={day(since)}&until={day(until)}&home=true")
        self.assertLessEqual({row["currency"] for row in report["rates"] + report["accounts"]}, {"EUR"})
        return [(row["net"], row["tax"]) for row in report["rates"]], [row["tax"] for row in report["accounts"]]

    def bank_line(self, amount, text="Transfer"):
        (self.folder / "bank.csv").write_text(f"Date,Amount,Description\n{day(-2)},{amount},{text}\n")
        self.engine("bank", "import", "bank.csv")
        lines = map(json.loads, self.engine("bank", "lines", "--json").stdout.splitlines())
        return next(one["id"] for one in lines if one["text"] == text)

    def assign(self, *arguments, code=0):
        return self.engine("bank", "assign", *arguments, code=code).stderr

    def reconciled(self):
        self.balances()
        self.engine("bank", "reconcile")
        return self.balances()


class Payments(Shop):
    def test_the_exchange_difference_is_booked_and_refunded(self):
        self.open_abroad()
        self.dollars("a")
        before = self.balances()
        for _ in range(2):
            self.say("pay", "a", "--id", "p", "--amount", "875.00", "--currency", "EUR")
        self.refuses("already used", "pay", "a", "--id", "p", "--amount", "876.00", "--currency", "EUR")
        self.assertEqual(self.state("a", "status", "paid"), ("paid", 100000))
        self.assertEqual(
            self.balances(),
            {
                "income:sales:USD": -100000,
                "equity:conversion:USD": 100000,
                "equity:conversion:EUR": -90000,
                "assets:bank:EUR": 87500,
                "expenses:exchange-losses:EUR": 2500,
            },
        )
        self.assertEqual(
            self.trial_balance(),
            {"income:sales:USD": -90000, "assets:bank:EUR": 87500, "expenses:exchange-losses:EUR": 2500},
        )
        self.proof("a")

        self.refuses("was paid in EUR", "refund", "a", "--amount", "1000.00")
        self.say("refund", "a", "--amount", "875.00", "--currency", "EUR")
        self.assertEqual(self.balances(), before)
        self.proof("a")

    def test_nothing_is_guessed(self):
        self.open_shop()
        self.dollars("a")
        pay = ["pay", "a", "--currency", "EUR"]
        self.refuses("set-home-currency", *pay, "--amount", "880.00")
        self.ledger("set-home-currency", "EUR")
        self.refuses(f"set-rate USD {day(0)}", *pay, "--amount", "880.00")
        self.ledger("set-rate", "USD", day(-10), "--rate", "0.88")
        self.refuses(f"set-rate USD {day(-30)}", *pay, "--amount", "880.00")
        self.ledger("set-rate", "USD", day(-40), "--rate", "0.90")
        self.refuses("`--amount` is required", *pay)
        self.refuses("--settles", *pay, "--amount", "440.00")
        self.refuses("overpayment", *pay, "--amount", "990.00", "--settles", "1100.00")
        self.refuses("needs `--currency`", "pay", "a", "--settles", "5.00")
        self.ask("POST", "/a/payments", {"amount": 880, "currency": "EUR"}, status=400)
        self.assertEqual(self.state("a", "paid"), (0,))

        self.say(*pay, "--amount", "460.00", "--settles", "500.00")
        self.assertEqual((self.state("a", "open"), self.balances()["income:exchange-gains:EUR"]), ((50000,), -1000))

    def test_any_two_currencies(self):
        self.open_abroad()
        self.ledger("set-rate", "JPY", day(-5), "--rate", "0.0061")
        self.dollars("usd")
        self.issue(line(100), id="eur")
        self.say("pay", "usd", "--amount", "145000", "--currency", "JPY")
        self.say("pay", "eur", "--amount", "137.50", "--currency", "USD", "--method", "cash")
        self.assertEqual(
            self.trial_balance(),
            {
                "assets:bank:JPY": 88450,
                "income:sales:USD": -90000,
                "expenses:exchange-losses:EUR": 1550,
                "assets:cash:USD": 12100,
                "income:sales:EUR": -10000,
                "liabilities:vat:EUR:19": -1900,
                "income:exchange-gains:EUR": -200,
            },
        )
        self.proof("usd")
        self.proof("eur")

    def test_a_bank_line_is_assigned_and_unmatched(self):
        self.open_abroad()
        self.dollars("a")
        self.dollars("b", 500, offset=-5)
        self.issue(line(100), id="eur")
        id = self.bank_line("1335.00")
        before = self.reconciled()
        self.assertIn("--settles", self.assign(id, "--invoices", "a", code=1))
        self.assertIn("same currency", self.assign(id, "--invoices", "a", "--invoices", "eur", code=1))
        self.assertIn("not in EUR", self.assign(id, "--invoices", "eur", "--settles", "5.00", code=1))

        self.assign(id, "--invoices", "a", "--invoices", "b")
        after = self.reconciled()
        self.assertEqual(
            [after.get(name) for name in ["assets:receivable:USD", "assets:bank:USD", "assets:bank:EUR"]],
            [None, None, 133500],
        )
        self.assertEqual((after["expenses:exchange-losses:EUR"], after["income:exchange-gains:EUR"]), (1000, -500))

        # The entries are taken back as they were booked.
        self.ledger("set-rate", "USD", day(-40), "--rate", "0.95")
        self.engine("bank", "unmatch", id)
        self.assertEqual(self.reconciled(), before)
        self.assign(id, "--invoices", "a", "--invoices", "b", "--settles", "1400.00")
        self.assertEqual([self.proof(id)["invoice"]["open"] for id in "ab"], [0, 10000])
        self.engine("bank", "unmatch", id)
        self.assertEqual(self.reconciled(), before)

    def statement(self, number, mark, opening, closing, text="Order 4711"):
        date = day(number - 4)[2:].replace("-", "")
        rows = [
            ":20:S",
            ":25:DE89370400440532013000",
            f":28C:{number}/1",
            f":60F:C{date}EUR{opening},00",
            f":61:{date}{date[2:]}{mark}{abs(closing - opening)},00NTRFNONREF",
            f":86:166?20{text}?32Arts",
            f":62F:C{date}EUR{closing},00",
            "-",
        ]
        (self.folder / "bank.sta").write_text("\r\n".join(rows))
        self.engine("bank", "import", "bank.sta")

    def assign_open_line(self, *arguments):
        id = json.loads(self.engine("bank", "lines", "--json").stdout)["id"]
        self.assign(id, "--invoices", "a", *arguments)
        return id

    def test_a_reversal_by_the_bank_takes_the_difference_back(self):
        self.open_abroad()
        self.dollars("a")
        before = self.balances()
        self.statement(1, "C", 0, 875)
        self.assign_open_line()
        self.statement(2, "RC", 875, 0)
        self.assertEqual(self.reconciled(), before)
        self.assertEqual([one["amount"] for one in self.proof("a")["payments"]], [100000, -100000])

    def test_a_reversal_does_not_undo_a_conversion_twice(self):
        self.open_abroad()
        self.dollars("a")
        self.statement(1, "C", 0, 440)
        self.assign_open_line("--settles", "500.00")
        self.statement(2, "C", 440, 880, "Second half")
        self.engine("bank", "unmatch", self.assign_open_line("--settles", "480.00"))
        self.statement(3, "RC", 880, 440)
        self.assertEqual([one["amount"] for one in self.proof("a")["payments"]], [50000, 48000, -48000, -50000])

    def test_a_payment_by_hand_is_not_counted_again(self):
        self.open_abroad()
        self.dollars("a")
        self.say("pay", "a", "--amount", "875.00", "--currency", "EUR")
        id = self.bank_line("875.00")
        self.assertIn("0.00 USD outstanding", self.assign(id, "--invoices", "a", code=1))
        self.say("dismiss", id)
        self.assertEqual(
            {name: amount for name, amount in self.reconciled().items() if name.startswith("assets")},
            {"assets:bank:EUR": 87500},
        )


class Reports(Shop):
    def test_open_amounts_are_revalued_and_income_is_not(self):
        self.open_abroad()
        self.dollars("a")
        self.dollars("b", 100, offset=-10)
        self.assertEqual(
            self.trial_balance("--date", day(-11)), {"assets:receivable:USD": 90000, "income:sales:USD": -90000}
        )
        self.assertEqual(
            self.trial_balance(),
            {"assets:receivable:USD": 96800, "income:sales:USD": -98800, "income:currency-revaluation": 2000},
        )
        self.assertEqual(
            [self.net_income(-40, -11), self.net_income(-10, 0), self.net_income(-40, 0)], [90000, 6800, 96800]
        )
        self.assertRegex(self.ledger("balance-sheet", "--home"), "total assets +968.00 EUR(.|\n)*earnings +968.00 EUR")

    def test_closing_entries_move_the_historical_values(self):
        self.open_abroad()
        self.dollars("a")
        self.issue(line(100, tax="export"), issue_date=day(-30))
        self.balances()
        for name, number in [("USD", 840), ("EUR", 978)]:
            self.ledger("open", f"equity:kept:{name}", "--ledger", number)
            self.ledger("close", day(-6), "--into", f"equity:kept:{name}")
        self.ledger("set-rate", "USD", day(-3), "--rate", "0.85")
        self.dollars("b", 100, offset=-2)
        self.assertEqual(
            self.trial_balance(),
            {
                "assets:receivable:USD": 93500,
                "assets:receivable:EUR": 10000,
                "equity:kept:USD": -90000,
                "equity:kept:EUR": -10000,
                "equity:currency-revaluation": 2000,
                "income:sales:USD": -8500,
                "income:currency-revaluation": 3000,
            },
        )
        self.assertEqual([self.net_income(-40, -6), self.net_income(-5, 0)], [98000, 5500])

        self.ledger_refuses("restate", "set-rate", "USD", day(-6), "--rate", "0.87")
        self.ledger_refuses("restate", "delete-rate", "USD", day(-10))
        self.ledger("set-rate", "GBP", day(-6), "--rate", "1.15")
        self.ledger("set-rate", "USD", day(-6), "--rate", "0.87", "--restate")
        self.assertEqual(self.net_income(-40, -6), 97000)
        self.ledger("delete-rate", "USD", day(-6), "--restate")
        self.assertEqual(self.net_income(-40, -6), 98000)

    def test_vat_has_the_amount_that_the_invoice_states(self):
        self.open_abroad()
        self.dollars("unstated", 100, 19, offset=-35)
        self.say("set-seller", "--tax-currency", "EUR")
        self.dollars("ledger-rate", 200, 19, offset=-33)
        self.assertIn("34.20", self.say("export", "ledger-rate", "--format", "ubl"))
        self.say("set-exchange-rate", f"USD-EUR-{day(-31)}", "--rate", "0.95")
        self.issue(line(500), line("0.15", tax=7), id="stated", currency="USD", issue_date=day(-30))
        self.assertIn("90.26", self.say("export", "stated", "--format", "ubl"))
        self.assertEqual(self.taxes(-30, -30), ([("0.14", "0.01"), ("475.00", "90.25")], ["90.25", "0.01"]))
        self.assertEqual(self.taxes(-40, -31), ([("270.00", "51.30")], ["51.30"]))
        self.assertEqual(self.trial_balance()["liabilities:vat:USD:19"], -14155)

        self.say("credit", "stated")
        self.say("void", "unstated")
        self.assertEqual(self.taxes(-40, 0), ([("0.00", "0.00"), ("180.00", "34.20")], ["34.20", "0.00"]))
        self.assertEqual(self.trial_balance()["liabilities:vat:USD:19"], -3420)

    def test_a_missing_rate_is_named(self):
        self.open_shop()
        self.dollars("a", offset=-50)
        self.balances()
        taxes = ["taxes", "--home", "--since", day(-60), "--until", day(0)]
        self.ledger_refuses("set-home-currency", "balance-sheet", "--home")
        self.refuses("set-home-currency", *taxes)
        self.ledger("set-home-currency", "EUR")
        self.ledger("set-rate", "USD", day(-82), "--rate", "0.91")
        self.ledger_refuses(f"set-rate USD {day(-50)}", "balance-sheet", "--home")
        self.refuses(f"set-rate USD {day(-50)}", *taxes)
        self.ledger("set-rate", "USD", day(-81), "--rate", "0.90")
        self.ledger_refuses(f"set-rate USD {day(0)}", "balance-sheet", "--home")
        self.assertEqual(self.trial_balance("--date", day(-50))["income:sales:USD"], -90000)

        self.ledger_refuses("cannot be combined", "trial-balance", "--home", "--ledger", "978")
        self.ledger_refuses("delete them first", "set-home-currency", "GBP")
        self.ledger_refuses("is the home currency", "set-rate", "EUR", day(0), "--rate", "1")
        self.ledger_refuses("above 0", "set-rate", "USD", day(0), "--rate", "0")
        self.assertEqual(
            [json.loads(one)["rate"] for one in self.ledger("rates", "--json").splitlines()], ["0.91", "0.9"]
        )
