"""The files of invoices, judged by the official rules, the XML Schemas, qpdf and poppler."""

import copy
import json
import os
import random
import re
import subprocess
from xml.etree import ElementTree

from support import DATA, SCHEMATRON, Case, line

DRAFTS = {
    "plain": {"lines": [line("95.00", quantity=8, unit="hour")], "order_reference": "PO 7 <&>", "buyer_reference": "04011000-12345-03"},
    "reduced": {"lines": [line("0.33"), line("0.33"), line("12.3456", quantity="2.5", tax="5,5 %"), line(3, tax=0)], "language": "fr"},
    "reverse-charge": {"lines": [line(1000)], "tax": "reverse-charge", "language": "de"},
    "exempt": {"lines": [line(80, tax="medical"), line(20, tax="exempt"), line(10)]},
    "intra-community": {"lines": [line(500, tax="K")], "period": {"start": "2026-01-01", "end": "2026-01-31"}},
    "export": {"lines": [line(500, tax="export")], "currency": "USD"},
    "outside-scope": {"lines": [line(500, tax="outside-scope")]},
    "discounts": {
        "lines": [line(100, discounts=[{"percent": 10}], charges=[{"amount": "2.50", "reason": "Packing"}]), line("33.33", quantity=3, tax=7), line(-5)],
        "discounts": [{"percent": "2.5", "reason": "Loyalty"}, {"amount": 1}], "charges": [{"amount": "4.90", "tax": 19}],
    },
    "prepaid": {"lines": [line("99.99")], "prepaid": "50.00", "currency": "CHF", "round_to": 5},
    "gross": {"lines": [line("9.99", quantity=3), line("0.99", quantity=7), line(5, tax=7)], "prices_include_tax": True, "discounts": [{"percent": 5}]},
    "negative": {"lines": [line(10), line(-25), line("-0.00")]},
    "yen": {"lines": [line(333, quantity=3)], "currency": "JPY", "prices_include_tax": True},
}


class Documents(Case):
    def run_tool(self, *command):
        done = subprocess.run(command, cwd=self.folder, capture_output=True, text=True)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return done.stdout

    def test_all_kinds_of_invoices_break_no_rule(self):
        self.open_shop()
        self.say("set-customer", "arts", "--vat-id", "FR40303265045")
        self.say("set-rate", "medical", "--category", "exempt", "--reason", "Medical care", "--reason-code", "vatex-eu-132-1c")
        ids = [self.issue(id=id, **draft)["id"] for id, draft in DRAFTS.items()]
        for id, more in {"discounts": {}, "reduced": {"amount": "10.00"}, "reverse-charge": {"lines": [line(1)]}, "prepaid": {}, "exempt": {"amount": 55}, "gross": {"lines": [{"line": 1, "quantity": 2}]}}.items():
            ids.append(self.ask("POST", f"/{id}/credit-notes", {"id": f"credit-{id}", **more})["id"])
        self.say("set-seller", "--vat-id", "", "--registration", "", "--iban", "", "--tax-number", "12/345/67890")
        ids.append(self.issue(line(10, tax="exempt"), id="small-business")["id"])
        for id in ids:
            self.say("export", id, "--out", f"{id}.ubl.xml")
            self.say("pdf", id, "--out", f"{id}.pdf")
            self.run_tool("qpdf", "--check", f"{id}.pdf")
            self.run_tool("pdfdetach", "-savefile", "factur-x.xml", "-o", f"{id}.cii.xml", f"{id}.pdf")
            self.assertEqual((self.folder / f"{id}.cii.xml").read_bytes(), self.ask("GET", f"/{id}/file?format=cii"))
            for name in [f"{id}.pdf", f"{id}.ubl.xml"]:
                self.assertEqual(json.loads(self.say("read", name, "--json"))["totals"], self.ask("GET", f"/{id}")["document"]["totals"])
        python, files = f"{os.environ['HOLDFAST_SAXON']}/bin/python3", sorted(self.folder.glob("*.xml"))
        self.assertEqual(self.run_tool(python, DATA / "en16931/check-invoice.py", *files), "")
        self.run_tool(python, DATA / "iso20022/check-xsd.py", "--xsd", DATA / "en16931/xsd", *files)
        self.assertEqual(self.say("validate", *files, *self.folder.glob("*.pdf")), "")

    def test_files_of_others_get_their_verdict(self):
        self.assertEqual(self.say("validate", DATA / "factur-x/pdf/EN16931_Einfach.pdf"), "")
        for name, profile in [("Facture_FR_MINIMUM", "Factur-X MINIMUM"), ("Facture_FR_BASICWL", "Factur-X BASIC WL")]:
            self.assertEqual(json.loads(self.say("validate", DATA / f"factur-x/pdf/{name}.pdf", "--json"))["profile"], profile)
        self.assertRegex(self.engine("invoices", "validate", DATA / "factur-x/pdf/XRECHNUNG_Einfach.pdf").stderr, "not checked: .*xrechnung_2.1")
        example = DATA / "en16931/examples/ubl/ubl-tc434-example4.xml"
        (self.folder / "wrong.xml").write_text(example.read_text().replace(">4675.00</cbc:Payable", ">4675.01</cbc:Payable"))
        self.assertRegex(self.engine("invoices", "validate", "wrong.xml", code=1).stdout, r"\ABR-CO-16 fatal wrong.xml:\d+ .*\n\Z")
        self.assertIn("4,675.00", self.say("read", example))
        self.assertEqual(self.say("pdf", "wrong.xml"), "wrong.pdf\n")
        self.refuses("file already exists", "pdf", "wrong.xml")
        self.refuses("not a valid e-invoice", "validate", "wrong.pdf")
        self.serve()
        verdict = self.ask("POST", "/validation", (self.folder / "wrong.xml").read_bytes())
        self.assertEqual((verdict["is_valid"], verdict["findings"][0]["rule"]), (False, "BR-CO-16"))


