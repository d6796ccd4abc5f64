"""Requests on both sides of the limits, and of the rules of EN 16931."""

import socket

from life import day
from support import Case, line

IMPOSSIBLE_PERIOD = {"start": "2026-01-02", "end": "2026-01-01"}
WRONG_IBAN = "DE00370400440532013000"
NO_ACCOUNT = {"account_number": "", "sort_code": "", "routing_number": "", "bank_code": ""}


def lamp(**more):
    return line("40", **more)


def amounts(*values):
    return [{"amount": value} for value in values]


class Shop(Case):
    def rejects(self, method, path, body=None, words="", status=400):
        with self.subTest(path=path, body=str(body)[:200]):
            self.assertIn(words, self.ask(method, path, body, status)["detail"])

    def rejects_draft(self, words, *lines, status=400, **more):
        draft = {"customer": "arts", "lines": lines or [lamp()], "finalize": True, **more}
        self.rejects("POST", "", draft, words, status)

    def file(self, invoice, format="ubl"):
        return self.ask("GET", f"/{invoice}/file?format={format}").decode()

    def assert_contains(self, text, *parts):
        for part in parts:
            self.assertIn(part, text)

    def silent_address(self):
        """Returns the address of a socket of this test that accepts no connections."""
        reserved = socket.socket()
        self.addCleanup(reserved.close)
        reserved.bind(("127.0.0.1", 0))
        return f"127.0.0.1:{reserved.getsockname()[1]}"


