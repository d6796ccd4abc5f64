"""Rejections that omit something, debits of ACH files, duplicates, and the contents of files."""

import re

from support import DOLLARS, IN_AMERICA, Case, document, status

REASON = "<StsRsnInf><Rsn><Cd>FF01</Cd></Rsn></StsRsnInf>"
QR_PAYEE = {"name": "Example AG", "iban": "CH4431999123000889012", "town": "Biel", "country": "CH"}
QR_REFERENCE = "0" * 25 + "11"


def report(group, rest=""):
    return document("pain.002.001.10", "CstmrPmtStsRpt", f"<OrgnlGrpInfAndSts>{group}</OrgnlGrpInfAndSts>{rest}")


def marked(record):
    return record[:79] + "REJ06030" + record[87:]


class Rejections(Case):
    def test_a_rejection_leaves_a_finding_whatever_it_omits(self):
        self.open_bank()
        self.pay("a", "10")
        self.pay("b", "20")
        self.send()
        file = f"<OrgnlMsgId>{self.ask('GET', '/files')['items'][0]['id']}</OrgnlMsgId>"
        batch = "<OrgnlPmtInfAndSts>{}</OrgnlPmtInfAndSts>".format

        def transaction(body):
            return batch(f"<TxInfAndSts>{body}</TxInfAndSts>")

        responses = [
            report(f"<GrpSts>RJCT</GrpSts>{REASON}"),
            report(f"<GrpSts>RJCT</GrpSts>{REASON}").replace(b">M<", b">N<"),
            report("<OrgnlMsgId>NOTPROVIDED</OrgnlMsgId><GrpSts>RJCT</GrpSts>"),
            report("<OrgnlMsgId>UNKNOWN</OrgnlMsgId><GrpSts>CANC</GrpSts>"),
            report("<OrgnlMsgId>HF0</OrgnlMsgId><GrpSts>RJCT</GrpSts>"),
            report("", batch("<PmtInfSts>RJCT</PmtInfSts>")),
            report("", transaction("<TxSts>RJCT</TxSts>")),
            report(file, transaction("<TxSts>RJCT</TxSts>")),
            report(file, transaction(f"<OrgnlEndToEndId>A-A1</OrgnlEndToEndId>{REASON}")),
            report(file + REASON),
            report(file + "<GrpSts>PART</GrpSts>"),
        ]
        for response in responses:
            with self.subTest(response):
                self.ask("POST", "/inbox?name=answer.xml", response)
                (finding,) = self.findings()
                self.assertIn("Ask the bank which payouts", finding)
                self.say("dismiss", "all")
                self.ask("POST", "/inbox?name=answer.xml", response)
                self.assertEqual(self.findings(), [])

        self.hear(
            report(
                "",
                transaction("<TxSts>RJCT</TxSts>")
                + "".join(
                    transaction(f"<OrgnlEndToEndId>X{n}-A1</OrgnlEndToEndId><TxSts>RJCT</TxSts>") for n in range(29)
                ),
            )
        )
        self.assertEqual(len(self.findings()), 30)

        self.hear(status("B-A1", "RJCT").replace(b"OrgnlEndToEndId", b"OrgnlTxId"))
        self.assertEqual([self.status(id) for id in "ab"], ["accepted", "failed"])


