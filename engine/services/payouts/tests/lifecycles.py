"""Performs the lines of lifecycles.txt. Without an outbox, the test takes the files while the "outbox" is up."""

from pathlib import Path

from support import (
    DOLLARS,
    IN_AMERICA,
    IN_EUROPE,
    THEIRS,
    Case,
    document,
    entries,
    entry,
    statement,
    status,
    today,
    xml,
)


class Lifecycles(Case):
    def test_each_action_has_its_result(self):
        self.open_bank(rails=[])
        self.ask("PATCH", "/accounts/dollars", DOLLARS)
        self.add_manual_rail("free", "sepa", account="main")
        self.add_manual_rail("fee", "sepa", account="main", fee="0.10")
        self.add_manual_rail("ach", "ach", account="dollars", fee="0.10")
        # Every line is overdue at once if statements cover the days around today.
        for offset in [-10, 10]:
            self.hear(statement(0, day=offset))

        self.is_outbox_up, self.charges = True, {}
        for self.number, line in enumerate(Path(__file__).with_suffix(".txt").read_text().splitlines(), 1):
            if not line or line.startswith("#"):
                continue
            if line.startswith("order"):
                self.payout = f"LINE-{self.number}"
            action, is_action, expected = line.replace("$", self.payout).partition(" -> ")
            try:
                self.act(action.split(), expected) if is_action else self.check(*action.split(" ", 1))
            except AssertionError as error:
                raise AssertionError(f"line {self.number}, `{line}`") from error
        self.assertNotIn("LINE-", "".join(self.findings()))

    def numbered(self, number):
        return self.ask("GET", f"/{self.payout}")["attempts"][int(number) - 1]

    def statuses(self):
        payout = self.ask("GET", f"/{self.payout}")
        statuses = [attempt["status"] for attempt in payout["attempts"]]
        return " ".join(statuses + [f"[{payout['status']}]"] * (payout["status"] != statuses[-1]))

    def request(self, action):
        """Returns the path and the body of an action."""
        id = self.payout
        match action:
            case ["order", rail]:
                payee = IN_AMERICA if rail == "ach" else {**IN_EUROPE, "name": "Ibis Print", "reference": id}
                return "", {"id": id, "amount": "10.00", "rail": rail, **payee}
            case ["send"]:
                return f"/send?rail={self.numbered(1)['rail']}", None
            case ["recall"]:
                return f"/{id}/recall", {"reason": "other"}
            case [verb]:
                return f"/{id}/{verb}", None
            case ["take", number]:
                return f"/files/{self.numbered(number)['file']}/take", None
            case ["resolve-file", number, verdict]:
                return f"/files/{self.numbered(number)['file']}/resolve", {"verdict": verdict}
            case ["resolve", number, outcome]:
                return f"/{id}-A{number}/resolve", {"outcome": outcome}
            case [kind, number, *more]:
                return "/inbox", self.response(kind, self.numbered(number), *more)

    def response(self, kind, attempt, *more):
        name = attempt["end_to_end"]
        match kind, *more:
            case "status", *codes:
                return status(name, *codes)
            case "file-status", code, *reasons:
                reason = "".join(f"StsRsnInf/Rsn/Cd({reason})" for reason in reasons)
                group = f"OrgnlGrpInfAndSts(OrgnlMsgId({attempt['file']}) GrpSts({code}) {reason})"
                return document("pain.002.001.10", "CstmrPmtStsRpt", xml(group))
            case "return", code:
                returned = f"TxInf(OrgnlEndToEndId({name}) RtrdIntrBkSttlmAmt@EUR(10) RtrRsnInf/Rsn/Cd({code}))"
                return xml(f"Document/PmtRtr(GrpHdr(MsgId(M) NbOfTxs(1)) {returned})").encode()
            case ("refuse-recall",):
                details = f"CxlDtls/TxInfAndSts(OrgnlEndToEndId({name}) TxCxlSts(RJCR))"
                return xml(f"Document/RsltnOfInvstgtn(Assgnmt/Id(M) {details})").encode()
            case "debit" | "credit", cents:
                sign, reason = (-1, "") if kind == "debit" else (1, "RtrInf/Rsn/Cd(MS03)")
                details = f"AcctSvcrRef({self.number}) NtryDtls/TxDtls(Refs/EndToEndId({name}) {reason})"
                return entries(entry(sign * int(cents), today(), details))

    def act(self, action, expected):
        path, body = self.request(action)
        if expected.startswith("error "):
            return self.assertIn(expected.removeprefix("error "), self.ask("POST", path, body, 409)["detail"])
        self.ask("POST", path, body)
        if self.is_outbox_up and action[0] in ["send", "approve", "resolve-file"]:
            self.take()
        self.until(lambda: self.statuses() == expected)

    def check(self, verb, words=""):
        match verb, *words.split(" ", 1):
            case "alarm" | "no-alarm", *_:
                self.assertEqual(words in self.troubles(), verb == "alarm")
            case "journal" | "no-journal", *_:
                self.assertEqual(f") {words}" in self.engine("ledger", "journal").stdout, verb == "journal")
            case "finding", *_:
                found = self.until(
                    lambda: [one for one in self.ask("GET", "/findings")["items"] if words in one["text"]]
                )
                self.say("dismiss", found[0]["id"])
            case "ledger", number, kind:
                reservation = self.numbered(number)["reservation"]
                self.engine("ledger", "transfer", self.number, "--kind", kind, "--pending", reservation)
            case "outbox", state:
                self.is_outbox_up = state == "up"
            case "unblock", _:
                self.say("forget-notice", THEIRS)
            case "reason", number, *expected:
                reason = self.numbered(number).get("reason")
                self.assertIn(expected[0], str(reason)) if expected else self.assertIsNone(reason)
            case "charged", cents:
                source = self.ask("GET", f"/{self.payout}")["source"]
                self.charges[source] = self.charges.get(source, 0) + int(cents)
                self.assertEqual(self.balances().get(source, 0), self.charges[source])
                self.assertEqual(self.engine("ledger", "reservations").stdout, "")
            case _:
                self.fail("unknown check")
