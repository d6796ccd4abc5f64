"""Status reports, returns, responses to recalls and notifications of change, in the forms that the standards allow."""

from support import DOLLARS, IN_AMERICA, Case, document, entries, entry, status, xml


def report(short):
    return document("pacs.002.001.10", "FIToFIPmtStsRpt", xml(short))


def resolution(short):
    return xml(f"Document/RsltnOfInvstgtn(Assgnmt/Id(M) {short})").encode()


def about(payout, more=""):
    return f"TxInfAndSts(OrgnlEndToEndId({payout.upper()}-A1) {more})"


def ach_response(records, code, data=""):
    """A file with one return or notification of change, for a file header, a batch header and an entry."""
    header, batch, detail = records
    kind, addenda, amount = ("COR", 98, 0) if code[0] == "C" else (batch[50:53], 99, int(detail[29:39]))
    bank, trace = detail[3:11], detail[79:]
    sums = f"00{bank}{0:012}{amount:012}"
    return (
        f"{header}\n{batch[:50]}{kind}{batch[53:]}\n"
        f"6{detail[1]}1{detail[3:29]}{amount:010}{detail[39:78]}1{trace}\n"
        f"7{addenda}{code}{trace}      {bank}{data:44}{trace}\n"
        f"8{batch[1:4]}000002{sums}{batch[40:50]}{'':25}{batch[79:]}\n900000100000100000002{sums}\n"
    ).encode()


class Reports(Case):
    def outcomes(self, payouts):
        """The status of each payout, with its reason code."""
        attempts = map(self.attempt, payouts)
        return [f"{attempt['status']} {attempt.get('reason', {}).get('code', '')}".strip() for attempt in attempts]