class Limits(Shop):
    def test_malformed_drafts_are_rejected(self):
        self.open_shop()
        for fields in [
            {"id": "with:colon"},
            {"id": "events"},
            {"id": "x" * 101},
            {"customer": "missing"},
            {"series": "missing"},
            {"due_days": 3661},
            {"due_days": 1, "due_date": "2030-01-01"},
            {"delivery_address": {"country": "UK"}},
            {"prepaid": "-1"},
            {"prepaid": "0.001"},
            {"discounts": [{"percent": "100.01"}]},
            {"discounts": [{"percent": "1", "amount": "1"}]},
            {"discounts": amounts("0.01") * 101},
            {"lines": [lamp(charges=[{"percent": "-1"}])]},
            {"lines": [lamp(period=IMPOSSIBLE_PERIOD)]},
            {"lines": [lamp(tax="101")]},
            {"lines": [lamp(discounts=[{"percent": "1", "tax": "7"}])]},
        ]:
            self.rejects_draft("", finalize=False, **fields)

    def test_malformed_records_are_rejected(self):
        self.open_shop()
        account = {**NO_ACCOUNT, "account_number": "1"}
        hook = f"http://{self.silent_address()}/"
        for path, cases in {
            "/seller": [
                {**account, "sort_code": "12-34-5"},
                {**account, "sort_code": "12-34-5x"},
                {**account, "routing_number": "021000022"},
                {**account, "bank_code": "two\nlines"},
                {**account, "account_number": "7" * 41},
                {**account, "sort_code": "123456", "bank_code": "062-000"},
                {**NO_ACCOUNT, "bank_code": "062-000"},
                {"tax_currency": "KWD"},
                {"tax_name": "x" * 41},
                {"peppol_id": "DE123456789"},
                {"reminders": "3,3"},
                {"reminders": "0"},
                {"time_zone": "Nowhere/Town"},
                {"bic": "SHORT"},
                {"country": ""},
                {"country": "Germany"},
                {"vat_id": "123456789"},
                {"email": "no-address"},
                {"iban": WRONG_IBAN},
                {"due_days": 3661},
            ],
            "/customers/arts": [
                {"peppol_id": "FR40303265045"},
                {"vat_id": "FRX"},
                {"vat_id": "123456789"},
                {"email": "no-address"},
                {"email": "two words@buyer.example"},
                {"email": "x" * 250 + "@buyer.example"},
                {"iban": WRONG_IBAN},
                {"tax": "missing"},
            ],
            "/rates/invalid": [
                {"parts": {f"T{part}": 1 for part in range(9)}},
                {"parts": {"GST": 0, "QST": 5}},
                {"parts": {"-": 5}},
                {"parts": {"GST": 5}, "percent": 6},
                {"parts": {"GST": 5}, "changes": {"2030-01-01": 6}},
                {"parts": {"GST": 5}, "category": "canary-islands"},
                {"percent": "7", "changes": {"soon": "8"}},
                {"category": "exempt", "reason_code": "UNKNOWN"},
                {"percent": "0"},
                {"percent": "100.5"},
                {"percent": "7", "category": "exempt"},
                {"percent": "7", "reason": "Exempt"},
            ],
            "/series/invalid": [
                {"pattern": pattern}
                for pattern in ["{x}-{000}", "{000}-{x}", "A}{000}", "A-{}", "A" * 56 + "{000}", "NO-COUNTER"]
            ],
            "/products/invalid": [
                {"prices": {"EUR": "1"}},
                {"name": "Item", "unit": "bucketful"},
                {"name": "Item", "prices": {"EURO": "1"}},
            ],
            "/webhooks/invalid": [{"url": "no-url"}, {"url": hook, "secret": "whsec_c2hvcnQ="}],
            "/billing/exchange-rates/USD-EUR-2027-01-01": [{"rate": "0"}],
            "/billing/exchange-rates/usd-eur-2027-01-01": [{"rate": "1"}],
            "/customers/%20padded": [{"name": "Invalid", "country": "FR"}],
            "/products/%20padded": [{"name": "Item"}],
            "/rates/%20padded": [{"percent": "7"}],
            "/series/%20padded": [{"pattern": "P{0}"}],
            "/webhooks/%20padded": [{"url": hook}],
        }.items():
            for fields in cases:
                self.rejects("PATCH", path, fields)

    def test_other_malformed_requests_are_rejected(self):
        self.open_shop()
        self.issue(lamp(), id="a")
        unknown_unit = [lamp(unit="bucketful")]
        for request in [
            ("PUT", "/subscriptions/with:colon", {"customer": "arts", "lines": [lamp()]}),
            ("PUT", "/subscriptions/invalid", {"customer": "arts", "lines": unknown_unit}),
            ("POST", "/subscriptions/invalid/change", {"lines": unknown_unit}),
            ("POST", "/a/send", {"by_hand": True, "to": ["office@buyer.example"]}, "by_hand"),
            ("POST", "/a/send", {"to": ["office@buyer.example"] * 21}, "20"),
            ("POST", "/a/payments", {"id": "stripe:pi_1"}),
            ("POST", "/a/credit-notes", {"amount": 1, "lines": [{"line": 1}]}),
            ("POST", "/a/credit-notes", {"id": "with:colon"}),
            ("POST", "/bank-lines/1/assign", {"invoices": []}),
            ("POST", "/billing/stripe-dismiss", {}),
            ("GET", "/a/file?format=text&unknown=1", None, "unknown"),
            ("POST", "/statements", b"not a statement"),
            ("POST", "/statements?unknown=1", b"Date;Amount\n2025-12-03;7.00", "unknown"),
            ("PUT", "/logo", b"not an image"),
            ("PUT", "/logo?unknown=1", None, "unknown"),
            ("POST", "/sheets?unknown=1", b"Name,Price\nTea,4", "unknown"),
            ("POST", "/sheets?columns=shade%3DColour", b"Name,Colour,Price\nTea,green,4", "shade"),
        ]:
            self.rejects(*request)

    def test_the_longest_values_are_accepted(self):
        self.open_shop()
        email = "x" * 64 + "@" + ".".join(["y" * 60] * 3)[1:] + ".example"
        self.ask("PATCH", "/rates/a", {"percent": "8", "parts": {f"T{part}": "1" for part in range(8)}})
        self.ask("PATCH", "/rates/b", {"percent": "100", "parts": {"x" * 40: "100"}})
        self.ask("PATCH", "/series/long", {"pattern": "A" * 55 + "{000}"})
        self.ask("PATCH", "/customers/arts", {"email": email, "due_days": 3660})

        hook = {"url": f"http://{self.silent_address()}/"}
        for number in [*range(20), 0]:
            self.ask("PATCH", f"/webhooks/hook-{number}", hook)
        self.rejects("PATCH", "/webhooks/hook-20", hook, "at most 20", 409)

    def test_payments_have_at_most_15_digits_and_no_ambiguous_decimals(self):
        self.open_shop()
        self.issue(line("9999999999999.99"), id="large", tax="zero")
        self.rejects("POST", "/large/payments", {"amount": "1.000"}, "decimals")
        self.ask("POST", "/large/payments", {"amount": 999999999999998})
        self.assertEqual(self.ask("POST", "/large/payments", {"amount": "0.01"})["status"], "paid")
        self.rejects("POST", "/large/payments", {"amount": "0.01", "allow_overpayment": True}, "15 digits")
        self.issue(lamp(), id="dinars", currency="KWD")
        self.rejects("POST", "/dinars/payments", {"amount": "1,000"})

    def test_a_name_identifies_one_invoice(self):
        self.open_shop()
        self.ask("PATCH", "/series/invoice", {"pattern": "EX-{0000}"})
        self.issue(lamp())
        self.issue(lamp(), id="EX-0001")
        self.rejects("GET", "/EX-0001", words="the id of one invoice and the number of another")
        self.assertEqual(self.state("id:EX-0001", "number"), ("EX-0002",))
        self.ask("PATCH", "/series/twin", {"pattern": "EX-000{0}"})
        self.rejects_draft("another series", series="twin", finalize=False, status=409)

    def test_mails_and_charges_need_their_addresses(self):
        address = self.silent_address()
        stripe = ["invoices.stripe_key=sk_test_1", f"invoices.stripe_url=http://{address}"]
        self.open_shop(f"invoices.smtp=smtp://{address}", *stripe)
        self.issue(lamp(), id="a", issue_date=day(-50))
        plan = {"customer": "arts", "lines": [lamp()], "start": day(300)}
        self.rejects("PUT", "/subscriptions/a", {**plan, "collect": True}, "`customer.stripe_customer`")
        self.ask("PATCH", "/seller", {"email": ""})
        self.rejects("POST", "/a/send", {}, "`seller.email`")
        self.rejects("POST", "/a/remind", None, "`seller.email`")
        self.rejects("PUT", "/subscriptions/a", {**plan, "send": True}, "`seller.email`")
        self.ask("PATCH", "/seller", {"email": "billing@nordlicht.example"})
        self.ask("PATCH", "/customers/arts", {"email": ""})
        self.rejects("PUT", "/subscriptions/a", {**plan, "send": True}, "`customer.email`")

    def test_a_sheet_becomes_a_draft_under_the_table_options(self):
        self.open_shop()
        for query, price in [("decimal=comma", "1.234"), ("decimal=point", "1234")]:
            [found] = self.ask("POST", f"/sheets?{query}", b"Name;Price\nTea;1,234")["draft"]["lines"]
            self.assertEqual(found["price"], price)
        sheet = (
            b"Thing,Description,SKU,Gross price (CHF),VAT %,Discount,Colour\nTea,Loose,T-1,4,7,5%,red\nBun,,,9,7,2 CHF,"
        )
        reply = self.ask("POST", "/sheets?columns=name%3DThing", sheet)
        draft = reply["draft"]
        self.assertEqual((reply["ignored"], draft["currency"], draft["prices_include_tax"]), (["Colour"], "CHF", True))
        self.assertEqual(
            [
                [one.get(name) for name in ["name", "description", "product", "tax", "discounts"]]
                for one in draft["lines"]
            ],
            [["Tea", "Loose", "T-1", "7", [{"percent": "5"}]], ["Bun", None, None, "7", amounts("2")]],
        )


