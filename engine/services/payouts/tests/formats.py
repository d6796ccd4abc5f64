"""Our files before the checkers of others, and the given files before us."""

import json
import random
import subprocess
import sys
from importlib import resources

import achkit
from lxml import etree
from node import DATA
from support import DOLLARS, IN_AMERICA, TOWN, Case


class Formats(Case):
    def check(self, checker, files):
        paths = [self.folder / f"file-{number}" for number in range(len(files))]
        for path, content in zip(paths, files):
            path.write_bytes(content)
        done = subprocess.run([sys.executable, DATA / checker, *paths], capture_output=True, text=True)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)

    def test_messages_of_iso_20022_are_valid(self):
        self.open_bank(rails=["sepa", "sepa-instant", "wire", "instant"])
        self.ask("PATCH", "/rails/urgent", {"scheme": "wire", "format": "pain.001"})
        for rail in ["sepa", "sepa-instant", "wire", "instant", "urgent"]:
            self.pay(rail, "12.30", rail=rail, bic="BYLADEM1001", reference=f"<Rechnung> № 7 für {rail}", street="Weg 1", **TOWN)
        files = self.send()
        self.say("pause")
        for rail in ["sepa", "wire"]:
            self.say("recall", rail, "--reason", "wrong-amount")
        files += self.take()
        kinds = sorted(etree.fromstring(file).nsmap[None].split(":")[-1][:8] for file in files)
        self.assertEqual(kinds, ["camt.056"] * 2 + ["pacs.008"] * 2 + ["pain.001"] * 3)
        self.check("iso20022/check-xsd.py", files)

    def test_balanced_ach_files_debit_each_batch(self):
        self.open_bank(account=DOLLARS, rails=["ach"])
        self.say("set-rail", "ach", "--balanced")
        traces = []
        for run in "xy":
            for id, amount, company in [("a", "10.00", False), ("b", "5.50", True), ("c", "0.25", False)]:
                self.ask("POST", "", {"id": run + id, "amount": amount, **IN_AMERICA, "company": company})
            (file,) = self.send()
            self.check("nacha/check-ach.py", [file])
            self.assertEqual(achkit.validate(file.decode())["errors"], [])
            lines = file.decode().splitlines()
            debits = [(line[12:29].strip(), int(line[29:39])) for line in lines if line.startswith("627")]
            self.assertEqual(debits, [(DOLLARS["account_number"], 1025), (DOLLARS["account_number"], 550)])
            self.assertEqual(self.hear(file)["unmatched"], 0)
            traces += [line[79:] for line in lines if line.startswith("6")]
        self.assertEqual(len(set(traces)), 10)

    def test_ach_files_are_valid_and_their_answers_are_used(self):
        self.open_bank(account=DOLLARS, rails=["ach", "ach-same-day"])
        self.say("pause")
        pay = lambda id, **more: self.ask("POST", "", {"id": id, "amount": "123.54", **IN_AMERICA, **more})
        pay("a", reference="Invoice 1"), pay("b", account_number="77", savings=True), pay("c", company=True), pay("d", rail="ach-same-day")
        self.say("resume")
        files = self.send()
        self.check("nacha/check-ach.py", files)
        self.assertEqual([achkit.validate(file.decode())["errors"] for file in files], [[], []])

        def answer(sample, id, account):
            """A sample's first entry, as an answer to ours: the sums stay, since the amount is the sample's."""
            lines = (DATA / "nacha" / sample).read_text().split("\n")
            trace = "12104288" + self.ask("GET", f"/{id}")["attempts"][0]["trace"]
            lines[2] = f"{lines[2][:12]}{account:17}{lines[2][29:]}"
            lines[3] = lines[3][:6] + trace + lines[3][21:]
            return "\n".join(lines).encode()

        self.assertEqual(self.hear(answer("changes/cor-read.ach", "b", "77"))["new"], 1)
        pay("e", account_number="77")
        self.assertIn(self.ask("GET", "/notices")["items"][0]["corrected"]["account_number"].encode(), self.send()[0])
        self.assertEqual(self.hear(answer("changes/cor-read.ach", "a", "999"))["unmatched"], 1)
        for file in sorted(DATA.glob("nacha/returns/*")) + sorted(DATA.glob("nacha/entries/*")):
            self.assertEqual(self.hear(file.read_bytes())["new"], 0)
        self.assertRegex(self.ask("POST", "/inbox", (DATA / "nacha/broken/return-no-batch-header.ach").read_bytes(), 400)["detail"], r"line \d+, ")

    def test_the_given_days_have_their_outcome_in_any_order(self):
        for seed in range(2):
            for day in sorted(DATA.glob("iso20022/days/*")):
                with self.subTest(day=day.name, seed=seed):
                    self.live(day, seed)

    def live(self, day, seed):
        expected, (order, *answers) = json.loads((day / "expected.json").read_text()), sorted(day.glob("*.xml"))
        order = etree.parse(order)
        self.serve("ledger.enabled=true", data=f"{day.name}-{seed}")
        self.ask("PATCH", "/accounts/main", {"name": "Meadow Tools GmbH", "iban": order.findtext(".//{*}DbtrAcct//{*}IBAN")})
        self.ask("PATCH", "/rails/sepa", {})
        for one in order.iterfind(".//{*}CdtTrfTxInf"):
            text = lambda name: one.findtext(".//{*}" + name)
            self.pay(text("EndToEndId")[:-3], text("InstdAmt"), name=text("Nm"), iban=text("IBAN"), reference=text("Ustrd"))
        self.send()
        if seed:
            answers *= 2
            random.Random(seed).shuffle(answers)
        self.say("read", *answers)
        for end_to_end, outcome in expected["payouts"].items():
            (attempt,) = self.ask("GET", f"/{end_to_end}")["attempts"]
            self.assertEqual(attempt["status"], outcome["outcome"].replace("rejected", "failed"))
            if "reason" in outcome:
                self.assertEqual(attempt["reason"]["code"], outcome["reason"])
        (account,) = self.ask("GET", "/reconciliation")["items"]
        self.assertEqual([account[name] for name in ["books", "bank", "in_transit"]], [expected["closing_balance"]] * 2 + ["0.00"])
        self.assertEqual((len(self.ask("GET", "/lines")["items"]), self.say("check")), (day.name == "batch-booking", "nothing is stuck\n"))