class Iso(Reports):
    def cut(self, file_size, **amounts):
        """Puts payouts into files. Returns the id of each one's file."""
        self.open_bank(rails=[])
        self.add_manual_rail("sepa", "sepa", file_size=file_size)
        for id, amount in amounts.items():
            self.pay(id, str(amount))
        self.ask("POST", "/send")
        return [self.attempt(id)["file"] for id in amounts]

    def test_only_a_clear_status_of_a_known_payment_is_applied(self):
        file, *_ = self.cut(100, a=1, b=2, c=3, d=4, e=5, f=6)
        self.assertEqual(self.counts(self.take()[0]), (6, 0, 0))
        receipts = [
            "RCVD",
            "ACTC",
            "PATC",
            "PDNG",
            "ACWP",
            "ACFW",
            "RCVC",
            "RVNC",
            "RVNA",
            "RVNM",
            "RVMC",
            "RVCM",
            "ZZZZ",
        ]
        self.assertEqual(self.counts(report("".join(about("a", f"TxSts({code})") for code in receipts))), (13, 0, 4))

        statuses = [
            about("b", "TxSts(RJCT) StsRsnInf/Rsn/Cd(AM05)"),
            about("c", "TxSts(ACCC)"),
            about("c", "TxSts(RJCT) StsRsnInf/Rsn/Cd(AM05)"),
            about("c", "TxSts(RJCT) StsRsnInf/Rsn/Cd(AM04)"),
            about("d", "OrgnlTxRef/Amt/InstdAmt@EUR(4) TxSts(acsc)"),
            about("f", "OrgnlTxRef/Amt/InstdAmt@EUR(6.01) TxSts(ACSC)"),
            "TxInfAndSts(OrgnlEndToEndId(F-A2) TxSts(ACSC))",
            "TxInfAndSts(OrgnlEndToEndId(NOTPROVIDED) TxSts(ACSC))",
        ]
        self.assertEqual(self.counts(report("".join(statuses))), (8, 2, 5))
        unnamed = report(f"OrgnlGrpInfAndSts/OrgnlMsgId({file}) TxInfAndSts/TxSts(ACSC)")
        self.assertEqual(self.counts(unnamed), (1, 0, 1))
        self.assertEqual(self.outcomes("abcdf"), ["sent", "sent", "settled", "settled", "sent"])

        # In a partly accepted file, a reason alone rejects a transaction.
        transactions = about("e", "StsRsnInf(Rsn/Prtry(X9) AddtlInf(not  on) AddtlInf(file))") + about("f")
        partial = report(f"OrgnlGrpInfAndSts(OrgnlMsgId({file}) GrpSts(PART)) {transactions}")
        self.assertEqual([self.counts(partial), self.counts(partial)], [(2, 2, 0), (2, 0, 0)])
        self.assertEqual(self.outcomes("def"), ["settled", "failed X9", "accepted"])
        self.assertEqual(self.attempt("e")["reason"]["text"], "not on file")

    def test_a_bank_may_keep_up_to_100_and_at_most_half_of_a_return(self):
        file, *_ = self.cut(100, a=1000, b=1000, c=10, d=10, e=10, f=10)
        self.hear(status("F-A1", "ACSC"))
        stated = "OrgnlIntrBkSttlmAmt@EUR(10)"
        returns = [("A", 900, "RtrRsnInf/Rsn/Cd(LEGL)"), ("B", 899.99, ""), ("C", 5, ""), ("D", 4.99, "")]
        returns += [("E", 5, stated), ("F", 4.99, stated)]
        body = "GrpHdr(MsgId(M) NbOfTxs(6) CtrlSum(1819.970) TtlRtrdIntrBkSttlmAmt@EUR(1819.97))"
        body += f"OrgnlGrpInf(OrgnlMsgId({file}) RtrRsnInf/Rsn/Cd(MS03))"
        for id, amount, more in returns:
            body += f"TxInf(OrgnlEndToEndId({id}-A1) RtrdIntrBkSttlmAmt@EUR({amount}) {more})"
        self.assertEqual(self.counts(xml(f"Document/PmtRtr({body})").encode()), (6, 3, 3))
        self.assertEqual(self.outcomes("ace"), ["returned LEGL", "returned MS03", "returned MS03"])
        self.assertEqual(self.outcomes("bdf"), ["settled"] * 3)

    def test_a_transaction_inherits_the_rejection_of_its_own_file_only(self):
        first, second, _ = self.cut(1, a=1, b=2, c=3)
        self.take()
        groups = [
            f"OrgnlMsgId({first}) GrpSts(RJCT) StsRsnInf/Rsn/Cd(AM04)",
            f"OrgnlMsgId({second}) GrpSts(RJCT) StsRsnInf/Rsn/Cd(DUPL)",
            "OrgnlMsgId(FORWARDED) GrpSts(ACCP)",
            "OrgnlMsgId(UNKNOWN) GrpSts(RJCT)",
        ]
        body = "".join(f"OrgnlGrpInfAndSts({group})" for group in groups)
        self.assertEqual(
            self.counts(report(body + about("a", f"OrgnlGrpInf/OrgnlMsgId({first})") + about("c"))), (5, 1, 2)
        )
        self.assertEqual(self.outcomes("abc"), ["failed AM04", "sent", "sent"])

    def test_responses_to_a_recall_never_undo_its_acceptance(self):
        first, second, _ = self.cut(1, a=1, b=2, c=3)
        self.take()
        self.say("recall", "a", "--reason", "fraud")
        of_recall = "OrgnlGrpInfAndSts(OrgnlMsgId(RECALL) OrgnlMsgNmId(camt.056.001.08))"
        rejection = resolution(f"CxlDtls({about('a', 'TxCxlSts(RJCR)')})")
        for response, counts, state in [
            (report(of_recall + about("a", "TxSts(ACSC)")), (0, 0, 0), "requested"),
            (resolution(f"CxlDtls({about('a', 'TxCxlSts(PDCR)')})"), (1, 0, 0), "requested"),
            (report(of_recall + about("a", "TxSts(RJCT)")), (1, 1, 0), "refused"),
            (rejection, (1, 0, 0), "refused"),
            (resolution(f"CxlDtls/OrgnlGrpInfAndSts(OrgnlMsgId({first}) GrpCxlSts(ACCR))"), (1, 1, 0), "accepted"),
            (rejection, (1, 0, 0), "accepted"),
        ]:
            self.assertEqual((self.counts(response), self.attempt("a")["recall"]), (counts, state), response)

        self.hear(resolution(f"RslvdCase/Id({second}) Sts/Conf(CNCL)"))
        self.hear(
            resolution(f"CxlDtls/OrgnlPmtInfAndSts(PmtInfCxlSts(RJCR) {about('c', 'CxlStsRsnInf/Rsn/Cd(LEGL)')})")
        )
        self.assertEqual([self.attempt(id)["recall"] for id in "bc"], ["accepted", "refused"])
        self.assertEqual(self.outcomes("abc"), ["sent", "sent", "sent LEGL"])

    def test_a_report_proves_that_the_bank_has_the_file(self):
        files = self.cut(2, a=1, b=2, c=3, d=4)
        self.assertEqual(self.counts(status("A-A1", "ACSC")), (1, 1, 0))
        self.assertEqual(self.counts(report(f"OrgnlGrpInfAndSts(OrgnlMsgId({files[2]}) GrpSts(RCVD))")), (1, 1, 0))
        self.assertEqual((self.outcomes("abcd"), self.take()), (["settled", "sent", "sent", "sent"], []))

    def test_a_file_that_is_no_response_is_rejected(self):
        self.open_bank()
        for content, words in [(b" \n", "empty"), (b"Date,Amount\n2026-01-01,5\n", "neither an ACH file nor")]:
            self.assertIn(words, self.ask("POST", "/inbox", content, 400)["detail"])


