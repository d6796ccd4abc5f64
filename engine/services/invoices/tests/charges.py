"""The check before a card is charged, with a provider that fails between preparing a charge and confirming it."""

import http.server
import json
import threading
import urllib.parse

from support import Case, line


class Provider(http.server.ThreadingHTTPServer):
    """Stripe's payment intents. While it is down, confirming one fails."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.intents: list[dict] = []
        self.is_down = True
        self.failures = 0


class Handler(http.server.BaseHTTPRequestHandler):
    server: Provider

    def log_message(self, *_: object) -> None:
        pass

    def do_GET(self) -> None:
        match self.path.split("/")[3:]:
            case []:
                self.respond(200, {"data": []})
            case [number]:
                self.respond(200, self.server.intents[int(number)])

    def do_POST(self) -> None:
        form = dict(urllib.parse.parse_qsl(self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()))
        intents = self.server.intents
        match self.path.split("/")[3:]:
            case []:
                intent = {"id": str(len(intents)), "amount": int(form["amount"]), "status": "requires_confirmation"}
                intents.append(intent)
                self.respond(200, intent)
            case [_, "confirm"] if self.server.is_down:
                self.server.failures += 1
                self.respond(503, {})
            case [number, action]:
                intents[int(number)]["status"] = {"confirm": "succeeded", "cancel": "canceled"}[action]
                self.respond(200, intents[int(number)])

    def respond(self, status: int, body: dict) -> None:
        content = json.dumps(body).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(content)))
        self.end_headers()
        self.wfile.write(content)


class Charges(Case):
    def charge_after(self, *command: str) -> list[tuple[int, str]]:
        """Runs a command while the charge of 119.00 waits. Returns the amounts and statuses of all payment intents."""
        provider = Provider()
        threading.Thread(target=provider.serve_forever, daemon=True).start()
        self.addCleanup(provider.server_close)
        self.addCleanup(provider.shutdown)
        self.open_shop(f"invoices.stripe_url=http://127.0.0.1:{provider.server_port}", "invoices.stripe_key=sk_test_1")
        self.say("set-customer", "arts", "--stripe-customer", "cus_1", "--stripe-payment-method", "pm_1")
        self.issue(line(100), id="a")
        self.say("collect", "a")
        self.until(lambda: provider.failures)

        self.say(*command)
        # No confirmation that began before the command is still on its way once the intent is cancelled.
        self.until(lambda: self.say("retry", "a") and provider.intents[0]["status"] == "canceled")
        provider.is_down = False
        self.say("retry", "a")
        self.proof("a")
        return [(intent["amount"], intent["status"]) for intent in provider.intents]

    def test_a_paid_invoice_is_not_charged(self) -> None:
        self.assertEqual(self.charge_after("pay", "a"), [(11900, "canceled")])
        self.assertEqual(self.state("a", "status", "overpaid"), ("paid", 0))

    def test_a_credited_invoice_is_not_charged(self) -> None:
        self.assertEqual(self.charge_after("credit", "a"), [(11900, "canceled")])

    def test_only_the_rest_is_charged(self) -> None:
        intents = self.charge_after("pay", "a", "--amount", "19.00")
        self.assertEqual(intents, [(11900, "canceled"), (10000, "succeeded")])
        self.assertEqual(self.state("a", "status", "overpaid"), ("paid", 0))

    def test_a_replaced_card_is_not_charged(self) -> None:
        intents = self.charge_after("set-customer", "arts", "--stripe-payment-method", "pm_2")
        self.assertEqual(intents, [(11900, "canceled")])
        self.assertIn("`engine invoices collect a`", self.proof("a")["events"][-1]["detail"])