class Ach(Case):
    def send_two(self, name="", cents=(10000, 20000)):
        """Sends a file with two payouts, and returns its records."""
        for id, amount in zip("ab", cents, strict=False):
            self.ask("POST", "", {"id": name + id, "amount": f"{amount / 100:.2f}", **IN_AMERICA})
        (file,) = self.send()
        return file.decode().splitlines()

    def test_a_record_marked_as_rejected_fails_its_payouts(self):
        self.open_bank(account=DOLLARS, rails=("ach",))

        def first(change):
            return lambda records: [*records[:2], change(marked(records[2])), *records[3:]]

        def each(kinds):
            return lambda records: [marked(record) if record[0] in kinds else record for record in records]

        one, both = ["failed", "sent"], ["failed", "failed"]
        variants = {
            "entry": (first(lambda record: record), one),
            "without-id": (first(lambda record: record[:39] + " " * 15 + record[54:]), one),
            "wrong-check-digit": (first(lambda record: record[:11] + "9" + record[12:]), one),
            "original-totals": (lambda records: [*records[:2], marked(records[2]), *records[4:]], one),
            "batch": (each("568"), both),
            "file": (each("1568"), both),
            "header-only": (each("1"), both),
        }
        for name, (change, expected) in variants.items():
            with self.subTest(name):
                answer = self.hear("\n".join(change(self.send_two(name))).encode())
                self.assertEqual([self.status(name + id) for id in "ab"], expected)
                self.assertEqual(self.ask("GET", f"/{name}a")["attempts"][0]["reason"]["code"], "REJ06030")
                self.assertEqual(bool(answer["faults"]), name == "original-totals", answer)

        self.say("dismiss", "all")
        records = self.send_two("empty")
        self.ask("POST", "/inbox", "\n".join([*records[:2], marked(records[2])]).encode(), 400)
        self.hear("\n".join([marked(records[0]), records[5]]).encode())
        self.assertIn("rejects the file header in line 1 (REJ06030)", self.findings()[0])

    def test_a_rejected_header_leaves_a_finding_for_the_entries_that_are_not_listed(self):
        self.open_bank(account=DOLLARS, rails=("ach",))
        records = self.send_two()
        self.hear("\n".join([marked(records[0]), *records[1:3], *records[4:]]).encode())
        self.assertEqual([self.status(id) for id in "ab"], ["failed", "sent"])
        self.assertIn("rejects the file header", "".join(self.findings()))

    def test_a_rejected_offset_entry_leaves_a_finding(self):
        self.open_bank(account=DOLLARS, rails=("ach",))
        self.say("set-rail", "ach", "--balanced")
        records = [marked(record) if "OFFSET" in record else record for record in self.send_two()]
        self.hear("\n".join(records).encode())
        self.assertIn("which names no payout", "".join(self.findings()))

    def test_the_rejection_of_a_second_copy_fails_no_payout(self):
        self.open_bank(account=DOLLARS, rails=("ach",))
        records = self.send_two()
        self.say("resolve-file", self.ask("GET", "/files")["items"][0]["id"], "lost")
        self.take()
        self.hear("\n".join(marked(record) if record[0] == "6" else record for record in records).encode())
        self.assertEqual([self.status(id) for id in "ab"], ["sent", "sent"])
        self.assertIn("whose file was sent again", "".join(self.findings()))

    def import_debit(self, format, date, cents, text):
        amount, account = f"{cents / 100:.2f}", DOLLARS["account_number"]
        comma, iso_date = amount.replace(".", ","), f"20{date[:2]}-{date[2:4]}-{date[4:]}"
        content = {
            "bai": f"01,1,1,{date},0600,1,,,2/\n02,1,1,1,{date},,USD,2/\n03,{account},USD/\n"
            f"16,466,{cents},,R{cents},,{text}\n49,{cents},3/\n98,{cents},1,5/\n99,{cents},1,7/\n",
            "sta": f":20:S\n:25:{account}\n:28C:{cents}/1\n:60F:C{date}USD{comma}\n"
            f":61:{date}D{comma}NTRFNONREF//R{cents}\n:86:{text}\n:62F:C{date}USD0,00\n-\n",
            "ofx": f"OFXHEADER:100\n\n<OFX><BANKMSGSRSV1><STMTTRNRS><STMTRS><CURDEF>USD"
            f"<BANKACCTFROM><ACCTID>{account}</BANKACCTFROM><BANKTRANLIST>"
            f"<STMTTRN><TRNTYPE>DEBIT<DTPOSTED>20{date}<TRNAMT>-{amount}<FITID>R{cents}<NAME>{text}</STMTTRN></BANKTRANLIST></STMTRS></STMTTRNRS></BANKMSGSRSV1></OFX>",
            "csv": f"Date,Description,Amount,Currency\n{iso_date},{text},-{amount},USD\n",
            "xml": document(
                "camt.053.001.08",
                "BkToCstmrStmt",
                f"<Stmt><Id>{cents}</Id><Acct><Id><Othr><Id>{account}</Id></Othr></Id></Acct>"
                f'<Ntry><Amt Ccy="USD">{amount}</Amt><CdtDbtInd>DBIT</CdtDbtInd>'
                f"<BookgDt><Dt>{iso_date}</Dt></BookgDt><NtryDtls><TxDtls><RltdPties><Cdtr><Nm>{text}</Nm></Cdtr></RltdPties></TxDtls></NtryDtls></Ntry></Stmt>",
            ).decode(),
        }[format]
        (self.folder / f"statement.{format}").write_text(content)
        self.engine("bank", "import", f"statement.{format}", "--account", "main")

    def test_the_debit_of_a_file_is_matched_in_every_format(self):
        self.open_bank(account=DOLLARS, rails=("ach",))
        texts = {
            "ORIG CO NAME:MEADOW TOOLS CO ID:1234567890": True,
            "ACH SETTLEMENT": True,
            "MEADOW TOOLS INC PAYMENT 270105": True,
            "CHECK 1042": False,
            "ACH DEBIT": False,
            "ACH DEBIT ACME INSURANCE INDN:Meadow Tools Inc": False,
        }
        cents = 10000
        for format in ["bai", "sta", "ofx", "csv", "xml"]:
            for text, is_matched in texts.items():
                cents += 100
                with self.subTest(format=format, text=text):
                    records = self.send_two(str(cents), (cents, 1))
                    self.import_debit(format, records[1][69:75], cents + 1, text)
                    debited = [self.ask("GET", f"/{cents}{id}")["attempts"][0]["is_debited"] for id in "ab"]
                    self.assertEqual(debited, [is_matched] * 2)

    def test_a_total_that_two_files_have_is_not_matched(self):
        self.open_bank(account=DOLLARS, rails=("ach",))
        self.send_two("first")
        records = self.send_two("second")
        self.import_debit("bai", records[1][69:75], 30000, "ACH SETTLEMENT 1234567890")
        self.assertEqual(len(self.ask("GET", "/lines")["items"]), 1)


