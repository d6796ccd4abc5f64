"""The text that the commands print."""

import socket

from life import day
from support import Case, line


class Printing(Case):
    def assert_lines(self, output, *starts):
        """Asserts that the output has lines with these beginnings, in this order. Spacing does not count."""
        lines = (" ".join(one.split()) for one in output.splitlines())
        for start in starts:
            self.assertTrue(any(one.startswith(start) for one in lines), f"no `{start}` in:\n{output}")

    def test_a_proof_lists_events_payments_credit_notes_and_entries(self):
        self.open_shop()
        number = self.issue(line(100), id="a")["number"]
        self.ask("POST", "/a/payments", {"id": "first", "amount": "19.00", "method": "cash"})
        note = self.ask("POST", "/a/credit-notes", {"amount": "11.90"})["number"]
        events = self.proof("a")["events"]
        self.assert_lines(
            self.say("prove", "a"),
            f"{number} partly-paid {day(0)} 119.00 EUR Café des Arts SARL 88.10 open",
            "Events",
            *(f"{event['timestamp']} {event['type']}" for event in events),
            f"{day(0)} 19.00 EUR cash first",
            f"{note} issued {day(0)} 11.90 EUR Café des Arts SARL",
            "Ledger",
            "Reconciled with the ledger",
        )
        self.ask("POST", "/a/payments", {"amount": "90.00", "allow_overpayment": True})
        self.assert_lines(self.say("prove", "a"), f"{number} paid {day(0)} 119.00 EUR Café des Arts SARL 1.90 overpaid")

    def test_a_proof_names_a_reversed_or_rejected_entry(self):
        self.open_shop()
        self.issue(line(100), id="reversed")
        self.proof("reversed")
        self.engine("ledger", "reverse", "invoice:reversed:1")
        done = self.engine("invoices", "prove", "reversed", code=1)
        self.assertIn("the ledger lacks invoice:reversed:1", done.stderr)
        self.assertIn("Does not match the ledger", done.stdout)

        sides = ["--debit=assets:receivable:EUR=1", "--credit=income:sales:EUR=1"]
        self.engine("ledger", "book", "invoice:other:1", *sides, "--code", 380)
        self.issue(line(100), id="other")
        self.until(lambda: self.ask("GET", "/tasks?state=waiting")["items"])
        done = self.engine("invoices", "prove", "other", code=1)
        self.assertIn("different postings", done.stderr)
        self.assertIn("  waiting: ", done.stdout)
        self.refuses("cannot be dropped", "drop-tasks", "other")

    def test_an_invoice_shows_its_mails_and_reminders(self):
        # The reminder stays queued, because this socket accepts no connections.
        with socket.socket() as server:
            server.bind(("127.0.0.1", 0))
            self.open_shop(f"invoices.smtp=smtp://127.0.0.1:{server.getsockname()[1]}")
            self.issue(line(100), id="a", issue_date=day(-50))
            self.say("send", "a", "--by-hand")
            self.say("remind", "a")
            output = self.say("show", "a")
            self.stop()
        self.assert_lines(output, "open 119.00")
        self.assert_lines(output, f"sent {day(0)}")
        self.assertIn(f"1, last on {day(0)}", output)

    def test_reports_have_a_line_for_each_row(self):
        self.open_shop()
        for price, offset in [(1, 0), (2, -10), (3, -40), (4, -70), (5, -100)]:
            self.issue(line(100 * price), tax=7, issue_date=day(offset), due_days=1)
        amounts = "EUR 107.00 214.00 321.00 428.00 535.00 1605.00 0.00"
        self.assert_lines(
            self.say("receivables"),
            f"Receivables as of {day(0)}",
            f"arts Café des Arts SARL {amounts}",
            f"Total {amounts}",
        )
        self.assert_lines(
            self.say("taxes", "--since", day(0), "--until", day(0)),
            "FR standard 7 % 100.00 EUR 7.00 EUR",
            "liabilities:vat:EUR:7 7.00 EUR",
        )

    def test_a_statement_lists_its_lines_and_the_ids_of_the_unmatched(self):
        self.open_shop()
        number = self.issue(line(100))["number"]
        rows = ["Date,Amount,Payer,Description", f"{day(0)},119.00,Anna,{number}", f"{day(0)},5.00,Bert,Gift"]
        (self.folder / "bank.csv").write_text("\n".join(rows))
        output = self.say("statement", "bank.csv")
        [unmatched] = self.ask("GET", "/bank-lines")["items"]
        self.assert_lines(
            output,
            f"matched {day(0)} 119.00 EUR Anna {number}",
            f"unmatched {day(0)} 5.00 EUR Bert",
            f"id {unmatched['id']}",
        )
