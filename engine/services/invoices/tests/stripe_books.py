"""The books follow the Stripe account, with or without its webhooks, and no customer pays twice."""

import itertools
import json

import stripe_account
from life import day
from stripe_mock import Stripe, ago
from support import Case, line


class StripeCase(Case):
    send = stripe_account.Account.send
    has_alarm = stripe_account.Account.has_alarm

    def setUp(self):
        super().setUp()
        self.stripe = Stripe()
        self.addCleanup(self.stripe.server_close)
        self.addCleanup(self.stripe.shutdown)
        url = f"invoices.stripe_url=http://127.0.0.1:{self.stripe.server_port}"
        self.settings = [url, "invoices.stripe_key=sk_test_1", "invoices.stripe_webhook_secret=whsec_1"]
        self.open_shop(*self.settings)
        self.use("pm_card")

    def use(self, method):
        self.say("set-customer", "arts", "--stripe-customer", "cus_1", "--stripe-payment-method", method)

    def read(self):
        return self.until(lambda: (status := self.ask("POST", "/billing/stripe-read", {}))["is_complete"] and status)

    def payments(self, invoice):
        return sorted((one["date"], one["amount"]) for one in self.ask("GET", f"/{invoice}/proof")["payments"])

    def await_reason(self, words):
        self.until(lambda: words in self.say("tasks", "--state", "waiting"))


class ReadBack(StripeCase):
    def reconcile(self, code=0):
        self.read()
        return self.compare(code)

    def compare(self, code):
        report = json.loads(self.engine("bank", "reconcile", "--json", code=code).stdout)
        return {row["ledger_account"]: (row["ledger"], row["expected"]) for row in report["balances"]}

    def test_payments_payouts_and_fees_are_booked_once_without_webhooks(self):
        self.issue(line(100), id="a", issue_date=day(-20))
        stripe = self.stripe
        intent = stripe.intent("a", 11900, ago(12))
        events = [stripe.succeed(intent, ago(10)), stripe.refund(intent, 900, ago(9))]
        for days in range(1, 9):
            stripe.transaction("stripe_fee", -10, ago(days), description="Radar")
            stripe.emit("customer.updated", {}, ago(days))
        stripe.payout(5000, ago(6), fee=50)
        failed = stripe.payout(3000, ago(5))
        self.read()
        failed["status"] = "failed"
        stripe.transaction("payout_failure", 3000, ago(1), source=failed["id"])

        self.assertEqual(self.reconcile()["assets:stripe:EUR"], ("56.70", "56.70"))
        self.assertEqual({self.send(event) for event in events}, {200})
        self.assertEqual(self.payments("a"), [(day(-10), 11900), (day(-9), -900)])
        balances = self.balances()
        self.assertEqual((balances["assets:in-transit:stripe:EUR"], balances["expenses:stripe-fees:EUR"]), (5000, 330))
        self.assertRegex(
            self.engine("ledger", "trial-balance", "--ledger", 978, "--date", day(-5)).stdout,
            r"in-transit:stripe:EUR +80\.?00",
        )
        self.assertIn(f"po_1  failed  arrival {day(-3)}", self.say("stripe-transactions"))
        self.assertEqual(self.say("stripe-transactions", "--unbooked"), "")

    def test_money_that_is_not_booked_is_a_difference(self):
        self.issue(line(100), id="a")
        self.stripe.transaction("topup", 700, ago(0), currency="usd")
        self.say("pay", "a", "--method", "stripe")
        balances = self.reconcile(code=1)
        self.assertEqual(
            (balances["assets:stripe:EUR"], balances["assets:stripe:USD"]), (("119.00", "0.00"), ("0.00", "7.00"))
        )
        self.assertIn("topup  7.00 USD  not booked", self.say("stripe-transactions", "--unbooked"))

    def test_the_books_do_not_agree_while_stripe_cannot_be_read(self):
        self.issue(line(100), id="a")
        self.reconcile()
        self.stripe.broken["balance_transactions"] = 500
        self.assertEqual(self.compare(code=1)["assets:stripe:EUR"], ("0.00", "0.00"))
        self.assertIn("cannot be compared", self.engine("ledger", "close-period", day(-1), code=1).stderr)

    def test_nothing_before_the_start_date_is_booked(self):
        self.issue(line(100), id="a", issue_date=day(-3))
        self.stripe.payout(100, ago(4))
        self.stripe.succeed(self.stripe.intent("a", 11900, ago(5)), ago(5))
        self.assertEqual(self.read()["since"], day(-3))
        self.assertNotIn("assets:stripe:EUR", self.balances())
        self.say("stripe-read", "--since", day(-5))
        self.assertEqual(self.reconcile()["assets:stripe:EUR"], ("116.00", "116.00"))
        self.refuses("already booked", "stripe-read", "--since", day(-3))

    def test_a_round_continues_after_a_crash(self):
        self.read()
        self.stripe.broken["starting_after=txn_7"] = 500
        for _ in range(12):
            self.stripe.transaction("stripe_fee", -1, ago(0))
        self.refuses("listing balance_transactions", "stripe-read")
        self.stop()
        self.stripe.broken.clear()
        self.stripe.requests.clear()
        self.serve("ledger.enabled=true", *self.settings)
        self.assertEqual(self.read()["balances"], ["-0.12 EUR"])
        self.assertIn("starting_after=txn_7", self.stripe.requests[0])
        self.assertEqual(self.balances()["expenses:stripe-fees:EUR"], 12)

    def test_every_order_of_events_gives_the_same_dates(self):
        stripe = self.stripe
        self.say("stripe-read", "--since", day(1))
        for index, order in enumerate(itertools.permutations(range(4))):
            self.issue(line(100), id=f"a{index}", issue_date=day(-20))
            intent = stripe.intent(f"a{index}", 11900, ago(12))
            transactions = [
                stripe.transaction("adjustment", -300, ago(5)),
                stripe.transaction("adjustment", 300, ago(3)),
            ]
            dispute = {"id": "dp_1", "amount": 300, "currency": "eur", "status": "won", "payment_intent": intent["id"]}
            events = [
                stripe.succeed(intent, ago(10)),
                stripe.refund(intent, 100, ago(8)),
                stripe.refund(intent, 200, ago(6)),
                stripe.emit("charge.dispute.closed", {**dispute, "balance_transactions": transactions}, ago(2)),
            ]
            self.assertEqual({self.send(events[position]) for position in order}, {200})
            expected = [(day(-10), 11900), (day(-8), -100), (day(-6), -200), (day(-5), -300), (day(-3), 300)]
            self.assertEqual(self.payments(f"a{index}"), expected, order)

    def test_an_assigned_payment_has_its_day_in_the_sellers_time_zone(self):
        self.say("set-seller", "--time-zone", "Asia/Tokyo")
        self.issue(line(100), id="a", issue_date=day(-9))
        evening = ago(5) // 86400 * 86400 + 20 * 3600
        self.stripe.succeed(self.stripe.intent("unknown", 11900, evening), evening)
        self.read()
        self.say("stripe-assign", "pi_0", "--invoice", "a")
        self.assertEqual(self.payments("a"), [(day(-4), 11900)])


