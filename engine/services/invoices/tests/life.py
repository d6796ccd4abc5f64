"""The life of invoices and subscriptions, and their entries in the ledger."""

import datetime
import json
import shutil
from pathlib import Path

from support import CUSTOMER, SELLER, Case, line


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
        self.say("set-series", "other", "--pattern", "X{0}")
        self.assertEqual([self.issue(line(1), series="other")["number"] for _ in range(2)], ["X1", "X2"])
        self.refuses("must be above 2", "set-series", "other", "--first", 2)
        self.say("set-series", "other", "--first", 70)
        self.assertEqual([self.issue(line(1), series="other")["number"] for _ in range(2)], ["X70", "X71"])

        before = self.ask("GET", "/c/file")
        self.say("set-seller", "--name", "Another name", "--tax", 7)
        self.assertEqual(self.ask("GET", "/RE%2F25%2F041/file"), before)
        self.refuses("is finalised", "delete", "c")
        self.assertEqual(self.issue(line(5), id="order-1")["number"], self.issue(line(5), id="order-1")["number"])
        self.ask("POST", "", {"id": "order-1", "customer": "arts", "lines": [line(6)]}, 409)
        self.assertEqual([one["id"] for one in self.ask("GET", "?search=re/25")["items"]], ["c", "b"])
        self.assertEqual([one["id"] for one in self.ask("GET", "?status=overdue&until=2025-12-31&search=CAFE")["items"]], ["c", "b"])

    def test_every_step_has_its_entry(self):
        self.open_shop()
        self.issue(line("0.33", tax=20), line("0.33", tax=20), line(100, tax=7), id="a")
        self.assertEqual(self.state("a", "status", "total"), ("open", 10779))
        for _ in range(2):
            self.say("pay", "a", "--amount", "7.79", "--id", "first")
        self.assertEqual(self.state("a", "status", "open"), ("partly-paid", 10000))
        self.refuses("100.00 EUR outstanding, less than 100.01", "pay", "a", "--amount", "100.01")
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

    def test_a_ledger_that_is_behind_or_lost_gets_its_entries_again(self):
        self.open_shop()
        ledger = self.folder / "data/groups/ledger"
        for count in [310, 5]:
            for _ in range(count):
                self.issue(line(100))
            whole = self.balances()
            self.stop()
            shutil.copytree(ledger, self.folder / f"after {count}")
            self.serve("ledger.enabled=true")
        for restore in [lambda: shutil.copytree(self.folder / "after 310", ledger), lambda: None]:
            self.stop()
            shutil.rmtree(ledger)
            (self.folder / "data/replica/group-ledger").unlink()
            restore()
            self.serve("ledger.enabled=true")
            self.until(lambda: self.balances() == whole)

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
            ({"lines": [line("1,50")]}, "lines[0].price: `1,50` is not a valid number"),
            ({"lines": [line(1, tax=0.19)]}, "`lines[0].tax`: a rate is in percent"),
            ({"lines": [{"product": "nothing"}]}, "`lines[0].product`: there is no product"),
            ({"lines": [line(1), line(1, tax="outside-scope")]}, "BR-O-11"),
            ({"lines": [line("1e30")]}, "is not a valid number"),
            ({"lines": [line("99999999999999", quantity=1000)]}, "more than 15 digits"),
            ({"discounts": [{"amount": 2}]}, "`discounts` are more than the lines"),
            ({"issue_date": "2262-12-24"}, "`issue_date`: 2262-12-24"),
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
        today = day(0)
        (self.folder / "bank.csv").write_text(f"""Date,Amount,Payer,Description
{today},60.00,Café des Arts,part of inv 0001
{today},500.00,Somebody,INV-0002 and INV-0003
{today},400.00,CAFE DES ARTS S.A.R.L.,thanks
{today},500.00,Café des Arts SARL,one of two
{today},100.00,Somebody,INV-0007
{today},-20.00,Bank,fees
""")
        self.assertIn("3 matched, 2 unmatched; 0 already imported, 1 outgoing", self.say("statement", "bank.csv"))
        self.assertIn("5 already imported", self.say("statement", "bank.csv"))
        doubtful, by_hand = self.ask("GET", "/bank-lines")["items"]
        self.assertEqual(doubtful["invoices"], ["INV-0005", "INV-0006"])
        self.say("assign", doubtful["id"], "INV-0006")
        self.say("dismiss", by_hand["id"])
        self.refuses("already matched to INV-0006", "assign", doubtful["id"], "INV-0005")
        self.assertEqual([one["open"] for one in self.ask("GET", "")["items"]][::-1], [4000, 0, 0, 0, 50000, 0, 60000])

        (self.folder / "bank.csv").write_text(f"Date,Amount,Payer,Description\n{today},-60.00,Bank,return of INV-0001\n{day(-30)},500.00,Café des Arts SARL,an older one\n")
        self.assertIn("0 matched, 2 unmatched", self.say("statement", "bank.csv"))
        self.say("assign", self.ask("GET", "/bank-lines")["items"][1]["id"], "inv-0001")
        self.assertEqual(self.state("INV-0001", "refunded", "open"), (6000, 10000))

    def test_a_credit_note_takes_back_what_the_invoice_has_charged(self):
        self.open_shop()
        self.say("set-product", "chair", "--name", "Chair", "--price", "EUR=100")
        self.issue({"product": "chair", "quantity": 4, "discounts": [{"percent": 10}]}, line(100, name="Book", tax=7), id="a", discounts=[{"percent": 50}])
        self.say("set-product", "chair", "--price", "EUR=130")
        credit = lambda invoice, **asked: self.ask("POST", f"/{invoice}/credit-notes", {"lines": [asked]})["total"]
        self.assertEqual([credit("a", product="chair", quantity=1), credit("a", name="book", price=10)], [5355, 1070])
        self.refuses("several rates", "credit", "a", "--line", json.dumps({"name": "Delay", "price": 1}))
        self.issue(line("0.33", quantity=3), id="b")
        self.assertEqual([credit("b", line=1, quantity=1) for _ in range(3)], [39, 39, 40])
        self.assertEqual(self.state("b", "status", "open", "overpaid"), ("credited", 0, 0))

    def test_a_draft_is_changed_in_part(self):
        self.open_shop()
        self.say("set-rate", "then", "--percent", 16, "--change", "2021-01-01=19")
        self.issue(line(100, period={"start": "2020-11-01", "end": "2020-11-30"}), id="a", finalize=False, order_reference=4711, tax="then")
        self.say("create", "--replace", "a", "--note", "Thank you", "--finalize")
        document = self.ask("GET", "/a")["document"]
        self.assertEqual((document["notes"], document["order_reference"], document["totals"]["total"]), (["Thank you"], "4711", 11600))
        self.refuses("2 decimals", "pay", "a", "--amount", "1.000")
        self.assertIn("66.00 open", self.say("pay", "a", "--amount", "50,00"))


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
        self.refuses("this product is used by subscription", "delete-product", "seat")
        self.say("change", "team", "--from", day(0), *self.seats(3))
        self.refuses("`--from` must be from", "change", "team", "--from", day(-1), *self.seats(4))
        self.assertIn("ended", self.say("cancel", "team", "--from", day(3)))
        last = self.ask("GET", "/sub:team:4")
        self.assertEqual([one["amount"] for one in last["document"]["lines"]], [-500, 3000, -1200])
        self.assertEqual(self.balances(), {"assets:receivable:EUR": 3400, "income:sales:EUR": -3400})

    def test_a_cancellation_gives_unused_days_back(self):
        self.open_shop()
        for id in "abc":
            self.say("subscribe", id, "--customer", "arts", "--interval", "week", "--start", day(-1), "--prices-include-tax", "--line", json.dumps(line(70)))
        self.refuses("this customer is used by subscription", "delete-customer", "arts")
        self.say("void", "sub:b:1")
        self.say("credit", "sub:c:1", "--amount", 35)
        for id in "abc":
            self.say("cancel", id, "--from", day(1))
        self.assertEqual([self.state(f"sub:{id}:1", "credited", "open") for id in "abc"], [(5000, 2000), (0, 0), (6000, 1000)])
        self.assertEqual(self.balances()["assets:receivable:EUR"], 3000)
        self.refuses("more than 12 periods", "subscribe", "old", "--customer", "arts", "--start", "2016-01-01", "--line", json.dumps(line(1)))


class Manual(Case):
    def test_the_first_commands_work_as_written(self):
        self.follow(Path(__file__).parent.parent / "README.md")
        self.assertEqual(self.proof("order-1")["invoice"]["status"], "paid")
