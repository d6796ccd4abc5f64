"""One statement with a line for each rule of matching."""

from life import day
from support import Case, line

MILLER = "GB29NWBK60161331926819"
OLD = "DE02120300000000202051"
NEW = "DE02500105170137075030"

# The customers and prices of the invoices `MT-0001` and up, in pounds.
INVOICES = [
    ("miller", [101, 102, 103, 104]),
    ("baker", [105, 106, 107, 107, 109, 110]),
    ("moved", [111, 112]),
    ("miller", [113, 114]),
]
# Invoices whose numbers are short or resemble dates: the pattern, the counter and the price.
ODD_NUMBERS = [
    ("S-{0000}", 1, 131),
    ("2031{0000}", 1231, 132),
    ("3112{0000}", 2031, 133),
    ("1231{00}", 31, 134),
    ("2031-01-{00}", 15, 135),
]
# A line as `amount;payer;IBAN;text`, the invoices that it pays or may be for, and words of the reason why it pays none.
LINES = [
    ("101.00;Unknown;;Rg.mt0001Danke", "MT-0001", ""),
    (f"102.00;Unknown;{MILLER};by account", "MT-0002", ""),
    ("103.00;MUELLER & SOEHNE GMBH;;by transliterated name", "MT-0003", ""),
    ("104.00;Soehne Mueller;;by similar name", "MT-0004", ""),
    ("111.00;Old Name;;by former name", "MT-0011", ""),
    ("227.00;Unknown;;MT-0013 and MT-00 14 and MT-0009 and MT-0013", "MT-0013 MT-0014", ""),
    (f"50.01;Unknown;{NEW};part of MT-0012", "MT-0012", ""),
    (f"1.01;Unknown;{OLD};former account MT-0012", "MT-0012", "neither the payer nor the amount"),
    ("1.02;Unknown;;only MT-0006", "MT-0006", "neither the payer nor the amount"),
    ("106.00;Unknown;;only the amount", "MT-0006", "the payer has none"),
    ("115.00;Baker Ltd;;the amount in another currency", "", "none has this amount"),
    ("106.00;Soehne Mueller;;another customer MT-0006", "MT-0006", "customer `miller`"),
    ("106.01;Baker Ltd;;too much MT-0006", "MT-0006", "106.00 GBP open"),
    ("107.00;Baker Ltd;;two equal invoices", "MT-0007 MT-0008", "more than one"),
    ("105.00;Baker Ltd;;the amount of another MT-0006", "MT-0006 MT-0005", "more than one"),
    ("212.99;Baker Ltd;;too little for MT-0006 MT-0007", "MT-0006 MT-0007", "more than one"),
    ("1.03;Baker Ltd;;again MT-0009", "MT-0009", "paid already"),
    ("40.00;Baker Ltd;;entered MT-0010", "MT-0010", "recorded by hand"),
    ("1.04;Baker Ltd;;in euros MT-0015", "MT-0015", "not in GBP"),
    (
        "1.05;Unknown;;MT-0005 MT-0006 MT-0007 MT-0008 MT-0009 MT-0010",
        "MT-0005 MT-0006 MT-0007 MT-0008 MT-0009",
        "neither",
    ),
    ("1.06;Unknown;;longer MT-00061", "", "names no invoice"),
    ("1.07;Unknown;;by chance S-0001", "", "names no invoice"),
    ("131.00;Soehne Mueller;;with its amount S-0001", "S-0001", "customer `miller`"),
    ("1.08;Unknown;;on 2031-12-31", "", "names no invoice"),
    ("1.09;Unknown;;on (31.12.2031),", "", "names no invoice"),
    ("1.10;Unknown;;on 12/31/31", "", "names no invoice"),
    ("1.11;Unknown;;no date 2031-1-231", "20311231", "neither"),
    ("1.12;Unknown;;no date 20-31-1231", "20311231", "neither"),
    ("1.13;Unknown;;no date 3112-2-31 or 3112-20-31", "31122031", "neither"),
    ("1.14;Unknown;;no date 1231-3-1", "123131", "neither"),
    ("1.15;Unknown;;MT-0006 of 2031-12-31", "MT-0006", "neither"),
    ("1.16;Unknown;;number 2031-01-15", "2031-01-15", "neither"),
    ("1.17;Unknown;;on 2031/01/15", "", "names no invoice"),
    ("-109.00;Baker Ltd;;back MT-0009 MT-0006", "MT-0009", "refund"),
    ("-1.18;Baker Ltd;;back MT-0010", "MT-0010", "refund"),
]
# A line that is older than the invoice with its payer and amount.
EARLY_LINE = ("105.00;Baker Ltd;;before the invoice", "MT-0005", "the payer has none")
# A debit that names only an unpaid invoice.
OUTGOING_LINE = "-1.19;Baker Ltd;;unrelated MT-0006"


