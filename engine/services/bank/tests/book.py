"""Statements, from their import to the ledger."""

import datetime
import json

from node import NodeCase

OURS, ANNA, BERT = "DE89370400440532013000", "DE02120300000000202051", "DE75512108001245126199"
ADDRESS = {"street": "Marktweg 2", "postcode": "04109", "city": "Leipzig", "country": "DE"}


def day(offset=0):
    return str(datetime.datetime.now(datetime.UTC).date() + datetime.timedelta(offset))


def signed(euros):
    return f'<Amt Ccy="EUR">{abs(euros)}.00</Amt><CdtDbtInd>{"DBIT" if euros < 0 else "CRDT"}</CdtDbtInd>'


def entry(euros, name, text, on=0, end="NOTPROVIDED", reversal=False):
    role = "Dbtr" if (euros > 0) != reversal else "Cdtr"
    details = f"<Refs><EndToEndId>{end}</EndToEndId></Refs>"
    details += f"<RltdPties><{role}><Nm>{name}</Nm></{role}></RltdPties><RmtInf><Ustrd>{text}</Ustrd></RmtInf>"
    head = (
        f"{signed(euros)}<RvslInd>{str(reversal).lower()}</RvslInd><Sts>BOOK</Sts><BookgDt><Dt>{day(on)}</Dt></BookgDt>"
    )
    return euros, f"<Ntry>{head}<NtryDtls><TxDtls>{details}</TxDtls></NtryDtls></Ntry>"


def camt(opening, *entries, on=0, account=OURS):
    balances = [("OPBD", opening), ("CLBD", opening + sum(euros for euros, _ in entries))]
    body = "".join(
        f"<Bal><Tp><CdOrPrtry><Cd>{code}</Cd></CdOrPrtry></Tp>{signed(euros)}<Dt><Dt>{day(on)}</Dt></Dt></Bal>"
        for code, euros in balances
    )
    body += "".join(xml for _, xml in entries)
    statement = f"<Stmt><Acct><Id><IBAN>{account}</IBAN></Id></Acct>{body}</Stmt>"
    return f"<Document><BkToCstmrStmt>{statement}</BkToCstmrStmt></Document>".encode()