class Rules(Shop):
    def test_dates_prepayments_and_discounts_have_limits(self):
        self.open_shop()
        self.rejects_draft("before 2000", issue_date="1999-12-31")
        self.issue(lamp(), id=7, issue_date="2000-01-01")
        self.assertEqual(self.state("id:7", "status"), ("overdue",))
        self.assertEqual(self.issue(lamp(), tax="zero", prepaid="40")["open"], 0)
        self.rejects_draft("`prepaid`", tax="zero", prepaid="40.01")
        self.rejects_draft("more than the line", lamp(discounts=amounts("40.01")), lamp())
        self.rejects_draft("more than the lines", lamp(quantity=0), discounts=[{"amount": "1", "tax": 19}])

        tenth = [{"percent": "10"}]
        for total, lines, fields in [
            (0, [lamp(discounts=amounts("40"))], {}),
            (4641, [lamp(quantity=0, discounts=amounts("1")), lamp()], {}),
            (0, [lamp()], {"discounts": amounts("40")}),
            (-5950, [lamp(quantity=-1)], {"discounts": amounts("10")}),
            (-4968, [lamp(tax="zero"), lamp(quantity=-2)], {"discounts": tenth}),
            (-3570, [lamp(quantity=0, tax="zero"), lamp(quantity=-1)], {"charges": amounts("10")}),
            (3600, [lamp(quantity=0), lamp(tax="zero")], {"discounts": tenth}),
            (3900, [lamp(tax="zero")], {"discounts": amounts("0.01") * 100}),
        ]:
            self.assertEqual(self.issue(*lines, **fields)["total"], total, lines)

    def test_rates_follow_their_categories(self):
        self.open_shop()
        self.rejects_draft("BR-CO-17", tax="0.49%")
        self.assertEqual([self.issue(lamp(), tax=tax)["total"] for tax in ["0.5%", "1"]], [4020, 4040])
        self.assertEqual(self.issue(lamp(), tax="Z")["document"]["taxes"][0]["tax"]["category"], "zero")
        self.ask("PATCH", "/rates/igic", {"category": "canary-islands", "percent": 0})
        self.rejects("PATCH", "/rates/igic", {"reason": "Islands"}, "BR-S-10")
        self.rejects("PATCH", "/rates/none", {"category": "zero", "reason_code": "VATEX-EU-132"}, "BR-Z-10")
        self.rejects_draft("BR-AF-05", tax="igic")
        self.assertEqual(self.ask("PATCH", "/rates/split", {"parts": {"A": 9, "B": 10}})["percent"], "19")
        self.rejects_draft("different taxes", lamp(tax="split"), lamp())

        for law in "AB":
            self.ask("PATCH", f"/rates/law-{law}", {"category": "exempt", "reason": law, "reason_code": "VATEX-EU-132"})
        self.issue(lamp(tax="law-A"), lamp(tax="law-B"), id="exempt")
        for format in ["ubl", "cii"]:
            self.assert_contains(self.file("exempt", format), ">A; B<", ">VATEX-EU-132<")

        # Without decimals, the VAT in a gross price can be a whole unit off.
        self.issue(line("101"), id="yen", currency="JPY", prices_include_tax=True, tax=100)
        self.rejects("GET", "/yen/file?format=ubl", words="BR-CO-17", status=409)

    def test_the_rounding_of_gross_prices_goes_to_a_line_with_a_quantity_or_else_to_an_adjustment(self):
        self.open_shop()

        def gross(*lines, **more):
            return self.issue(*lines, prices_include_tax=True, **more)["document"]

        document = gross(line("238", discounts=[{"percent": "50"}]), discounts=[{"percent": "10"}])
        [first] = document["lines"]
        self.assertEqual((first["amount"], float(first["price"])), (10000, 200))
        self.assertEqual(
            [(one["amount"], one["gross"], one["base"]) for one in first["adjustments"] + document["adjustments"]],
            [(10000, 11900, 20000), (1000, 1190, 10000)],
        )
        document = gross(line("0"), lamp(quantity=0, charges=amounts("0.10")), line("0.10"))
        self.assertEqual([one["amount"] for one in document["lines"]], [0, 8, 9])
        document = gross(lamp(tax=7), charges=[{"amount": "0.10", "tax": 19}] * 2)
        self.assertEqual([one["amount"] for one in document["adjustments"]], [9, 8])

    def test_each_category_needs_identifiers_of_the_parties(self):
        self.open_shop()
        self.ask("PATCH", "/seller", {"registration": ""})
        self.rejects_draft("BR-CO-26", tax="outside-scope")
        self.rejects_draft("BR-AE-02", tax="reverse-charge")
        self.rejects("PATCH", "/customers/arts", {"registration": "RCS 1", "vat_id": "FR1"}, "BR-CO-09")
        self.ask("PATCH", "/customers/arts", {"registration": "RCS 1"})
        self.issue(lamp(), tax="reverse-charge")
        self.ask("PATCH", "/customers/arts", {"vat_id": "FR12"})
        self.rejects_draft("another country", tax="intra-community", delivery_address={"country": "de"})

        # BR-CO-26: the tax number identifies a seller only if nothing else does. BR-O-02 forbids the VAT id.
        self.ask("PATCH", "/seller", {"tax_number": "12/3"})
        for tax, count in [("zero", 1), ("outside-scope", 2)]:
            self.issue(lamp(), id=tax, tax=tax)
            for format in ["ubl", "cii"]:
                file = self.file(tax, format)
                self.assertEqual((file.count(">12/3<"), "DE123456789" in file), (count, count == 1))
                self.assertTrue(self.ask("POST", "/validation", file.encode())["is_valid"])
        self.ask("PATCH", "/seller", {"vat_id": ""})
        self.rejects_draft("BR-G-02", tax="export")
        self.assertEqual(self.issue(lamp())["document"]["seller"]["id"], "12/3")
        self.ask("PATCH", "/seller", {"tax_number": ""})
        self.rejects_draft("BR-S-02")

        # Where there is no VAT, those rules apply only if the customer requires an e-invoice.
        self.ask("PATCH", "/seller", {"country": "US"})
        self.issue(lamp(), id="sales-tax", tax=8)
        self.rejects("GET", "/sales-tax/file?format=ubl", words="BR-S-02", status=409)
        self.ask("PATCH", "/customers/arts", {"e_invoice": "xrechnung"})
        self.rejects_draft("BR-S-02", tax=8)

    def test_an_invoice_keeps_its_participant_ids(self):
        self.open_shop()
        self.ask("PATCH", "/seller", {"peppol_id": "9930:DE123456789"})
        self.ask("PATCH", "/customers/arts", {"e_invoice": "peppol", "peppol_id": "9957:FR40303265045"})
        self.issue(lamp(), id="a", order_reference=1)
        self.ask("PATCH", "/customers/arts", {"e_invoice": "en16931", "peppol_id": "9930:DE811907980"})
        self.assert_contains(self.file("a"), ">FR40303265045</cbc:EndpointID>", ">DE123456789</cbc:EndpointID>")

    def test_a_profile_extends_the_period_to_those_of_the_lines(self):
        self.open_shop()
        self.ask("PATCH", "/seller", {"peppol_id": "9930:DE123456789"})
        self.ask("PATCH", "/customers/arts", {"peppol_id": "9957:FR40303265045", "buyer_reference": "R-1"})
        earlier = lamp(period={"start": day(-9), "end": day(-1)})
        self.issue(lamp(), earlier, id="a", period={"start": day(0), "end": day(29)})
        for format, expected in [("ubl", [0, -9]), ("peppol", [-9, 0, -9])]:
            starts = [rest[:10] for rest in self.file("a", format).split("<cbc:StartDate>")[1:]]
            self.assertEqual(starts, [day(offset) for offset in expected])

    def test_e_invoices_without_an_iban_and_with_misleading_notes(self):
        self.open_shop()
        self.ask("PATCH", "/seller", {"iban": "", "account_number": "12345678", "sort_code": "123456"})
        self.issue(lamp(), id="local", note="#1 and #2\u0007a\uffffb\tc")
        self.assert_contains(
            self.file("local"), ">#AAI##1 and #2 a b\tc<", ">30</cbc:PaymentMeansCode>", ">12345678<", ">12-34-56<"
        )
        self.assert_contains(self.file("local", "cii"), ">12345678</ram:ProprietaryID>")
        self.ask("POST", "/local/credit-notes", {"id": "credit"})
        self.assert_contains(self.file("credit"), ">1</cbc:PaymentMeansCode>", "</cbc:PaymentDueDate>")
        self.ask("PATCH", "/seller", NO_ACCOUNT)
        self.issue(lamp(), id="cash", note="#1 in lamps")
        self.assert_contains(self.file("cash"), ">#1 in lamps<", ">1</cbc:PaymentMeansCode>", "</cbc:PaymentID>")
