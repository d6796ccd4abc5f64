"""Statement lines on both sides of each rule of matching, their candidates, and their assignment."""

import datetime

from support import DOLLARS, EUROS, IBAN, IN_AMERICA, Case, entries, entry, xml

QUILL = {"name": "Quill Paper", "iban": "ES9121000418450200051332"}
RETURNED = "RtrInf/Rsn/Cd(MS03)"
UNPAID, PAID, BACK = (("sent", False, False), ("settled", True, False), ("returned", False, True))


def code(family):
    return f"BkTxCd/Domn/Fmly/SubFmlyCd({family})"


def naming(payouts, more=""):
    """The details of an entry, without amounts."""
    return "NtryDtls(" + "".join(f"TxDtls(Refs/EndToEndId({id.upper()}-A1) {more})" for id in payouts) + ")"


class Matching(Case):
    def send_all(self, file_size=100, **amounts):
        """Sends the payouts. Returns the date of their files."""
        self.add_manual_rail("sepa", "sepa", account="main", file_size=file_size)
        for id, amount in amounts.items():
            self.pay(id, str(amount))
        self.send()
        return self.file_date(id)

    def states(self, payouts):
        return [(one["status"], one["is_debited"], one["is_credited"]) for one in map(self.attempt, payouts)]

    def lines(self):
        return {line["amount"]: line for line in self.ask("GET", "/lines")["items"]}

    def test_a_line_that_names_payouts_must_have_their_amount_and_direction(self):
        self.open_bank(rails=[])
        day = self.send_all(
            a=1000,
            b=1001,
            c=10.02,
            d=10.04,
            e=20,
            f=30,
            g=40,
            h=50,
            i=60,
            j=65,
            k=70,
            l=80,
            m=84,
            n=86,
            o=90,
            p=120,
            q=130,
        )
        parts = "".join(
            f"TxDtls(Refs/EndToEndId({id}-A1) Amt@EUR({amount}) CdtDbtInd(DBIT))"
            for id, amount in [("P", 120), ("Q", 130)]
        )
        booked = [
            # Charges are up to 100, and at most half.
            (-110000, naming("a")),
            (-110101, naming("b")),
            (-1503, naming("c")),
            (-1507, naming("d")),
            (-1999, naming("e")),
            (-3000, naming("f")),
            (-50, code("CHRG") + naming("f")),
            (-70, "BkTxCd/Prtry/Cd(NCHG+808)"),
            (30, code("FEES")),
            # An incoming payment may have the same end-to-end id.
            (3000, naming("f")),
            (4000, code("RRTN") + naming("g")),
            (4800, naming("h", RETURNED)),
            (6000, naming("i") + "AddtlNtryInf(Return of funds)"),
            (6500, "RvslInd(true)" + naming("j")),
            (-15000, naming("kl")),
            (16999, naming("mn", RETURNED)),
            (17000, naming("mn", RETURNED)),
            (-9000, naming("o")),
            (-9001, naming("o")),
            # This entry has three lines.
            (-25100, f"NtryDtls({parts})"),
        ]
        self.assertEqual(self.counts(entries(*[entry(cents, day, more) for cents, more in booked])), (22, 15, 7))
        lines = self.lines()
        self.assertCountEqual(lines, ["-1101.01", "-15.07", "-19.99", "30.00", "169.99", "-90.01", "-1.00"])
        self.assertEqual(self.states("acfklopq" + "bde" + "ghijmn"), [PAID] * 8 + [UNPAID] * 3 + [BACK] * 6)
        self.assertEqual(self.attempt("h")["reason"]["code"], "MS03")
        self.assertEqual(lines["-19.99"]["candidates"][0]["agrees"], ["id", "nearly the amount"])

        credit = lines["30.00"]["id"]
        self.say("assign", credit, "--to", "f")
        self.assertEqual(self.states("f"), [("returned", True, True)])
        self.engine("bank", "unmatch", credit)
        self.assertEqual(self.states("f"), [("returned", True, False)])

    def test_an_unmatched_line_has_candidates_and_is_assigned_only_to_a_payout_that_fits(self):
        self.open_bank(rails=[])
        self.ask("PATCH", "/accounts/dollars", DOLLARS)
        self.add_manual_rail("ach", "ach", account="dollars")
        self.add_manual_rail("sepa", "sepa", account="main")
        self.ask("POST", "", {"id": "x", "amount": "17.50", **IN_AMERICA})
        self.pay("near", "315", **QUILL)
        self.pay("likely", "300", reference="Order Maple", **QUILL)
        day = self.send_all(same=300, unlikely=299)
        payee = f"RltdPties(Cdtr/Pty/Nm({QUILL['name']}) CdtrAcct/Id/IBAN({QUILL['iban']}))"
        details = f"NtryDtls/TxDtls({payee} RmtInf/Strd(CdtrRefInf/Ref(Order) AddtlRmtInf(Maple)))"
        (self.folder / "day.xml").write_bytes(entries(entry(-30000, day, details), entry(-1750, day, naming("x"))))
        self.assertIn("list the unmatched", self.say("read", "day.xml"))

        line, foreign = self.lines()["-300.00"], self.lines()["-17.50"]
        shown = [line[field] for field in ["name", "date", "text", "why"]]
        self.assertEqual(shown, [QUILL["name"], str(day), "Order Maple", "it names no payout"])
        self.assertEqual(
            [(candidate["id"], candidate["agrees"]) for candidate in line["candidates"]],
            [
                ("LIKELY-A1", ["amount", "account", "name", "reference"]),
                ("NEAR-A1", ["nearly the amount", "account", "name"]),
                ("SAME-A1", ["amount"]),
            ],
        )
        self.assertRegex(self.say("unmatched"), rf"{line['id']} .* -300.00 .*names no payout.*\n +candidate LIKELY-A1")

        self.ask("POST", f"/lines/{foreign['id']}/assign", {"to": ["x"]}, 409)
        for body, status in [
            ({}, 400),
            ({"to": ["likely"], "ledger_account": "expenses:other"}, 400),
            ({"to": ["missing"]}, 404),
            ({"to": ["near"]}, 409),
            ({"to": [self.attempt("likely")["file"]]}, 409),
            ({"to": ["likely", "LIKELY-A1"]}, 204),
        ]:
            self.ask("POST", f"/lines/{line['id']}/assign", body, status)
        self.assertEqual(self.states(["likely"]), [PAID])
        self.engine("bank", "unmatch", line["id"])
        self.assertEqual(self.states(["likely"]), [("settled", False, False)])

    def test_mt940_names_a_payout_in_its_text(self):
        self.open_bank(rails=[])
        day = f"{self.send_all(a=299):%y%m%d}"
        line = f":61:{day}D299,00NTRFNONREF\n:86:Transfer (a-a1) of ours"
        self.hear(f":20:S\n:25:{IBAN}\n:28C:2\n:60F:C{day}EUR1000,00\n{line}\n:62F:C{day}EUR701,00\n-\n".encode())
        self.assertEqual(self.states("a"), [PAID])

    def test_a_line_without_references_is_matched_to_the_only_file_with_its_total_from_those_days(self):
        self.open_bank(rails=[])
        totals = {
            "a": 7000,
            "b": 7001,
            "c": 7002,
            "d": 7003,
            "e": 7004,
            "f": 7005,
            "g": 7006,
            "h": 7000,
            "i": 7007,
            "j": 7007,
        }
        pairs = [pair for id, total in totals.items() for pair in [(id, total - 1), (f"{id}-rest", 1)]]
        day = self.send_all(2, **dict(pairs))
        creditor = "NtryDtls/TxDtls/RltdPties/Cdtr/Nm({})".format
        booked = [
            ("a", 0, f"NtryDtls/Btch/PmtInfId({self.attempt('a')['file']})"),
            ("b", -2, ""),
            ("c", -3, ""),
            ("d", 3, ""),
            ("e", 4, ""),
            ("f", 0, creditor(EUROS["name"].upper())),
            ("g", 0, creditor("Somebody")),
            ("i", 0, ""),
        ]
        content = entries(
            *[entry(-100 * totals[id], day + datetime.timedelta(days), more) for id, days, more in booked]
        )
        # Another account in the same file is only a finding.
        foreign = xml(f"Stmt/Acct(Id/IBAN({QUILL['iban']}) Ccy(EUR))").encode()
        self.assertEqual(self.counts(content.replace(b"<Stmt>", foreign + b"<Stmt>")), (9, 4, 5))
        self.assertEqual(self.states("abdf" + "ceghij"), [PAID] * 4 + [UNPAID] * 6)
        candidate = self.lines()["-7006.00"]["candidates"][0]
        self.assertEqual((candidate["id"], candidate["agrees"]), (self.attempt("g")["file"], ["amount", "day"]))
