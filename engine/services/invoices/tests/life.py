"""The life of invoices and subscriptions, and their entries in the ledger."""

import datetime
import json
import os
import subprocess
from pathlib import Path

from support import CUSTOMER, ENGINE, SELLER, Case, line


def day(offset):
    return str(datetime.datetime.now(datetime.UTC).date() + datetime.timedelta(offset))


class Life(Case):
    def test_numbers_have_no_gaps_and_final_invoices_do_not_change(self):
        self.open_shop()
        self.say("set-series", "invoice", "--pattern", "RE/{yy}/{000}", "--first", 41)
        for id in "abc":
            self.issue(line(10), id=id, finalize=False, issue_date="2025-12-31")
        self.say("delete", "a")
        self.ask("PUT", "/b", {"draft": {"customer": "arts", "lines": [line(10, tax="reverse-charge")], "issue_date": "2025-12-31"}})
        self.refuses("`customer.vat_id`: BR-AE-02", "finalize", "b")
        self.assertEqual([self.say("finalize", "c").split()[0] for _ in range(2)], ["RE/25/041"] * 2)
        self.say("set-customer", "arts", "--vat-id", "fr 40 303265045")
        self.assertEqual(self.say("finalize", "b").split()[0], "RE/25/042")
        self.assertEqual(self.issue(line(10), issue_date="2026-01-01")["number"], "RE/26/001")

        before = self.ask("GET", "/c/file")
        self.say("set-seller", "--name", "Another name", "--tax", 7)
        self.assertEqual(self.ask("GET", "/RE%2F25%2F041/file"), before)
        self.refuses("is final", "delete", "c")
        self.assertEqual(self.issue(line(5), id="order-1")["number"], self.issue(line(5), id="order-1")["number"])
        self.ask("POST", "", {"id": "order-1", "customer": "arts", "lines": [line(6)]}, 409)
        self.assertEqual([one["id"] for one in self.ask("GET", "?search=re/25")["items"]], ["c", "b"])
        self.assertEqual([one["id"] for one in self.ask("GET", "?status=overdue&until=2025-12-31&search=CAF%C3%89")["items"]], ["c", "b"])

    def test_every_step_has_its_entry(self):
        self.open_shop()
        self.issue(line("0.33", tax=20), line("0.33", tax=20), line(100, tax=7), id="a")
        self.assertEqual(self.state("a", "status", "total"), ("open", 10779))
        for _ in range(2):
            self.say("pay", "a", "--amount", "7.79", "--id", "first")
        self.assertEqual(self.state("a", "status", "open"), ("partly-paid", 10000))
        self.refuses("100.00 EUR open, not 100.01", "pay", "a", "--amount", "100.01")
        self.refuses("has payments", "void", "a")
        self.say("write-off", "a")
        self.say("pay", "a", "--amount", 40, "--method", "cash")
        self.assertEqual(self.state("a", "status", "written_off"), ("uncollectible", 6000))

        self.issue(line(100), id="b", currency="JPY")
        self.say("pay", "b")
        self.say("credit", "b", "--amount", 50)
        self.refuses("69 JPY left to credit", "credit", "b", "--line", json.dumps(line(100)))
        self.assertEqual(self.state("b", "status", "overpaid"), ("paid", 50))
        self.say("refund", "b")

        self.issue(line(50), id="c")
        self.say("void", "c", "--reason", "ordered twice")
        self.issue(line("10.02"), id="d", currency="CHF", round_to=5, prepaid="2.00")
        self.assertEqual(self.state("d", "total", "open"), (1192, 990))
        self.say("credit", "d")
        self.assertEqual(self.state("d", "status", "overpaid"), ("credited", 200))
        self.assertEqual(self.balances(), {
            "assets:bank:EUR": 779, "assets:cash:EUR": 4000, "expenses:bad-debts:EUR": 6000,
            "income:sales:EUR": -10066, "liabilities:vat:EUR:20": -13, "liabilities:vat:EUR:7": -700,
            "assets:bank:JPY": 69, "income:sales:JPY": -58, "liabilities:vat:JPY:19": -11,
            "liabilities:prepayments:CHF": 200, "liabilities:customer-credit:CHF": -200,
        })
        self.assertEqual([len(self.proof(id)["entries"]) for id in "abcd"], [4, 4, 2, 2])
        self.engine("ledger", "reverse", "invoice:a:1")
        self.refuses("the ledger lacks invoice:a:1", "prove", "a")

    def test_entries_wait_for_a_ledger_and_pass_a_closed_period(self):
        self.serve()
        self.ask("PATCH", "/seller", SELLER)
        self.ask("PATCH", "/customers/arts", CUSTOMER)
        self.issue(line(100), id="a", issue_date=day(-20))
        self.until(lambda: self.ask("GET", "/tasks?state=held")["items"])
        self.assertIn("ledger.enabled = true", self.say("prove", "a"))
        self.serve("ledger.enabled=true")
        self.proof("a")
        self.engine("ledger", "open", "equity:EUR", "--ledger", 978)
        self.engine("ledger", "close", day(-10), "--into", "equity:EUR")
        self.say("pay", "a", "--date", day(-15))
        self.proof("a")
        self.assertEqual(self.balances()["assets:bank:EUR"], 11900)

    def test_a_rate_is_that_of_the_day_of_delivery(self):
        self.open_shop()
        self.say("set-rate", "normal", "--percent", 19, "--change", "2020-07-01=16", "--change", "2021-01-01=19")
        self.say("set-product", "chair", "--name", "Chair", "--price", "EUR=100", "--price", "usd=120", "--tax", "normal")
        totals = [self.issue({"product": "chair"}, delivery_date=date)["total"] for date in ["2020-06-30", "2020-07-01", "2021-01-01"]]
        self.assertEqual(totals, [11900, 11600, 11900])
        self.assertEqual(self.issue({"product": "chair"}, currency="USD")["total"], 14280)

    def test_bad_input_is_named_by_its_path_and_rule(self):
        self.open_shop()
        for change, words in [
            ({"lines": []}, "`lines`: BR-16"),
            ({"lines": [line(1), line(1, unit="bushels")]}, "`lines[1].unit`: BR-CL-23"),
            ({"lines": [line("1,50")]}, "lines[0].price: `1,50` is no number"),
            ({"lines": [line(1, tax=0.19)]}, "`lines[0].tax`: a rate is in percent"),
            ({"lines": [{"product": "nothing"}]}, "`lines[0].product`: there is no product"),
            ({"lines": [line(1), line(1, tax="outside-scope")]}, "BR-O-11"),
            ({"lines": [line("1e30")]}, "is no number"),
            ({"lines": [line("99999999999999", quantity=1000)]}, "more than 15 digits"),
            ({"charges": [{"amount": 4.9}]}, "charges[0].amount: an amount is a whole number of minor units"),
            ({"charges": [{"amount": "4.999"}]}, "`charges[0].amount`"),
            ({"period": {"start": "2027-02-01", "end": "2027-01-01"}}, "`period`: BR-29"),
            ({"currency": "Euro"}, "BR-CL-04"),
        ]:
            refusal = self.ask("POST", "", {"customer": "arts", "lines": [line(1)], "finalize": True, **change}, 400)
            self.assertIn(words, refusal["detail"])
        self.refuses("`--country`: BR-CL-14", "set-customer", "arts", "--country", "France")
        self.assertEqual(self.issue(line(1))["number"][-5:], "-0001")

    def test_a_spreadsheet_is_read_as_people_save_it(self):
        self.open_shop()
        sheet = "Leistungen März;;;;\r\n\r\nBezeichnung;Menge;Einheit;Einzelpreis;MwSt\r\nGestaltung;1,5;Std.;1.200,00 €;19 %\r\nBücher;2;Stück;9,90 €;7 %\r\n"
        (self.folder / "lines.csv").write_bytes(sheet.encode("cp1252"))
        made = json.loads(self.say("create", "lines.csv", "--customer", "arts", "--json"))
        self.assertEqual((made["total"], made["document"]["lines"][0]["unit"]), (216319, "HUR"))
        self.assertEqual(len(self.ask("POST", "/sheets", sheet.encode("utf-16"))["draft"]["lines"]), 2)
        (self.folder / "lines.csv").write_text(sheet.replace("9,90 €", "neun"))
        self.refuses("row 5", "create", "lines.csv", "--customer", "arts")

    def test_bank_lines_are_matched_only_without_doubt(self):
        self.open_shop()
        self.say("set-series", "invoice", "--pattern", "INV-{0000}")
        for price in [100, 200, 300, 400, 500, 500, 700]:
            self.issue(line(price, tax="exempt"))
        self.say("pay", "INV-0007", "--amount", 100)
        (self.folder / "bank.csv").write_text("""Date,Amount,Payer,Description
2027-01-04,60.00,Somebody,part of inv 0001
2027-01-04,500.00,Somebody,INV-0002 and INV-0003
2027-01-04,400.00,CAFÉ DES ARTS SARL,thanks
2027-01-04,500.00,Café des Arts SARL,one of two
2027-01-04,100.00,Somebody,INV-0007
2027-01-05,-20.00,Bank,fees
""")
        self.assertIn("3 matched, 2 unmatched; 0 were imported before, 1 outgoing", self.say("statement", "bank.csv"))
        self.assertIn("5 were imported before", self.say("statement", "bank.csv"))
        doubtful, by_hand = self.ask("GET", "/bank-lines")["items"]
        self.assertEqual(doubtful["invoices"], ["INV-0005", "INV-0006"])
        self.say("assign", doubtful["id"], "INV-0006")
        self.say("dismiss", by_hand["id"])
        self.refuses("has paid INV-0006", "assign", doubtful["id"], "INV-0005")
        self.assertEqual([one["open"] for one in self.ask("GET", "")["items"]][::-1], [4000, 0, 0, 0, 50000, 0, 60000])


