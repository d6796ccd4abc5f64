"""The check before money leaves, against banks and operators that contradict themselves."""

import datetime

from support import THEIRS, Case, document, statement, status

OTHER = "AT611904300234573201"
SELLER = "liabilities:seller"


def returned(end_to_end: str, amount: str, original: str | None = None) -> bytes:
    """A pacs.004."""
    paid = f'<OrgnlIntrBkSttlmAmt Ccy="EUR">{original}</OrgnlIntrBkSttlmAmt>' if original else ""
    back = f'<RtrdIntrBkSttlmAmt Ccy="EUR">{amount}</RtrdIntrBkSttlmAmt>'
    body = f"<TxInf><OrgnlEndToEndId>{end_to_end}</OrgnlEndToEndId>{paid}{back}</TxInf>"
    return document("pacs.004.001.09", "PmtRtr", body).replace(b"</MsgId>", b"</MsgId><NbOfTxs>1</NbOfTxs>")


class Checks(Case):
    def fund_seller(self, cents: int) -> None:
        self.engine("ledger", "open", SELLER, "--ledger", "978", "--rule", "no-overdraft")
        self.engine("ledger", "open", "assets:sales", "--ledger", "978")
        self.engine("ledger", "book", "sale", "--debit", f"assets:sales={cents}", "--credit", f"{SELLER}={cents}")

    def void_reservation(self, payout: str, transfer: int) -> None:
        reservation = self.ask("GET", f"/{payout}")["attempts"][-1]["reservation"]
        self.engine("ledger", "transfer", transfer, "--kind", "void", "--pending", reservation)

    def cut_file(self) -> str:
        """Has a file written, and does not take it."""
        (file,) = self.ask("POST", "/send")["files"]
        self.until(lambda: self.ask("GET", f"/files/{file['id']}")["state"] == "written")
        return file["id"]

    def import_row(self, reference: str, days_ahead: int, query: str = "") -> dict:
        day = datetime.date.today() + datetime.timedelta(days_ahead)
        rows = f"Name,IBAN,Amount,Reference,Date\nBert,{THEIRS},740.00,{reference},{day}\n"
        return self.ask("POST", f"/lists{query}", rows.encode())

    def test_a_payout_that_is_paid_and_then_rejected_is_not_paid_again(self) -> None:
        self.open_bank()
        for payout in "abc":
            self.pay(payout, "10")
        self.send()
        self.hear(statement(5000, (-1000, "A-A1", "")))
        self.hear(status("B-A1", "ACSC"))
        self.hear(status("C-A1", "ACSC"))
        for attempt in ["A-A1", "B-A1", "C-A1"]:
            self.hear(status(attempt, "RJCT", "TM01"))
            self.assertIn(f"`engine payouts resolve {attempt} settled`", self.troubles())
        self.assertEqual(self.send(), [])
        self.assertEqual(self.balances()["liabilities:payouts:EUR"], 3000)
        self.refuses("could pay it twice", "retry", "a")

        self.hear(statement(4000, (1000, "A-A1", "RETURN"), day=1))
        self.say("resolve", "b", "settled")
        self.say("resolve", "c", "failed")
        self.assertEqual([self.status(payout) for payout in "abc"], ["failed", "settled", "failed"])
        self.assertEqual((self.troubles(), self.balances()["liabilities:payouts:EUR"]), ("", 1000))
        self.say("retry", "a")
        self.assertIn(b"A-A2", self.send()[0])

    def test_the_rejection_of_a_partly_paid_file_reroutes_nothing(self) -> None:
        self.open_bank()
        self.pay("a", "10")
        self.pay("b", "20")
        file = self.cut_file()
        self.hear(status("A-A1", "ACSC"))
        reason = "<StsRsnInf><Rsn><Cd>TM01</Cd></Rsn></StsRsnInf>"
        group = f"<OrgnlGrpInfAndSts><OrgnlMsgId>{file}</OrgnlMsgId><GrpSts>RJCT</GrpSts>{reason}</OrgnlGrpInfAndSts>"
        self.hear(document("pain.002.001.10", "CstmrPmtStsRpt", group))
        self.assertEqual((self.send(), self.status("b")), ([], "sent"))
        self.assertIn(f"rejects the file {file}", self.troubles())

    def test_the_same_bill_is_held(self) -> None:
        self.open_bank()
        self.pay("urgent", "740", reference="re 88213")
        self.pay("again", "740", reference="RE-88213")
        self.reaches("again", "awaiting-approval")
        self.assertIn("AGAIN-A1 is held and awaits an approval: the payout `urgent`", self.troubles())
        imported = self.import_row("RE-88213", 30)
        self.assertEqual(imported["awaiting_approval"], 1)
        self.refuses("is held", "approve-list", imported["list"])
        self.say("cancel-list", imported["list"])
        self.say("approve", "again")
        self.assertEqual((self.send()[0].count(b"<EndToEndId>"), self.troubles()), (2, ""))

        held = [self.import_row("Wages", days)["awaiting_approval"] for days in [14, 15]]
        self.assertEqual(held, [0, 1])

    def test_recurring_and_cancelled_payouts_are_no_duplicates(self) -> None:
        self.open_bank()
        self.pay("a", "5", reference="Enamel mug")
        self.pay("b", "5", reference="Enamel mug")
        self.pay("c", "5", reference="Contract 4711")
        self.pay("d", "5", reference="Contract 4711", on=str(datetime.date.today() + datetime.timedelta(30)))
        self.pay("e", "5", reference="RE-1001")
        self.say("cancel", "e")
        self.pay("f", "5", reference="RE-1001")
        self.import_row("Rent", 0)
        self.import_row("Rent", 30)
        self.import_row("Rent", 30, "?name=deposit")
        self.send()
        self.assertEqual(self.troubles(), "")

        self.say("retry", "e")
        self.assertIn("the payout `f` (sent)", self.troubles())

    def test_nothing_leaves_for_an_old_or_blocked_account(self) -> None:
        self.open_bank()
        self.say("set-recipient", "bert", "--name", "Bert", "--iban", THEIRS)
        self.say("create", "--id", "a", "--amount", "10", "--recipient", "bert")
        self.say("set-recipient", "bert", "--iban", OTHER)
        self.assertEqual((self.send(), self.status("a")), ([], "awaiting-approval"))
        self.assertIn(f"now has the account {OTHER}", self.troubles())
        self.say("cancel", "a")
        self.say("retry", "a")
        self.assertIn(OTHER.encode(), self.send()[0])

        self.pay("in-file", "20", iban=OTHER)
        file = self.cut_file()
        self.pay("waiting", "30", iban=OTHER)
        self.hear(status("A-A2", "RJCT", "AC04"))
        self.refuses(f"resolve-file {file} withdrawn", "take", file)
        self.say("approve", "in-file")
        (sent,) = self.send()
        self.assertIn(b"IN-FILE-A1", sent)
        self.assertIn(f"WAITING-A1 is held and awaits an approval: the account {OTHER} is blocked", self.troubles())

    def test_a_held_file_stays_out_of_the_outbox(self) -> None:
        self.open_bank()
        self.pay("a", "10")
        self.cut_file()
        self.void_reservation("a", 77)
        outbox = self.folder / "out"
        outbox.mkdir()
        self.serve("ledger.enabled=true", f"payouts.outbox={outbox}")
        self.until(lambda: "A-A1 is held, and its file is held too: its reservation" in self.troubles())
        self.pay("b", "20")
        self.ask("POST", "/send")
        self.reaches("b", "sent")
        self.assertEqual((self.status("a"), len(list(outbox.glob("*.xml")))), ("batched", 1))
        self.say("approve", "a")
        self.reaches("a", "sent")

    def test_a_payout_without_its_reservation_does_not_leave(self) -> None:
        self.open_bank()
        self.fund_seller(50000)
        self.pay("one", "500", source=SELLER)
        self.reaches("one", "approved")
        self.void_reservation("one", 77)
        self.pay("two", "500", source=SELLER)
        self.assertNotIn(b"ONE-A1", self.send()[0])
        self.assertEqual((self.status("one"), self.status("two")), ("failed", "sent"))
        self.assertIn("`engine payouts retry ONE-A1`", self.troubles())

    def test_a_partial_return_does_not_credit_the_whole_amount(self) -> None:
        self.open_bank()
        self.fund_seller(3000000)
        for payout in "abc":
            self.pay(payout, "10000", source=SELLER)
        self.send()
        self.hear(returned("A-A1", "6000.00", original="10000.00"))
        self.hear(returned("B-A1", "1.00"))
        self.hear(returned("C-A1", "9985.00", original="10000.00"))
        self.assertEqual([self.status(payout) for payout in "abc"], ["settled", "settled", "returned"])
        self.assertEqual(self.balances()[SELLER], -1000000)
        self.assertIn(f"--ledger-account {SELLER}", self.troubles())

    def test_ids_that_differ_in_case_are_rejected(self) -> None:
        self.open_bank()
        for first, second in [("po_4Za", "po_4ZA"), ("abc", "ABC"), ("order aB", "order Ab")]:
            self.pay(first, "25")
            self.assertIn("only in letter case", self.pay(second, "25", 409)["detail"])
            self.assertEqual(self.pay(first, "25")["id"], first)
        rows = f"Payout id,Name,IBAN,Amount\nxY,Bert,{THEIRS},5.00\nXy,Bert,{THEIRS},5.00\n"
        self.assertIn("more than letter case", self.ask("POST", "/lists", rows.encode(), 400)["detail"])