class Ach(Reports):
    def setUp(self):
        """Sends the payouts 0 to 7, of 10.50 to 17.50, to the accounts 880000 to 880007."""
        super().setUp()
        self.open_bank(account=DOLLARS, rails=[])
        self.add_manual_rail("ach", "ach")
        for index in range(8):
            order = {"id": str(index), "amount": f"1{index}.50", **IN_AMERICA, "account_number": f"88000{index}"}
            self.ask("POST", "", order)
        header, batch, *records = self.send()[0].decode().splitlines()
        self.records = [(header, batch, record) for record in records[:8]]

    def notices(self):
        return {notice["id"][-1]: notice for notice in self.ask("GET", "/notices")["items"]}

    def edited(self, index, column, text):
        header, batch, detail = self.records[index]
        return header, batch, detail[:column] + text + detail[column + len(text) :]

    def test_clear_changes_are_stored_and_others_need_review(self):
        changes = [("C04", "Eva Stone"), ("C07", "0210000211234567890123456032")]
        clear = b"".join(ach_response(self.records[index], *change) for index, change in enumerate(changes))
        self.assertEqual([self.counts(clear), self.counts(clear)], [(2, 2, 0), (2, 0, 0)])
        changes = [("C01", "12/34?"), ("C02", "021000022"), ("C05", "42"), ("C09", "EMPLOYEE 7")]
        self.assertEqual(self.counts(b"".join(ach_response(self.records[2], *change) for change in changes)), (4, 0, 4))
        self.assertEqual(
            {id: notice["corrected"] for id, notice in self.notices().items()},
            {
                "0": {"name": "Eva Stone"},
                "1": {"routing": "021000021", "account_number": "12345678901234560", "savings": True},
            },
        )

    def test_a_recipient_that_is_corrected_as_its_bank_asks_is_not_held(self):
        self.hear(ach_response(self.records[0], "C01", "778899"))
        self.say(
            "set-recipient", "eva", "--name", "Eva", "--routing", IN_AMERICA["routing"], "--account-number", "880000"
        )
        self.say("create", "--id", "a", "--amount", "9.50", "--recipient", "eva")
        self.say("set-recipient", "eva", "--account-number", "778899")
        self.assertIn(b"778899", self.send()[0])

    def test_a_return_needs_the_id_or_the_account_and_the_amount_of_its_entry(self):
        def without_id(index, account):
            return self.edited(index, 12, f"{account:17}{self.records[index][2][29:39]}{'':15}")

        self.hear(ach_response(self.records[0], "C01", "778899"))
        returns = [
            ach_response(without_id(0, "778899"), "R01", "TRY LATER"),
            ach_response(without_id(1, "000880001"), "R02"),
            ach_response(self.records[2], "R98", "SEE LETTER"),
            ach_response(without_id(3, "880004"), "R01"),
            ach_response(self.edited(4, 29, "0000001451"), "R01"),
            # These are disputes between banks.
            *[ach_response(self.records[5], code) for code in ["R61", "R70", "R71", "R77", "C61", "C69"]],
        ]
        self.assertEqual(self.counts(b"".join(returns)), (11, 3, 8))
        self.assertEqual(self.outcomes("012345"), ["returned R01", "returned R02", "returned R98"] + ["sent"] * 3)
        self.assertEqual({id: "blocked" in notice for id, notice in self.notices().items()}, {"0": False, "1": True})

    def test_a_credit_without_references_is_for_one_return_or_for_all(self):
        def credits(*amounts):
            booked = [entry(cents, self.file_date("0"), "BkTxCd/Domn/Fmly/SubFmlyCd(RRTN)", "USD") for cents in amounts]
            return entries(*booked, account=f"Othr/Id({DOLLARS['account_number']})")

        self.hear(b"".join(ach_response(records, "R01") for records in self.records[:3]))
        self.assertEqual(self.counts(credits(1150, 2301, 2300)), (3, 2, 1))
        # A credit may also arrive before its return.
        self.assertEqual(self.counts(credits(1650)), (1, 0, 1))
        self.assertEqual(self.counts(ach_response(self.records[6], "R01")), (1, 1, 0))
        self.assertEqual([self.attempt(id)["is_credited"] for id in "01236"], [True, True, True, False, True])

    def test_a_response_lists_at_most_20_errors(self):
        invalid = ach_response(self.edited(0, 11, "9"), "R01")
        for count, last in [(20, "line 117, "), (21, "2 more records")]:
            faults = self.hear(invalid * count)["faults"]
            self.assertEqual((len(faults), faults[-1][: len(last)]), (20, last))
        (self.folder / "invalid.ach").write_bytes(invalid)
        self.assertIn("skipped: line 3, ", self.engine("payouts", "read", "invalid.ach", code=1).stdout)
