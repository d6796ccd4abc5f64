"""XRechnung, Peppol, and sellers outside the euro area."""

import os
import subprocess

from documents import DRAFTS
from life import day
from support import DATA, SCHEMATRON, Case, line

FONT = "/usr/share/fonts/truetype/dejavu/DejaVuSans.ttf"


class Profiles(Case):
    def export_all(self):
        """Exports all kinds of invoices to a French and to a German buyer, in each profile."""
        self.open_shop()
        self.say(
            "set-seller",
            "--contact",
            "Accounts",
            "--phone",
            "+49 40 123456",
            "--peppol-id",
            "9930:DE123456789",
            "--note",
            "Thanks",
            "--tax-currency",
            "EUR",
        )
        self.say(
            "set-customer",
            "arts",
            "--vat-id",
            "FR40303265045",
            "--peppol-id",
            "9957:FR40303265045",
            "--buyer-reference",
            "R-1",
        )
        self.say("set-rate", "medical", "--category", "exempt", "--reason", "Medical care")
        for currency in ["CHF", "JPY"]:
            self.say("set-exchange-rate", f"{currency}-EUR-{day(0)}", "--rate", "1.05")
        ids = []
        for country in ["FR", "DE"]:
            self.say("set-customer", "arts", "--country", country)
            drafts = {id: draft for id, draft in DRAFTS.items() if (id, country) != ("intra-community", "DE")}
            ids += [self.issue(id=f"{country}-{id}", note="Fragile", **draft)["id"] for id, draft in drafts.items()]
            ids += [
                self.ask("POST", f"/{country}-{id}/credit-notes", {"id": f"{country}-credit-{id}"})["id"]
                for id in ["discounts", "prepaid"]
            ]
        prorated = {**line(1), "period": {"start": day(-9), "end": day(-1)}}
        ids.append(self.issue(line(1), prorated, id="prorated", period={"start": day(0), "end": day(29)})["id"])
        for id in ids:
            for format in ["xrechnung", "xrechnung-cii", "peppol"]:
                (self.folder / f"{id}.{format}.xml").write_bytes(self.ask("GET", f"/{id}/file?format={format}"))
        return sorted(self.folder.glob("*.xml"))

    def test_our_validator_accepts_all_kinds_of_invoices(self):
        self.assertNotIn(" fatal ", self.say("validate", *self.export_all()))
        self.assertIn('<cbc:TaxAmount currencyID="EUR">19.95<', self.say("export", "FR-prepaid", "--format", "peppol"))

    def test_finalising_demands_the_fields_of_the_profile(self):
        self.open_shop()
        self.refuses("CL008", "set-customer", "arts", "--peppol-id", "EM:a@b.example")
        self.refuses("participant id", "set-customer", "arts", "--e-invoice", "peppol")
        self.assertIn("due_days", self.ask("PATCH", "/seller", {"due_days": "soon"}, 400)["detail"])
        self.assertIn("unknown field", self.ask("PATCH", "/seller", {"papr": "a4"}, 400)["detail"])
        self.issue(line(1), id="old")
        self.say("set-customer", "arts", "--e-invoice", "xrechnung")
        self.issue(line(1), id="a", finalize=False)
        self.refuses("BR-DE-15", "export", "old", "--format", "xrechnung")
        for rule, fix in [
            ("BR-DE-15", ["set-customer", "arts", "--buyer-reference", "991-1"]),
            ("BR-DE-5", ["set-seller", "--contact", "A"]),
            ("BR-DE-6", ["set-seller", "--phone", "123"]),
        ]:
            self.refuses(rule, "finalize", "a")
            self.say(*fix)
        self.say("finalize", "a")
        self.assertIn("xrechnung_3.0", self.say("export", "a", "--format", "xrechnung"))


class Official(Case):
    export_all = Profiles.export_all

    def test_the_official_rules_accept_all_kinds_of_invoices(self):
        files = self.export_all()
        for script in [[SCHEMATRON, DATA / "cius"], [DATA / "en16931/check-invoice.py"]]:
            result = subprocess.run(
                [f"{os.environ['HOLDFAST_SAXON']}/bin/python3", *script, *files], capture_output=True, text=True
            )
            self.assertEqual([row for row in result.stdout.splitlines() if "fatal" in row], [])
            self.assertEqual(result.returncode, 0, result.stderr)