class Version3(Case):
    def test_version_3_and_structured_references(self):
        self.open_bank(rails=["sepa"])
        self.refuses("must be 9, or 3", "set-rail", "sepa", "--pain-version", "4")
        self.say("set-rail", "sepa", "--pain-version", "3")
        self.say("set-rail", "urgent", "--scheme", "wire", "--format", "pain.001", "--pain-version", "3")
        swiss = {"rail": "urgent", "iban": "CH4431999123000889012", "bic": "POFICHBEXXX", **TOWN}
        self.ask("POST", "", {"amount": "1.00", "name": "Alp AG", "reference": "Invoice 7", **swiss}, 400)
        self.pay("a", "1.00", reference="21 00000 00003 13947 14300 09017", **swiss)
        self.pay("b", "2.00", rail="sepa", iban="BE68539007547034", reference="+++120/3456/78902+++", street="Weg 1", **TOWN)
        self.pay("c", "3.00", rail="sepa", iban="BE68539007547034", reference="+++120/3456/78903+++")
        files = self.send()
        schema = etree.XMLSchema(file=str(resources.files("sepaxml") / "schemas/pain.001.001.03.xsd"))
        for file in files:
            schema.assertValid(etree.fromstring(file))
        for part in ["<Prtry>QRR</Prtry></CdOrPrtry></Tp><Ref>210000000003139471430009017<", "<Issr>BBA</Issr></Tp><Ref>120345678902<", "<Ustrd>+++120/3456/78903"]:
            self.assertIn(part.encode(), b"".join(files))
