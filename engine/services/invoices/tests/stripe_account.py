"""Stripe's refunds, disputes and fees, whose events arrive in any order and any number of times."""

import hmac
import http.server
import json
import random
import threading
import time
import urllib.error
import urllib.request

from support import Case, line


class Handler(http.server.BaseHTTPRequestHandler):
    def log_message(self, *_):
        pass

    def do_GET(self):
        self.server.versions.add(self.headers["Stripe-Version"])
        found = self.server.objects.get(self.path.split("/")[-1])
        content = json.dumps(found or {"error": {"type": "invalid_request_error"}}).encode()
        self.send_response(200 if found else 404)
        self.send_header("Content-Length", str(len(content)))
        self.end_headers()
        self.wfile.write(content)


def event(kind, second, **fields):
    return {"type": kind, "created": second, "livemode": False, "data": {"object": {"currency": "eur", **fields}}}


def transaction(id, amount, fee, currency="eur"):
    return {"id": id, "amount": amount, "fee": fee, "currency": currency}


def succeeded(id, invoice, **fields):
    return event("payment_intent.succeeded", 1, id=id, amount=11900, metadata={"holdfast_invoice": invoice}, **fields)


class Account(Case):
    def setUp(self):
        super().setUp()
        self.stripe = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.stripe.objects, self.stripe.versions = {}, set()
        threading.Thread(target=self.stripe.serve_forever, daemon=True).start()
        self.addCleanup(self.stripe.server_close)
        self.addCleanup(self.stripe.shutdown)
        url = f"invoices.stripe_url=http://127.0.0.1:{self.stripe.server_port}"
        self.open_shop(url, "invoices.stripe_key=sk_test_1", "invoices.stripe_webhook_secret=whsec_1")

    def send(self, content):
        body, now = json.dumps(content).encode(), int(time.time())
        signature = hmac.new(b"whsec_1", b"%d." % now + body, "sha256").hexdigest()
        headers = {"Stripe-Signature": f"t={now},v1={signature}", "Content-Type": "application/json"}
        try:
            response = urllib.request.urlopen(
                urllib.request.Request(f"http://{self.address}/stripe/events", body, headers)
            )
        except urllib.error.HTTPError as error:
            response = error
        with response:
            return response.status

    def has_alarm(self):
        return "invoices-stuck" in self.engine("status").stdout

    def test_any_order_gives_the_same_books(self):
        for seed in range(4):
            id = f"a{seed}"
            self.issue(line(100), id=id)
            of = {"payment_intent": f"pi_{id}"}
            charge = {"id": f"ch_{id}", "amount": 11900, **of}
            dispute = {"id": f"dp_{id}", "amount": 5000, **of}
            withdrawn, reinstated = transaction("txn_w", -5000, 1500), transaction("txn_r", 5000, 0)
            events = 2 * [
                succeeded(f"pi_{id}", id),
                event("charge.updated", 2, **charge, balance_transaction=transaction("txn_c", 11900, 204)),
                event("refund.created", 3, id="re_1", amount=1000, status="pending", **of),
                event("charge.refunded", 3, **charge, amount_refunded=1000),
                event("refund.failed", 4, id="re_1", amount=1000, status="failed", **of),
                event("charge.refunded", 5, **charge, amount_refunded=700),
                event("charge.dispute.funds_withdrawn", 6, **dispute, balance_transactions=[withdrawn]),
                event(
                    "charge.dispute.closed", 7, **dispute, status="won", balance_transactions=[withdrawn, reinstated]
                ),
                event("charge.dispute.created", 8, id="dp_2", amount=9, status="warning_needs_response", **of),
            ]
            random.Random(seed).shuffle(events)
            self.assertEqual({self.send(one) for one in events}, {200})
            self.assertEqual(self.state(id, "open", "paid", "refunded"), (700, 17900, 6700))
        balances = self.balances()
        self.assertEqual((balances["assets:stripe:EUR"], balances["expenses:stripe-fees:EUR"]), (4 * 9496, 4 * 1704))
        self.proof("a3")

    def test_fees_are_looked_up_and_conversions_booked(self):
        self.stripe.objects.update(
            pi_1={"latest_charge": "ch_1"},
            ch_1={"balance_transaction": "txn_1"},
            txn_1=transaction("txn_1", 13000, 400, "usd"),
        )
        self.issue(line(100), id="a")
        self.assertEqual(self.send({**succeeded("pi_1", "a"), "livemode": True}), 400)
        self.assertEqual(self.send(succeeded("pi_1", "a")), 200)
        self.until(lambda: "fees 4.00 USD" in self.say("stripe-payments"))
        balances = self.balances()
        self.assertEqual((balances.get("assets:stripe:EUR"), balances["assets:stripe:USD"]), (None, 12600))
        self.assertEqual(self.stripe.versions, {"2024-12-18.acacia"})

    def test_money_without_an_invoice_raises_the_alarm(self):
        self.issue(line(100), id="a")
        self.assertEqual(self.send(succeeded("pi_1", "unknown")), 404)
        self.send(event("refund.created", 2, id="re_1", amount=900, payment_intent="pi_1"))
        self.send(event("charge.dispute.closed", 2, id="dp_1", amount=900, status="lost", payment_intent="pi_2"))
        self.until(self.has_alarm)
        self.say("stripe-assign", "pi_1", "--invoice", "a")
        self.assertEqual(self.state("a", "open"), (900,))
        self.say("stripe-dismiss", "--all")
        self.assertEqual(self.say("stripe-payments", "--unresolved"), "")
        self.until(lambda: not self.has_alarm())

    def test_a_refund_that_the_user_has_recorded_counts_once(self):
        self.issue(line(100), id="a")
        self.send(succeeded("pi_1", "a"))
        self.say("refund", "a", "--amount", "10.00", "--method", "stripe")
        self.send(event("refund.created", 2, id="re_1", amount=1000, payment_intent="pi_1"))
        self.send(event("refund.created", 3, id="re_2", amount=500, payment_intent="pi_1"))
        self.assertEqual(self.state("a", "open"), (1500,))