class Abroad(Case):
    def move_to(self, country, currency, *settings):
        self.open_shop(*settings)
        self.say(
            "set-seller",
            "--country",
            country,
            "--currency",
            currency,
            "--vat-id",
            "",
            "--iban",
            "",
            "--registration",
            "",
        )
        self.say("set-customer", "arts", "--country", country)

    def printed(self, id, *command):
        self.say("pdf", id, "--out", "a.pdf")
        return subprocess.run(command, cwd=self.folder, capture_output=True, text=True, check=True).stdout

    def test_a_seller_without_vat_has_its_own_words_paper_and_account(self):
        self.move_to("US", "USD")
        self.refuses("check digit", "set-seller", "--routing-number", "121042881", "--account-number", "4400")
        self.say("set-seller", "--routing-number", "121042882", "--account-number", "4400")
        self.issue(line(200, tax="8.875"), line(5, tax="exempt"), id="a")
        text = self.printed("a", "pdftotext", "-layout", "a.pdf", "-")
        self.assertNotIn("VAT", text)
        self.assertRegex(
            text, r"(?s)Sales tax 8.875% on 200.00 USD +17.75.*Routing number +121042882.*Account number +4400"
        )
        self.assertIn("(letter)", self.printed("a", "pdfinfo", "a.pdf"))
        self.refuses("has no e-invoice", "export", "a")

    def test_stacked_taxes_are_rounded_and_booked_separately(self):
        self.move_to("CA", "CAD")
        self.say("set-rate", "quebec", "--part", "GST=5", "--part", "QST=9.975")
        self.refuses("sum of the rate's", "set-rate", "quebec", "--percent", "15")
        # 14.975 % of 10.10 would be 1.51.
        self.assertEqual(self.issue(line("10.10"), id="a", tax="quebec")["total"], 1010 + 51 + 101)
        self.assertRegex(
            self.say("export", "a", "--format", "text"), r"GST 5% on .* 0.51 CAD\n +QST 9.975% on .* 1.01 CAD\n"
        )

        def taxes():
            return {name: cents for name, cents in self.balances().items() if name.startswith("liabilities")}

        self.assertEqual(taxes(), {"liabilities:tax:CAD:5:GST": -51, "liabilities:tax:CAD:9.975:QST": -101})
        self.ask("POST", "", {"customer": "arts", "lines": [line(1, tax="quebec"), line(1, tax="14.975")]}, 400)
        self.say("credit", "a", "--line", '{"line": 1}')
        self.assertEqual(taxes(), {})

    def test_vat_that_is_a_whole_unit_off_its_rate_has_no_e_invoice(self):
        self.open_shop()
        for id, price in [("odd", "25"), ("even", "26")]:
            self.issue(line(price), id=id, tax="100", currency="JPY", prices_include_tax=True)
        self.refuses("BR-CO-17", "export", "odd", "--format", "ubl")
        self.assertIn("<Invoice", self.say("export", "even", "--format", "ubl"))

    def test_equal_rates_of_two_countries_are_booked_apart(self):
        self.open_shop()
        for country in ["AT", "FR", "DE"]:
            self.say("set-rate", country.lower(), "--percent", "20")
            self.say("set-customer", "arts", "--country", country)
            self.issue(line(100), tax=country)
        self.assertEqual(
            {name for name in self.balances() if "vat" in name},
            {f"liabilities:vat:EUR:20{end}" for end in ["", ":at", ":fr"]},
        )

    def test_vat_is_stated_in_the_tax_currency(self):
        self.open_shop()
        self.say("set-seller", "--tax-currency", "EUR")
        self.say("set-exchange-rate", f"USD-EUR-{day(-32)}", "--rate", "0.5")
        self.issue(line(100), id="a", currency="USD", finalize=False)
        self.refuses(f"set-exchange-rate USD-EUR-{day(0)}", "finalize", "a")
        for offset, rate in [(-3, "0.92"), (1, "2")]:
            self.say("set-exchange-rate", f"USD-EUR-{day(offset)}", "--rate", rate)
        self.say("finalize", "a")
        self.assertIn("VAT in EUR, at 0.92 EUR per USD: €17.48", self.say("export", "a", "--format", "text"))

    def test_letters_are_printed_with_a_fallback_font_or_rejected(self):
        self.open_shop(f'pdf.fonts=["{FONT}"]')
        self.issue(line(1, name="Tea (שלום) شركة النخيل 42"), id="a")
        self.assertLessEqual(set("שלוםشركةالنخيل"), set(self.printed("a", "pdftotext", "a.pdf", "-")))
        self.say("export", "a", "--out", "b.xml")
        self.refuses("no font for PDFs has the characters", "pdf", "b.xml")
        self.say("pdf", "b.xml", "--font", FONT)
        self.issue(line(1, name="青山"), id="c")
        self.refuses("山青", "pdf", "c")