class Charges(StripeCase):
    def restore_after(self, work):
        self.issue(line(100), id="a")
        self.balances()
        self.engine("backup", "backup")
        work()
        self.stop()
        self.engine("restore", "backup", "--data", "restored")

    def resume(self):
        self.serve("ledger.enabled=true", *self.settings, data="restored")
        self.say("resume")

    def collect(self, invoice="a"):
        self.say("collect", invoice)
        return self.proof(invoice)["invoice"]["status"]

    def test_stored_errors_neither_block_nor_repeat_a_charge(self):
        for index, failure in enumerate(itertools.product(["payment_intents", "confirm"], [False, True])):
            self.stripe.failures = [failure, failure]
            self.issue(line(100), id=f"a{index}")
            self.assertEqual((self.collect(f"a{index}"), len(self.stripe.charged())), ("paid", index + 1))

    def test_no_card_is_charged_until_stripe_is_read_even_without_its_events(self):
        self.restore_after(self.collect)
        self.stripe.lists["events"].clear()
        self.stripe.broken["/events"] = 403
        self.resume()
        self.say("collect", "a")
        self.await_reason("no card is charged until")
        self.stripe.broken.clear()
        self.read()
        self.assertEqual((self.proof("a")["invoice"]["status"], self.stripe.charged()), ("paid", [11900]))

    def test_a_subscription_that_is_billed_again_is_not_charged_again(self):
        def subscribe():
            self.say("subscribe", "s", "--customer", "arts", "--line", json.dumps(line(10)), "--collect")
            self.assertEqual(self.proof("sub:s:1")["invoice"]["status"], "paid")

        self.restore_after(subscribe)
        self.resume()
        self.read()
        subscribe()
        self.assertEqual(self.stripe.charged(), [1190])

    def test_a_payment_for_a_number_that_is_issued_again_needs_an_operator(self):
        def sell():
            self.stripe.succeed(self.stripe.intent(self.issue(line(100))["number"], 11900, ago(0)), ago(0))

        self.restore_after(sell)
        self.resume()
        self.read()
        self.issue(line(10), id="b")
        self.say("collect", "b")
        self.await_reason("may already have paid this invoice")
        self.say("stripe-dismiss", "--payment", "pi_0")
        self.say("retry", "b")
        self.assertEqual((self.proof("b")["invoice"]["paid"], self.stripe.charged()), (1190, [11900, 1190]))

    def test_a_lost_payment_does_not_pay_the_invoice_that_has_taken_its_number(self):
        def sell():
            self.stripe.succeed(self.stripe.intent(self.issue(line(100))["number"], 11900, ago(0)), ago(0))

        self.restore_after(sell)
        self.stripe.broken["/events"] = 403
        self.resume()
        self.issue(line(100), id="b")
        self.stripe.broken.clear()
        self.read()
        self.assertEqual(self.proof("b")["invoice"]["paid"], 0)
        self.say("stripe-assign", "pi_0", "--invoice", "b")
        self.assertEqual(self.proof("b")["invoice"]["paid"], 11900)

    def test_a_dismissed_payment_stays_dismissed_after_a_restore(self):
        self.issue(line(1), id="first")
        self.stripe.succeed(self.stripe.intent("late", 11900, ago(0)), ago(0))
        self.read()
        self.issue(line(100), id="late")
        self.say("stripe-dismiss", "--payment", "pi_0")
        self.restore_after(lambda: None)
        self.resume()
        self.read()
        self.assertEqual(self.proof("late")["invoice"]["paid"], 0)

    def test_a_lost_direct_debit_is_awaited_without_an_alarm(self):
        def debit():
            self.say("collect", "a")
            self.until(self.stripe.charged)

        self.use("pm_debit")
        self.restore_after(debit)
        self.resume()
        self.read()
        self.say("collect", "a")
        self.await_reason("Stripe is processing the payment pi_0")
        self.until(lambda: not self.has_alarm())
        self.stripe.succeed(self.stripe.lists["payment_intents"][0], ago(0))
        self.say("retry", "a")
        self.assertEqual((self.proof("a")["invoice"]["status"], self.stripe.charged()), ("paid", [11900]))

    def test_a_direct_debit_is_dated_by_its_balance_transaction(self):
        self.use("pm_debit")
        self.issue(line(100), id="a", issue_date=day(-9))
        self.say("collect", "a")
        self.await_reason("Stripe is processing")
        self.assertFalse(self.has_alarm())
        self.stripe.succeed(self.stripe.lists["payment_intents"][0], ago(2))
        self.say("retry", "a")
        self.proof("a")
        self.assertEqual(self.payments("a"), [(day(-2), 11900)])

    def test_only_an_invoice_that_is_not_charged_asks_for_a_transfer(self):
        def method(invoice):
            files = [self.say("export", invoice, "--format", name) for name in ["ubl", "cii", "html", "text"]]
            [has_account] = {"DE8937040044" in file.replace(" ", "").replace("\xa0", "") for file in files}
            self.assertEqual({">68<" not in file for file in files[:2]}, {has_account})
            for file in files[:2]:
                self.assertTrue(self.ask("POST", "/validation", file.encode())["is_valid"])
            self.assertEqual(self.say("collection", invoice), "transfer\n" if has_account else "automatic\n")
            return self.say("collection", invoice).strip()

        self.issue(line(100), id="a")
        self.assertEqual(method("a"), "transfer")
        self.say("set-collection", "a", "--method", "automatic")
        self.assertEqual(method("a"), "automatic")
        self.use("pm_declined")
        self.assertEqual((self.collect(), method("a")), ("open", "transfer"))
        self.use("pm_card")
        self.assertEqual((self.collect(), method("a")), ("paid", "automatic"))
        self.refuses("has been charged", "set-collection", "a", "--method", "transfer")
        self.send(self.stripe.refund(self.stripe.lists["payment_intents"][1], 11900, ago(0)))
        self.assertEqual(method("a"), "transfer")

        self.issue(line(100), id="checkout")
        self.send(self.stripe.succeed(self.stripe.intent("checkout", 11900, ago(0)), ago(0)))
        self.assertEqual(method("checkout"), "automatic")