class Matching(Case):
    def setUp(self):
        super().setUp()
        self.open_shop()
        self.ask("PATCH", "/customers/miller", {"name": "Müller & Söhne GmbH", "country": "DE", "iban": MILLER})
        self.ask("PATCH", "/customers/baker", {"name": "Baker Ltd", "country": "DE"})
        self.ask("PATCH", "/customers/moved", {"name": "Old Name", "country": "DE", "iban": OLD})
        self.ask("PATCH", "/customers/moved", {"name": "New Name", "iban": NEW})
        self.ask("PATCH", "/series/invoice", {"pattern": "MT-{0000}"})
        for customer, prices in INVOICES:
            for price in prices:
                self.issue(line(price), customer=customer, currency="GBP", tax="zero")
        self.issue(line(115), customer="baker", tax="zero")
        for pattern, first, price in ODD_NUMBERS:
            self.ask("PATCH", f"/series/odd-{price}", {"pattern": pattern, "first": first})
            self.issue(line(price), customer="baker", currency="GBP", tax="zero", series=f"odd-{price}")
        self.ask("POST", "/MT-0009/payments", {"amount": "109.00", "method": "cash"})
        self.ask("POST", "/MT-0010/payments", {"amount": "40.00", "method": "bank"})

        rows = ["Date;Currency;Amount;Payer;IBAN;Description", f"{day(-1)};GBP;{EARLY_LINE[0]}"]
        rows += [f"{day(0)};GBP;{row}" for row in [*(example[0] for example in LINES), OUTGOING_LINE]]
        self.reply = self.ask("POST", "/statements", "\n".join(rows).encode())
        self.lines = {one["text"]: one for one in self.reply["lines"]}

    def test_a_line_pays_only_if_two_details_agree(self):
        self.assertEqual(self.reply["outgoing"], 1)
        for row, invoices, reason in [*LINES, EARLY_LINE]:
            with self.subTest(row):
                found = self.lines[row.split(";")[-1]]
                self.assertEqual(found["state"], "unmatched" if reason else "matched")
                self.assertEqual(found.get("invoices", []), invoices.split())
                self.assertIn(reason, found.get("reason") or "")

    def test_a_line_is_assigned_only_to_invoices_that_can_take_it(self):
        # A refund applies to one invoice, and may be all that it has received.
        for text, invoices, status in [
            ("back MT-0010", [], 400),
            ("back MT-0010", ["MT-0010", "MT-0009"], 409),
            ("back MT-0009 MT-0006", ["MT-0010"], 409),
            ("back MT-0009 MT-0006", ["MT-0009"], 200),
            ("two equal invoices", ["MT-0015"], 400),
            ("too much MT-0006", ["MT-0006", "MT-0006"], 200),
            ("two equal invoices", ["MT-0007", "MT-0008"], 200),
        ]:
            found = self.ask("POST", f"/bank-lines/{self.lines[text]['id']}/assign", {"invoices": invoices}, status)
            if status == 200:
                self.assertEqual((found["state"], found["invoices"]), ("matched", invoices[:1]))