class Profiles(Case):
    def test_reference_invoices_are_valid(self):
        self.say("validate", *(DATA / "xrechnung/valid").glob("*.xml"), *(DATA / "cius/peppol/examples").glob("*.xml"))

    def test_the_schema_is_checked(self):
        text = (DATA / "cius/peppol/examples/base-example.xml").read_text()
        for new, message in [("<cbc:Remark>x</cbc:Remark><cbc:IssueDate>", "has no element Remark"), ("<cbc:Note>x</cbc:Note><cbc:IssueDate>", "must come before Note"), ('<cbc:IssueDate a="1">', "has no attribute a")]:
            (self.folder / "a.xml").write_text(text.replace("<cbc:IssueDate>", new, 1))
            self.assertIn(message, self.engine("invoices", "validate", "a.xml", code=1).stdout)

    def test_mutated_invoices_violate_the_same_rules_as_under_saxon(self):
        rng, files = random.Random(66), []
        samples = sorted((DATA / "xrechnung/valid").glob("*.xml")) + sorted((DATA / "cius/peppol/examples").glob("*.xml")) * 2
        for number in range(300):
            tree = ElementTree.parse(rng.choice(samples))
            nodes = [(parent, child) for parent in tree.iter() for child in parent if "en16931:2017" not in "".join(child.itertext())]
            parent, child = rng.choice(nodes)
            if rng.random() < 0.1:
                parent.insert(list(parent).index(child), copy.deepcopy(child))
            elif len(child) or rng.random() < 0.5:
                parent.remove(child)
            else:
                child.text = rng.choice(["7", "59", "48", "384", "1.5"])
            for prefix, uri in dict(pair for _, pair in ElementTree.iterparse(samples[1], ["start-ns"])).items():
                ElementTree.register_namespace(prefix, uri)
            files.append(self.folder / f"{number}.xml")
            tree.write(files[-1], encoding="unicode")

        saxon = subprocess.run([f"{os.environ['HOLDFAST_SAXON']}/bin/python3", SCHEMATRON, DATA / "cius", *files], capture_output=True, text=True, check=True)
        verdicts = self.engine("invoices", "validate", "--json", *files, code=1).stdout.splitlines()
        differences, compared = [], 0
        for official, verdict in zip(saxon.stdout.splitlines(), map(json.loads, verdicts), strict=True):
            found = {f"{'fatal' if one['is_fatal'] else 'warning'} {one['rule']}" for one in verdict["findings"]}
            if "fatal XSD" in found:
                continue
            expected = {re.sub(r"(R043)-\d", r"\1", rule) for rule in official.split("\t")[1].split(",") if rule and not rule.startswith("information")}
            found = {rule for rule in found if re.search(r" (PEPPOL|BR-DE-|BR-DEX|BR-TMP|DE-R)", rule)}
            compared += bool(expected)
            if found != expected:
                differences.append((verdict["file"], found - expected, expected - found))
        self.assertEqual(differences, [])
        self.assertGreater(compared, 20)