class Subscriptions(Case):
    def seats(self, count):
        return ["--line", json.dumps({"product": "seat", "quantity": count})]

    def test_periods_are_billed_once_and_changes_by_days(self):
        self.open_shop()
        self.say("set-product", "seat", "--name", "Seat", "--price", "EUR=7", "--tax", "zero")
        for _ in range(2):
            self.say("subscribe", "team", "--customer", "arts", "--interval", "week", "--start", day(-16), *self.seats(1))
        periods = [self.ask("GET", f"/{one['id']}")["document"]["period"] for one in self.ask("GET", "")["items"]]
        self.assertEqual([one["start"] for one in periods], [day(-2), day(-9), day(-16)])

        self.say("set-product", "seat", "--price", "EUR=14")
        self.say("change", "team", "--from", day(0), *self.seats(3))
        self.refuses("`--from` must be from", "change", "team", "--from", day(-1), *self.seats(4))
        self.assertIn("ended", self.say("cancel", "team", "--from", day(3)))
        last = self.ask("GET", "/sub:team:4")
        self.assertEqual([one["amount"] for one in last["document"]["lines"]], [-500, 3000, -1200])
        self.assertEqual(self.balances(), {"assets:receivable:EUR": 3400, "income:sales:EUR": -3400})

    def test_a_cancellation_gives_unused_days_back(self):
        self.open_shop()
        self.say("subscribe", "plan", "--customer", "arts", "--interval", "week", "--start", day(-1), "--prices-include-tax", "--line", json.dumps(line(70)))
        self.say("cancel", "plan", "--from", day(1))
        self.assertEqual(self.state("sub:plan:2", "total", "overpaid"), (-5000, 5000))
        self.refuses("more than 12 periods", "subscribe", "old", "--customer", "arts", "--start", "2016-01-01", "--line", json.dumps(line(1)))


class Manual(Case):
    def test_the_first_commands_work_as_written(self):
        commands = (Path(__file__).parent.parent / "README.md").read_text().split("```")[1].strip().split("\n")
        self.assertRegex(commands[0], "^engine serve --set ledger.enabled=true")
        self.serve("ledger.enabled=true")
        (self.folder / "engine").symlink_to(ENGINE)
        environment = {**os.environ, "PATH": f"{self.folder}:{os.environ['PATH']}", "HOLDFAST_ENDPOINT": self.address}
        done = subprocess.run(["bash", "-ec", "\n".join(commands[1:])], cwd=self.folder, env=environment, capture_output=True, text=True)
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertEqual(self.proof("order-1")["invoice"]["status"], "paid")