class Orders(Case):
    def test_a_stored_qr_iban_needs_a_qr_reference(self):
        self.open_bank()
        self.ask("PATCH", "/recipients/swiss", QR_PAYEE)
        for reference in [None, "Invoice 7", "RF18539007547034", "0" * 25 + "12"]:
            error = self.ask("POST", "", {"amount": "10", "recipient": "swiss", "reference": reference}, 400)
            self.assertIn("QR-IBAN", error["detail"])
        self.assertIn(
            "QR-IBAN", self.ask("POST", "/lists", b"Recipient,Amount,Reference\nswiss,10.00,Invoice 7\n", 400)["detail"]
        )
        self.ask("POST", "", {"amount": "10", "recipient": "swiss", "reference": QR_REFERENCE})
        self.assertIn(b"<Prtry>QRR</Prtry>", self.send()[0])

        self.ask("PATCH", "/recipients/moved", {**QR_PAYEE, "iban": "CH9300762011623852957"})
        self.ask("POST", "", {"id": "a", "amount": "10", "recipient": "moved", "reference": "Invoice 8"})
        self.say("cancel", "a")
        self.ask("PATCH", "/recipients/moved", QR_PAYEE)
        self.assertIn("QR-IBAN", self.ask("POST", "/a/retry", {}, 400)["detail"])

    def test_addresses_are_structured_in_both_versions(self):
        self.open_bank(rails=("sepa", "sepa-instant"))
        addresses = [
            {"town": "London"},
            {"town": "London", "street": "1 High St", "postcode": "N1 1AA"},
            {"town": "Ynys Môn", "region": "Wales"},
        ]
        for version in [3, 9]:
            for rail in ["sepa", "sepa-instant"]:
                self.ask("PATCH", f"/rails/{rail}", {"pain_version": version})
                for number, address in enumerate(addresses):
                    self.pay(
                        f"{version}{rail}{number}",
                        "10",
                        rail=rail,
                        iban="GB29NWBK60161331926819",
                        country="GB",
                        **address,
                    )
            text = b"".join(self.send()).decode()
            self.assertNotIn("AdrLine", text)
            self.assertEqual(
                len(
                    re.findall(
                        "<TwnNm>(London|Ynys Mon)</TwnNm>(<CtrySubDvsn>Wales</CtrySubDvsn>)?<Ctry>GB</Ctry>", text
                    )
                ),
                6,
            )

    def test_a_bill_is_recognised_by_its_number(self):
        self.open_bank()
        pairs = {
            ("Inv 8390", "Invoice 8390"): True,
            ("Invoice 117", "Invoice 117"): True,
            ("RE-00042", "Rechnung Nr. 42"): True,
            ("8390", "Payment for invoice #8390"): True,
            ("Bill 7", "7"): True,
            ("Invoice 117", "Invoice 118"): False,
            ("Rent March 2027", "Rent April 2027"): False,
            ("Flat 12", "Flat 12"): False,
        }
        for number, ((first, second), is_held) in enumerate(pairs.items()):
            with self.subTest(first=first, second=second):
                self.pay(f"first{number}", str(10 + number), reference=first)
                payout = self.pay(f"second{number}", str(10 + number), reference=second)
                self.assertEqual(payout["attempts"][0]["approvals_missing"], int(is_held))