class Case(NodeCase):
    service = "bank"

    def setUp(self):
        super().setUp()
        self.serve("ledger.enabled=true")
        self.other(
            "invoices",
            "PATCH",
            "/seller",
            {"name": "Nordlicht GmbH", "vat_id": "DE123456789", "iban": OURS, "tax": 19, **ADDRESS},
        )
        for id, name, iban in [("anna", "Anna Druck KG", ANNA), ("bert", "Bert Holzbau AG", BERT)]:
            self.other("invoices", "PATCH", f"/customers/{id}", {"name": name, "iban": iban, **ADDRESS})

    def other(self, service, *request):
        self.service = service
        try:
            return self.ask(*request)
        finally:
            self.service = "bank"

    def issue(self, id, euros, customer="anna"):
        draft = {
            "id": id,
            "customer": customer,
            "lines": [{"name": "Work", "price": euros}],
            "prices_include_tax": True,
            "finalize": True,
        }
        return self.other("invoices", "POST", "", draft)["number"]

    def open_amounts(self, *ids):
        return [self.other("invoices", "GET", f"/{id}")["open"] // 100 for id in ids]

    def load(self, file, query="", status=200):
        return self.ask("POST", f"/statements{query}", file, status)

    def queue(self, query=""):
        return self.ask("GET", f"/lines{query}")["items"]

    def bank_balances(self):
        """Waits until the books agree, and returns the balances of the bank's ledger accounts in euros."""
        self.until(lambda: self.ask("GET", "/reconciliation")["agrees"])
        return {
            name: cents // 100
            for name, cents in self.accounts().items()
            if name.startswith(("assets:bank", "assets:suspense"))
        }


class Importing(Case):
    def test_overlapping_files_of_any_format_book_each_line_once_on_its_date(self):
        power, phone = entry(-100, "Stadtwerk", "Power", on=-2), entry(-40, "Netz AG", "Phone", on=-1)
        rows = f"{day(-1)},Netz AG,-40.00,Phone\n{day(-2)},Stadtwerk,-100.00,Power\n"
        table = f"Date,Name,Amount,Description\n{rows}".encode()
        files = [camt(900, phone, on=-1), table, camt(1000, power, on=-2), camt(1000, power, phone, on=-1), table]
        self.assertEqual([self.load(file)["new"] for file in files], [1, 1, 0, 0, 0])
        self.assertEqual(self.bank_balances(), {"assets:bank:EUR": 860, "assets:suspense:EUR": 140})

        journal = map(json.loads, self.engine("ledger", "journal", "--json").stdout.splitlines())
        dates = {one["description"]: one["date"] for one in journal}
        self.assertEqual((dates["Stadtwerk: Power"], dates["Netz AG: Phone"]), (day(-2), day(-1)))

    def test_equal_payments_in_consecutive_statements_are_two(self):
        fee = entry(29, "Anna Druck KG", "Fee")
        self.assertEqual(
            [self.load(file)["new"] for file in [camt(0, fee), camt(29, fee), camt(0, fee, fee, fee)]], [1, 1, 1]
        )
        self.assertEqual(self.bank_balances()["assets:bank:EUR"], 87)

    def test_a_possible_duplicate_waits_unbooked(self):
        self.load(camt(0, entry(50, "Anna Druck KG", "Order 1111")))
        self.load(f"Date,Name,Amount,Description\n{day()},Anna Druck KG,50.00,Transfer 2222\n".encode())
        [line] = self.queue("?state=possible-duplicate")
        self.assertFalse(line["is_booked"] or self.ask("GET", "/reconciliation")["agrees"])
        self.say("discard", line["id"])
        self.assertEqual(self.bank_balances()["assets:bank:EUR"], 50)

    def test_a_missing_statement_and_a_foreign_account_are_reported(self):
        self.load(camt(0, entry(10, "A", "one", on=-2), on=-2))
        self.load(camt(30, entry(5, "A", "three")))
        self.assertIn("a gap of 20.00 EUR", self.engine("bank", "reconcile", code=1).stdout)
        self.assertIn("not one of yours", self.load(camt(0, entry(10, "A", "one"), account=ANNA), status=400)["detail"])

    def test_a_saved_layout_is_used(self):
        self.say("set-account", "EUR", "--columns", "date=1,amount=2,text=3", "--dates", "dmy")
        (self.folder / "export.csv").write_text("03/02/2026,12.50,Interest\n")
        self.assertIn("1 lines, 1 new", self.say("import", "export.csv"))
        self.assertEqual([(line["date"], line["amount"]) for line in self.queue()], [("2026-02-03", "12.50")])
        self.load(camt(0), "?dates=dmy", 400)

    def test_invoices_and_payouts_share_an_account(self):
        first = camt(100, entry(119, "Anna Druck KG", self.issue("a", 119)))
        self.other("invoices", "POST", "/statements", first)
        self.other("payouts", "PATCH", "/accounts/main", {"name": "Nordlicht GmbH", "iban": OURS})
        self.other("payouts", "POST", "/inbox", first)
        self.other("payouts", "POST", "/inbox", camt(219, entry(50, "Bert Holzbau AG", self.issue("b", 50, "bert"))))
        self.assertEqual((self.open_amounts("a", "b"), self.queue()), ([0, 0], []))
        self.until(lambda: self.bank_balances() == {"assets:bank:main": 269})


class Matching(Case):
    def test_one_detail_is_not_enough(self):
        self.engine("invoices", "set-series", "invoice", "--pattern", "{year}-{0000}", "--first", 115)
        number = self.issue("a", 900)
        self.issue("b", 238, "bert")
        lines = [
            entry(900, "Finanzamt", f"Refund of {day()[:4]}-01-15"),
            entry(60, "Third Party", number),
            entry(900, "Bert Holzbau AG", number),
        ]
        self.assertEqual(self.load(camt(0, *lines))["open"], 3)
        self.assertEqual(self.open_amounts("a", "b"), [900, 238])

        self.load(camt(1860, entry(238, "HOLZBAU BERT", number), entry(400, "Anna Druck KG", number)))
        self.assertEqual(self.open_amounts("a", "b"), [500, 0])

    def test_a_tie_waits_for_review(self):
        first, second = self.issue("a", 29), self.issue("b", 29)
        self.load(camt(0, entry(29, "Anna Druck KG", "Fee")))
        self.assertEqual(self.queue()[0]["candidates"], [first, second])
        self.load(camt(29, entry(29, "Anna Druck KG", second)))
        self.assertEqual(self.open_amounts("a", "b"), [29, 0])

    def test_a_match_can_be_undone(self):
        self.load(camt(0, entry(100, "Anna Druck KG", self.issue("a", 100))))
        self.issue("b", 100)
        [line] = self.queue("?state=matched")
        self.say("unmatch", line["id"])
        self.assertEqual(self.open_amounts("a", "b"), [100, 100])
        self.assertEqual(self.bank_balances(), {"assets:bank:EUR": 100, "assets:suspense:EUR": -100})

        self.say("assign", line["id"], "--invoices", "b")
        self.assertEqual(self.open_amounts("a", "b"), [100, 0])
        self.assertEqual(self.bank_balances(), {"assets:bank:EUR": 100})
        self.ask("POST", f"/lines/{line['id']}/assign", {"ledger_account": "income:other"}, 409)

    def test_a_reversal_reopens_the_invoice(self):
        self.issue("a", 595)
        self.load(camt(0, entry(595, "Anna Druck KG", "Thanks", end="E-771")))
        self.assertEqual(self.open_amounts("a"), [0])
        self.load(camt(595, entry(-595, "Anna Druck KG", "Thanks", end="E-771", reversal=True)))
        self.assertEqual((self.open_amounts("a"), self.queue(), self.bank_balances()), ([595], [], {}))

    def test_a_payment_by_hand_counts_once(self):
        number = self.issue("a", 70)
        self.engine("invoices", "pay", "a")
        [line] = self.other("invoices", "POST", "/statements", camt(0, entry(70, "Anna Druck KG", number)))["lines"]
        self.engine("invoices", "dismiss", line["id"])
        self.assertEqual(self.bank_balances(), {"assets:bank:EUR": 70})
