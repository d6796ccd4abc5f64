"""Payouts through the command line and HTTP, with files that are taken and read by hand."""

import datetime
import json
from pathlib import Path

from support import IN_AMERICA, THEIRS, TOWN, Case, statement, status


class Life(Case):
    def test_the_first_commands_work_as_written(self):
        self.follow(Path(__file__).parent.parent / "README.md")
        self.assertEqual(self.status("order-1"), "sent")
        (saved,) = self.folder.glob("*-sepa-*.xml")
        self.assertIn("<EndToEndId>ORDER-1-A1</EndToEndId>", saved.read_text())
        self.refuses("must not reach the bank twice", "take", self.ask("GET", "/files")["items"][0]["id"])

    def test_wrong_orders_are_refused_before_anything_is_reserved(self):
        self.open_bank()
        for words, more in [
            ("check digits", {"iban": THEIRS[:-1] + "2"}),
            ("not cents", {"amount": 1250}),
            ("more than the 2 decimals", {"amount": "1.250"}),
            ("more than 0", {"amount": "0.00"}),
            ("`sepa` supports only EUR", {"currency": "USD"}),
            ("SEPA country", {"iban": "TR330006100519786457841326"}),
            ("would arrive on", {"arrive_by": "2020-01-01"}),
            ("`routing`", {**IN_AMERICA, "iban": None, "routing": "231380105"}),
            ("reserved API path segment", {"id": "files"}),
        ]:
            self.assertIn(words, self.ask("POST", "", {"amount": "5", "name": "A", "iban": THEIRS, **more}, 400)["detail"])
        self.assertEqual((self.ask("GET", "")["items"], self.balances()), ([], {}))
        self.assertEqual(self.pay("INV 2027/1", "5")["id"], self.pay("inv 2027/1", "5.00")["id"])
        self.assertIn("with a different amount", self.pay("INV 2027/1", "6", 409)["detail"])

    def test_rails_are_chosen_and_limits_hold(self):
        self.open_bank(rails=["sepa", "sepa-instant", "wire", "test"])
        self.say("pause")
        rail = lambda id, **more: self.pay(id, "60", **more)["attempts"][0]["rail"]
        self.assertEqual([rail("a"), rail("b", speed="fastest")], ["sepa", "sepa-instant"])
        self.assertEqual(rail("c", iban="TR330006100519786457841326", bic="TGBATRISXXX", **TOWN), "wire")
        self.say("set-rail", "sepa", "--cost", "0.30", "--daily-limit", "100")
        self.assertEqual([rail("d"), rail("e", rail="sepa")], ["sepa-instant", "sepa"])
        rail("f", on=str(datetime.date.today() + datetime.timedelta(30)))
        self.refuses("paused", "send")
        self.say("resume")
        self.send()
        self.assertEqual([self.status(id) for id in "abcdef"], ["sent"] * 4 + ["approved"] * 2)
        self.refuses("can only be recalled", "cancel", "a")
        self.refuses("could pay it twice", "retry", "a")
        self.pay("g", "1", rail="test", reference="test-return")
        self.reaches("g", "returned")

    def test_a_source_pays_only_what_it_has(self):
        self.open_bank()
        self.say("set-rail", "sepa", "--fee", "0.50")
        self.engine("ledger", "open", "liabilities:sellers:7", "--ledger", "978", "--rule", "no-overdraft")
        self.engine("ledger", "open", "assets:cash", "--ledger", "978")
        self.engine("ledger", "book", "sale", "--debit", "assets:cash=10000", "--credit", "liabilities:sellers:7=10000")
        self.pay("a", "60", source="liabilities:sellers:7")
        self.pay("b", "39.01", source="liabilities:sellers:7")
        self.reaches("b", "failed")
        self.assertIn("does not have 39.51 EUR", self.say("get", "b"))
        self.assertNotIn(b"B-A1", self.send()[0])
        self.hear(statement(50000, (-6000, "A-A1", "")))
        expected = {"assets:cash": 10000, "liabilities:sellers:7": -3950, "income:payout-fees:EUR": -50, "assets:bank:main": 44000, "equity:opening-balances:EUR": -50000}
        self.assertEqual(self.balances(), expected)

    def test_two_other_keys_approve(self):
        keys = [json.loads(self.engine("keys", "new", "--scope", "*", "--json").stdout) for _ in range(3)]
        scopes = [["payouts:write"], ["*"], ["*"]]
        tables = [f'[[auth.keys]]\nid = "{key["id"]}"\nhash = "{key["hash"]}"\nscopes = {json.dumps(own)}\n' for key, own in zip(keys, scopes)]
        self.open_bank()
        self.say("set-rule", "large", "--currency", "EUR", "--above", "100", "--approvals", "2")
        (self.folder / "keys.toml").write_text('[auth]\nmode = "keys"\n' + "".join(tables))
        maker, first, second = [lambda *words, code=0, key=key: self.engine("payouts", *words, code=code, key=key["key"]) for key in keys]
        self.serve("ledger.enabled=true", config="keys.toml", key=keys[1]["key"])
        for who, id in [(maker, "a"), (first, "b")]:
            who("create", "--id", id, "--amount", "100.01", "--name", "A", "--iban", THEIRS, "--rail", "sepa")
        self.assertIn("approvals:write", maker("approve", "a", code=1).stderr)
        self.assertIn("treasury:write", maker("delete-rule", "large", code=1).stderr)
        self.assertIn("a different key must approve it", first("approve", "b", code=1).stderr)
        for _ in range(2):
            self.assertIn("approvals missing: 1", first("approve", "a").stdout)
        self.assertIn("no approved payout", maker("send").stdout)
        second("approve", "a")
        self.assertIn("1 payout was batched for sending", maker("send").stdout)

    def test_a_list_is_paid_once_and_whole(self):
        self.open_bank()
        self.say("pause")
        rows = f"Gehälter Januar\r\n\r\nEmpfänger;IBAN;Betrag;Verwendungszweck\r\nJürgen Weiß;{THEIRS};1.250,00 €;Lohn\r\nAnna Roth;at61 1904 3002 3457 3201;980,50;Lohn\r\n"
        def imported(text, *flags, code=0):
            (self.folder / "list.csv").write_bytes(text.encode("cp1252"))
            done = self.engine("payouts", "import", "list.csv", *flags, code=code)
            return done.stdout + done.stderr
        self.assertIn("row 5", imported(rows.replace("3201", "3202"), code=1))
        self.assertIn("2230.50 EUR", imported(rows, "--dry-run"))
        self.assertEqual(self.ask("GET", "")["items"], [])
        list = imported(rows).split()[1].strip(":")
        self.assertIn("2 rows were already imported", imported(rows))
        self.assertIn("--only-new", imported(rows.replace("980", "990"), code=1))
        self.assertIn("duplicate of row 5", imported(rows + rows.splitlines()[-1].upper(), code=1))
        self.assertIn("2 payouts created", imported(rows, "--name", "february"))
        self.assertIn("0 payouts created", imported(rows.replace("Lohn", "LOHN"), "--name", "February"))
        self.assertEqual(self.say("cancel-list", list), "2 cancelled\n")
        self.assertEqual([len(self.say("list", *flags).splitlines()) for flags in [[], ["--status", "cancelled"], ["--search", "jürgen"], ["--search", "rency"]]], [4, 2, 2, 0])

    def test_statements_are_reconciled_in_any_order(self):
        self.open_bank()
        for id, amount in [("a", "100"), ("b", "200"), ("c", "300"), ("d", "400")]:
            self.pay(id, amount, reference=f"Invoice {id}{id}")
        self.send()
        days = [statement(90000, (-10000, "A-A1", "")), statement(80000, (-20300, "B-A1", ""), (-10000, "A-A1", ""), day=1), statement(49700, (-30000, None, "Invoice cc"), (12, None, "Interest"), day=2)]
        for day in [days[2], days[0], days[2]]:
            self.hear(day)
        self.assertIn("have a gap of -303.00 EUR", self.engine("payouts", "check", code=1).stdout)
        self.refuses("differ", "reconcile")
        self.hear(days[1])
        self.assertIn("the books agree", self.say("reconcile"))
        unnamed, twice, interest = sorted(self.ask("GET", "/lines")["items"], key=lambda line: float(line["amount"]))
        self.assertEqual((unnamed["candidates"][0]["id"], twice["why"]), ("C-A1", "A-A1 was debited before"))
        self.refuses("does not match", "assign", interest["id"], "--to", "c")
        self.say("assign", unnamed["id"], "--to", "c")
        self.say("assign", interest["id"], "--ledger-account", "income:interest")
        self.assertEqual([self.status(id) for id in "abc"], ["settled"] * 3)
        self.until(lambda: ": Invoice aa" in self.engine("ledger", "journal").stdout)
        expected = {"assets:bank:main": 19712, "assets:suspense:main": 10000, "expenses:bank-fees:EUR": 300, "income:interest": -12, "liabilities:payouts:EUR": 60000}
        self.assertEqual(self.balances(), {**expected, "equity:opening-balances:EUR": -90000})

    def test_a_transfer_that_pays_an_invoice_counts_once(self):
        self.open_bank()
        self.engine("invoices", "set-seller", "--name", "Seller", "--country", "DE", "--vat-id", "DE123456789", "--tax", "19")
        self.engine("invoices", "set-customer", "arts", "--name", "Arts", "--country", "DE")
        self.engine("invoices", "create", "--id", "one", "--customer", "arts", "--line", '{"name": "Tea", "price": "100"}', "--finalize")
        self.engine("invoices", "pay", "one", "--method", "bank")
        self.hear(statement(0, (11900, None, "Your invoice")))
        [line] = self.ask("GET", "/lines")["items"]
        self.refuses("mirrors a bank account", "assign", line["id"], "--ledger-account", "assets:bank:main")
        self.say("assign", line["id"], "--ledger-account", "assets:bank:EUR")
        self.engine("invoices", "prove", "one")
        assets = {name: balance for name, balance in self.balances().items() if name.startswith("assets:")}
        self.assertEqual(assets, {"assets:bank:main": 11900})

    def test_a_failure_is_tried_again_and_a_wrong_word_of_an_operator_is_undone(self):
        self.open_bank(rails=["sepa", "sepa-instant"])
        self.say("set-recipient", "dorn", "--name", "Dorn", "--iban", THEIRS)
        self.say("create", "--id", "a", "--amount", "10", "--recipient", "dorn", "--speed", "fastest")
        for attempt, reason in [("A-A1", "CNOR"), ("A-A2", "AC04")]:
            self.send()
            self.hear(status(attempt, "RJCT", reason))
        self.refuses("was returned (AC04", "retry", "a")
        self.say("set-recipient", "dorn", "--iban", "AT611904300234573201")
        self.say("retry", "a", "--rail", "sepa")
        self.assertIn(b"AT611904300234573201", self.send()[0])
        self.say("resolve", "a", "failed")
        self.say("pause")
        self.say("retry", "a")
        self.hear(status("A-A3", "ACSC"))
        found = self.ask("GET", "/a")
        self.assertEqual([found["status"]] + [one["status"] for one in found["attempts"]], ["settled", "rerouted", "failed", "settled", "cancelled"])
        self.assertIn("the bank has paid A-A3", self.findings()[0])
        self.assertEqual(self.balances(), {"liabilities:payouts:EUR": 1000, "assets:in-transit:main": -1000})
        self.assertEqual(self.engine("ledger", "reservations").stdout, "")

    def test_nothing_is_tried_again_while_the_bank_says_two_things(self):
        self.open_bank()
        for id in "abcd":
            self.pay(id, "10")
        self.send()
        self.say("pause")
        self.hear(status("A-A1", "RJCT", "TM01")), self.hear(status("B-A1", "RJCT", "AM04"))
        twice = [(-1000, "C-A1", ""), (1000, "C-A1", "RETURN"), (-1000, "C-A1", "again")]
        self.hear(statement(9000, (-1000, "A-A1", ""), (-1000, "B-A1", ""), *twice, (-1000, "D-A1", ""), (1000, "D-A1", "our invoice"), (-5, None, "fee")))
        self.hear(statement(5995, (-5, None, "fee")))
        self.reaches("a", "awaiting-approval")
        for id in "bc":
            self.refuses("also reports", "retry", id)
        self.say("resolve", "A-A1", "settled")
        self.hear(statement(5990, (1000, "B-A1", ""), day=1))
        self.say("retry", "b")
        self.assertEqual([self.status(id) for id in "acd"], ["settled", "returned", "settled"])
        self.assertIn("the books agree", self.say("reconcile"))
