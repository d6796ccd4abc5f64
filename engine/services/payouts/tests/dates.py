"""The accounting dates of payouts, as the trial balance of each day shows them."""

import datetime
import json

from support import DOLLARS, IN_AMERICA, Case, document, statement, status

SOURCE, TRANSIT, FEES = "liabilities:payouts:EUR", "assets:in-transit:main", "income:payout-fees:EUR"


def day(offset):
    return str(datetime.date.today() + datetime.timedelta(offset))


class Dates(Case):
    def history(self, account, days, ledger=978):
        """The balances of an account at the end of each of the days, which are relative to today."""
        self.balances()
        self.engine("bank", "reconcile")
        reports = [
            json.loads(
                self.engine("ledger", "trial-balance", "--ledger", ledger, "--date", day(offset), "--json").stdout
            )
            for offset in days
        ]
        return [
            sum(int(row["debit"]) - int(row["credit"]) for row in report["accounts"] if row["account"] == account)
            for report in reports
        ]

    def journal(self):
        self.balances()
        return self.engine("ledger", "journal").stdout

    def send_one(self, **more):
        self.pay("a", "10", **more)
        self.send()

    def test_a_statement_dates_the_payout_and_its_fee(self):
        self.open_bank()
        self.ask("PATCH", "/rails/sepa", {"fee": "0.50"})
        self.send_one()
        self.hear(statement(5000, (-1000, "A-A1", ""), day=-3))
        self.assertEqual(self.history(SOURCE, [-4, -3, 0]), [0, 1050, 1050])
        self.assertEqual(self.history(FEES, [-4, -3]), [0, -50])
        self.assertEqual(self.history(TRANSIT, [-4, -3, 0]), [0, 0, 0])
        self.assertIn(f"{day(-3)} (", next(line for line in self.journal().splitlines() if "Payout a to" in line))
        self.assertNotIn("Date correction", self.journal())

    def test_a_statement_corrects_the_date_of_an_undated_report(self):
        self.open_bank()
        self.ask("PATCH", "/rails/sepa", {"fee": "0.50"})
        self.engine("ledger", "open", "liabilities:seller", "--ledger", "978", "--rule", "no-overdraft")
        self.engine("ledger", "open", "assets:sales", "--ledger", "978")
        self.engine(
            "ledger",
            "book",
            "sale",
            "--debit",
            "assets:sales=1050",
            "--credit",
            "liabilities:seller=1050",
            "--date",
            day(-9),
        )
        self.send_one(source="liabilities:seller")
        self.hear(status("A-A1", "ACSC"))
        self.assertEqual(self.history(TRANSIT, [-1, 0]), [0, -1000])

        for _ in range(2):
            self.hear(statement(5000, (-1000, "A-A1", ""), day=-3))
        self.assertEqual(self.history("liabilities:seller", [-4, -3, 0]), [-1050, 0, 0])
        self.assertEqual(self.history(FEES, [-4, -3, 0]), [0, -50, -50])
        self.assertEqual(self.history(TRANSIT, [-4, -3, 0]), [0, 0, 0])
        self.assertEqual(self.findings(), [])

    def test_a_return_has_the_date_of_its_own_line(self):
        self.open_bank()
        self.send_one()
        body = (
            "<TxInf><OrgnlEndToEndId>A-A1</OrgnlEndToEndId>"
            '<RtrdIntrBkSttlmAmt Ccy="EUR">10.00</RtrdIntrBkSttlmAmt></TxInf>'
        )
        self.hear(document("pacs.004.001.09", "PmtRtr", body).replace(b"</MsgId>", b"</MsgId><NbOfTxs>1</NbOfTxs>"))
        self.hear(statement(5000, (-1000, "A-A1", ""), day=-5))
        self.hear(statement(4000, (1000, "A-A1", "RETURN"), day=-2))
        self.assertEqual(self.history(SOURCE, [-6, -5, -3, -2, 0]), [0, 1000, 1000, 0, 0])
        self.assertEqual(self.history(TRANSIT, [-5, -2, 0]), [0, 0, 0])

    def test_statements_in_the_wrong_order_give_the_same_dates(self):
        self.open_bank()
        self.send_one()
        self.hear(statement(4000, (1000, "A-A1", "RETURN"), day=-2))
        self.hear(statement(5000, (-1000, "A-A1", ""), day=-5))
        self.assertEqual(self.history(SOURCE, [-6, -5, -3, -2, 0]), [0, 1000, 1000, 0, 0])

    def test_a_payment_after_a_failure_has_the_date_of_its_line(self):
        self.open_bank()
        self.send_one()
        self.say("resolve", "a", "failed")
        self.hear(statement(5000, (-1000, "A-A1", ""), day=-3))
        self.assertEqual(self.history(SOURCE, [-4, -3, 0]), [0, 1000, 1000])

    def test_a_resolved_rejection_has_the_date_of_its_earlier_line(self):
        self.open_bank()
        self.send_one()
        self.hear(status("A-A1", "RJCT", "MS03"))
        self.hear(statement(5000, (-1000, "A-A1", ""), day=-3))
        self.say("resolve", "a", "settled")
        self.assertEqual(self.history(SOURCE, [-4, -3, 0]), [0, 1000, 1000])

    def test_a_date_in_a_closed_period_becomes_the_first_open_day(self):
        self.open_bank()
        self.engine("ledger", "open", "equity:retained", "--ledger", "978")
        self.engine("ledger", "close", day(-4), "--into", "equity:retained")
        self.pay("b", "20")
        self.send_one()
        self.hear(status("B-A1", "ACSC"))
        self.hear(statement(5000, (-1000, "A-A1", ""), (-2000, "B-A1", ""), day=-6))
        self.assertEqual(self.history(SOURCE, [-4, -3, 0]), [0, 3000, 3000])
        self.assertEqual(self.history(TRANSIT, [-4, -3, 0]), [0, 0, 0])

    def test_an_assigned_line_dates_its_payouts(self):
        self.open_bank(account=DOLLARS, rails=("ach",))
        self.ask("POST", "", {"id": "a", "amount": "10", **IN_AMERICA})
        self.send()
        self.say("resolve", "a", "settled")
        debit = statement(5000, (-1000, None, ""), day=-8).replace(b"EUR", b"USD")
        self.hear(debit.replace(b"<IBAN>DE89370400440532013000</IBAN>", b"<Othr><Id>4400112233</Id></Othr>"))
        (line,) = self.ask("GET", "/lines")["items"]
        self.ask("POST", f"/lines/{line['id']}/assign", {"to": ["a"]}, 204)
        self.assertEqual(self.history("liabilities:payouts:USD", [-9, -8, 0], 840), [0, 1000, 1000])
