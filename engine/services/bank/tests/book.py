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


def batch(*parts, reference="B-2027-1", is_itemised=True):
    """One entry for several credits, each given as euros, name and text."""
    total = sum(euros for euros, _, _ in parts)
    details = "".join(
        f"<TxDtls>{signed(euros)}<RltdPties><Dbtr><Nm>{name}</Nm></Dbtr></RltdPties>"
        f"<RmtInf><Ustrd>{text}</Ustrd></RmtInf></TxDtls>"
        for euros, name, text in parts
    )
    head = f"{signed(total)}<Sts>BOOK</Sts><BookgDt><Dt>{day()}</Dt></BookgDt><AcctSvcrRef>{reference}</AcctSvcrRef>"
    return total, f"<Ntry>{head}<NtryDtls>{details if is_itemised else ''}</NtryDtls></Ntry>"


def notification(*entries):
    body = f"<Acct><Id><IBAN>{OURS}</IBAN></Id></Acct>" + "".join(xml for _, xml in entries)
    return f"<Document><BkToCstmrDbtCdtNtfctn><Ntfctn>{body}</Ntfctn></BkToCstmrDbtCdtNtfctn></Document>".encode()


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

    def bank_balances(self, *others):
        """Waits until the books agree, and returns the balances of the bank's ledger accounts in euros."""
        self.until(lambda: self.ask("GET", "/reconciliation")["agrees"])
        return {
            name: cents // 100
            for name, cents in self.accounts().items()
            if name.startswith(("assets:bank", "assets:suspense", *others))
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
        self.assertIn("1 line, 1 new", self.say("import", "export.csv"))
        self.assertEqual([(line["date"], line["amount"]) for line in self.queue()], [("2026-02-03", "12.50")])
        self.load(camt(0), "?dates=dmy", 400)

    def test_a_fee_column_is_booked(self):
        number = self.issue("a", 100)
        rows = f"{day(-1)},Bank,Deposit,50.00,0.00,50.00\n{day()},Anna Druck KG,{number},100.00,3.00,147.00\n"
        table = f"Date,Name,Description,Amount,Fee,Balance\n{rows}".encode()
        self.assertEqual([self.load(table)["new"] for _ in range(2)], [3, 0])
        self.assertEqual(self.open_amounts("a"), [0])
        expected = {"assets:bank:EUR": 147, "assets:suspense:EUR": -50, "expenses:bank-fees:EUR": 3}
        self.assertEqual(self.bank_balances("expenses"), expected)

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

    def test_an_unknown_number_pays_no_other_invoice(self):
        number = self.issue("a", 29)
        self.load(camt(0, entry(29, "Anna Druck KG", "RE-2019-0877")))
        [line] = self.queue()
        self.assertIn("RE-2019-0877", line["reason"])
        self.assertEqual((line["candidates"], self.open_amounts("a")), ([number], [29]))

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


class Splitting(Case):
    def waiting(self, *fields, **options):
        self.load(camt(0, entry(*fields, **options)))
        return self.queue()[0]["id"]

    def test_a_payment_short_by_charges_pays_in_full_and_is_undone(self):
        number = self.issue("a", 1000)
        line = self.waiting(985, "Overseas Bank", number)
        output = self.say("assign", line, "--invoices", "a", "--ledger-account", "expenses:fees")
        self.assertIn(f"split into {number} 1000.00, expenses:fees -15.00", output)
        self.assertEqual(self.open_amounts("a"), [0])
        self.assertEqual(self.bank_balances("expenses"), {"assets:bank:EUR": 985, "expenses:fees": 15})

        self.say("unmatch", line)
        self.assertEqual(self.open_amounts("a"), [1000])
        self.assertEqual(self.bank_balances("expenses"), {"assets:bank:EUR": 985, "assets:suspense:EUR": -985})

    def test_a_reversal_undoes_all_parts(self):
        self.issue("a", 700)
        self.issue("b", 500)
        line = self.waiting(985, "Overseas Bank", "Thanks", end="E-1")
        self.say("assign", line, "--split-invoices", "a=600", "--invoices", "b", "--split", "expenses:fees=-15")
        self.assertEqual(self.open_amounts("a", "b"), [100, 100])

        self.load(camt(985, entry(-985, "Overseas Bank", "Thanks", end="E-1", reversal=True)))
        self.assertEqual((self.open_amounts("a", "b"), self.bank_balances("expenses")), ([700, 500], {}))
        self.say("unmatch", self.queue("?state=matched")[1]["id"])
        self.assertEqual(self.open_amounts("a", "b"), [100, 100])
        self.assertEqual(self.bank_balances("expenses"), {"assets:suspense:EUR": 985, "expenses:fees": 15})

    def test_a_debit_is_split_between_ledger_accounts(self):
        line = self.waiting(-950, "Hafen Immobilien", "Rent")
        self.say("assign", line, "--split", "expenses:power=-150", "--ledger-account", "expenses:rent")
        expected = {"assets:bank:EUR": -950, "expenses:power": 150, "expenses:rent": 800}
        self.assertEqual(self.bank_balances("expenses"), expected)

    def test_an_invalid_split_changes_nothing(self):
        number = self.issue("a", 100)
        line = self.waiting(80, "Unknown", "Thanks")
        for body, words in [
            ({"split_invoices": {"a": "100"}, "split": {"expenses:fees": "20"}}, "add up to 120.00 EUR"),
            ({"split_invoices": {"a": "40", number: "40"}}, "given twice"),
            ({"split_invoices": {"a": "40"}, "invoices": ["a"]}, "given twice"),
            ({"invoices": ["a"], "split": {"income:other": "90"}}, "would receive -10.00 EUR"),
            ({"invoices": ["a"], "split": {"income:other": "0.001"}}, "not an amount"),
            ({"invoices": ["a"], "ledger_account": "assets:suspense:EUR"}, "mirrors a bank account"),
            ({"payouts": ["p"], "split": {"income:other": "1"}}, "either `payouts`"),
        ]:
            self.assertIn(words, self.ask("POST", f"/lines/{line}/assign", body, 400)["detail"])
        self.assertEqual((self.open_amounts("a"), len(self.queue())), ([100], 1))


class Rules(Case):
    def test_rules_match_waiting_and_new_lines(self):
        self.issue("a", 500)
        self.load(camt(0, entry(-950, "HAFEN IMMOBILIEN GMBH", "Rent 1", on=-1), on=-1))
        self.say("set-rule", "rent", "--name", "Hafen Immobilien", "--ledger-account", "expenses:rent")
        transit = "assets:in-transit:stripe:EUR"
        self.say("set-rule", "stripe", "--name", "Stripe", "--direction", "credit", "--ledger-account", transit)
        self.assertEqual(self.queue(), [])

        lines = [entry(-950, "Hafen Immobilien", "Rent 2"), entry(500, "Stripe Ltd", "x"), entry(-5, "Stripe", "y")]
        self.assertEqual(self.load(camt(-950, *lines))["open"], 1)
        self.assertEqual([line["rule"] for line in self.queue("?state=matched")], ["rent", "stripe", "rent"])
        self.until(lambda: (self.accounts().get("expenses:rent"), self.accounts().get(transit)) == (190000, -50000))

    def test_rules_that_disagree_leave_the_line(self):
        self.say("set-rule", "a", "--name", "Stadtwerk", "--ledger-account", "expenses:power")
        self.say("set-rule", "b", "--text", "water", "--amount", "-40", "--ledger-account", "expenses:water")
        self.say("set-rule", "c", "--text", "power", "--ledger-account", "expenses:power")
        self.load(camt(0, entry(-40, "Stadtwerk", "Water"), entry(-60, "Stadtwerk", "Power")))
        [line] = self.queue()
        self.assertEqual(line["reason"], "rule `a` assigns it to expenses:power, but rule `b` to expenses:water")

        self.say("delete-rule", "a")
        expected = {"assets:bank:EUR": -100, "expenses:power": 60, "expenses:water": 40}
        self.assertEqual(self.bank_balances("expenses"), expected)
        self.assertEqual([rule["id"] for rule in self.ask("GET", "/rules")["items"]], ["b", "c"])

    def test_invoices_and_operators_come_before_rules(self):
        first, second = self.issue("a", 29), self.issue("b", 50)
        rule = ["set-rule", "anna", "--name", "Anna", "--ledger-account", "income:other"]
        self.say(*rule)
        payments = [(29, first), (70, second), (5, "Tip")]
        self.load(camt(0, *(entry(euros, "Anna Druck KG", text) for euros, text in payments)))
        self.assertEqual((self.open_amounts("a", "b"), [line["text"] for line in self.queue()]), ([0, 50], [second]))

        [line] = [line for line in self.queue("?state=matched") if "rule" in line]
        self.say("unmatch", line["id"])
        self.say(*rule)
        self.assertEqual(len(self.queue()), 2)
        self.assertIn("by rule anna", self.say("match", line["id"]))

    def test_invalid_rules_are_rejected(self):
        for body in [
            {"direction": "debit"},
            {"name": "--"},
            {"name": "A", "amount": "5", "direction": "debit"},
            {"other_account": "DE00370400440532013000"},
            {"name": "A", "ledger_account": "assets:in-transit:main"},
        ]:
            self.ask("PUT", "/rules/a", {"ledger_account": "expenses:rent", **body}, 400)
        self.ask("DELETE", "/rules/a", None, 404)


class Batches(Case):
    def files(self):
        parts = [(100, "Anna Druck KG", self.issue("a", 100)), (30, "Unknown", "Gift")]
        return notification(batch(*parts)), camt(0, batch(*parts, is_itemised=False))

    def check(self, *files):
        for file in files * 2:
            self.load(file)
        self.assertEqual(self.bank_balances(), {"assets:bank:EUR": 130, "assets:suspense:EUR": -30})
        self.assertEqual((self.open_amounts("a"), [line["text"] for line in self.queue()]), ([0], ["Gift"]))

    def test_parts_then_sum(self):
        self.check(*self.files())
        [line] = self.queue("?state=discarded")
        self.ask("POST", f"/lines/{line['id']}/assign", {"ledger_account": "income:other"}, 409)

    def test_sum_then_parts(self):
        self.check(*reversed(self.files()))

    def check_fees(self, order):
        def fees(is_itemised):
            total, xml = batch((-10, "Bank", "Account"), (-5, "Bank", "Card"), is_itemised=is_itemised)
            return total, xml.replace("<NtryDtls>", "<BkTxCd><Prtry><Cd>NCHG</Cd></Prtry></BkTxCd><NtryDtls>")

        for file in order([notification(fees(True)), camt(0, fees(False))]):
            self.load(file)
        self.assertEqual(self.bank_balances("expenses"), {"assets:bank:EUR": -15, "expenses:bank-fees:EUR": 15})

    def test_fees_then_their_sum(self):
        self.check_fees(list)

    def test_a_sum_then_its_fees(self):
        self.check_fees(reversed)

    def test_the_sum_in_two_formats(self):
        parts, statement = self.files()
        self.check(parts, f"Date,Description,Amount\n{day()},Batch of 2,130.00\n".encode(), statement)

    def test_a_payment_of_the_same_amount_is_not_the_sum(self):
        parts, _ = self.files()
        total = batch((130, "", ""), is_itemised=False)
        self.load(parts)
        self.load(camt(0, entry(130, "Other AG", "Loan"), total))
        self.assertEqual(self.bank_balances(), {"assets:bank:EUR": 260, "assets:suspense:EUR": -160})
        self.assertEqual([line["text"] for line in self.queue()], ["Gift", "Loan"])
