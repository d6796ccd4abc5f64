"""A Stripe account on loopback: payment intents, paged lists, and responses that are stored by idempotency key."""

import http.server
import json
import threading
import time
import urllib.parse

PAGE = 5


def ago(days):
    return int(time.time()) - days * 86400


class Stripe(http.server.ThreadingHTTPServer):
    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.lists = {name: [] for name in ["events", "payment_intents", "charges", "balance_transactions", "payouts"]}
        self.stored, self.requests = {}, []
        # The status for each request whose path and query contain a text.
        self.broken = {}
        # The next POST requests that get a 500: the end of the path, and whether the request has its effect.
        self.failures = []
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def add(self, name, prefix, created, **fields):
        item = {"id": f"{prefix}_{len(self.lists[name])}", "created": created, **fields}
        self.lists[name].append(item)
        return item

    def emit(self, kind, item, created):
        return self.add("events", "evt", created, type=kind, data={"object": json.loads(json.dumps(item))})

    def transaction(self, kind, amount, created, fee=0, currency="eur", **fields):
        return self.add(
            "balance_transactions", "txn", created, type=kind, amount=amount, fee=fee, currency=currency, **fields
        )

    def payout(self, amount, created, **fields):
        payout = self.add("payouts", "po", created, status="in_transit", arrival_date=created + 2 * 86400)
        self.transaction("payout", -amount, created, source=payout["id"], **fields)
        return payout

    def intent(self, invoice, amount, created, **fields):
        fields = {"currency": "eur", "status": "requires_confirmation", **fields}
        return self.add(
            "payment_intents", "pi", created, amount=amount, metadata={"holdfast_invoice": invoice}, **fields
        )

    def succeed(self, intent, created):
        transaction = self.transaction("charge", intent["amount"], created, fee=200)
        charge = self.add("charges", "ch", intent["created"], balance_transaction=transaction["id"])
        intent.update(status="succeeded", latest_charge=charge["id"])
        return self.emit("payment_intent.succeeded", intent, created)

    def refund(self, intent, amount, created):
        transaction = self.transaction("refund", -amount, created)["id"]
        refund = {"id": f"re_{transaction}", "created": created, "balance_transaction": transaction}
        return self.emit(
            "refund.created", {**refund, "amount": amount, "currency": "eur", "payment_intent": intent["id"]}, created
        )

    def charged(self):
        return [one["amount"] for one in self.lists["payment_intents"] if one["status"] in ("succeeded", "processing")]

    def get(self, path, query):
        items = sorted(self.lists[path[0]], key=lambda item: item["created"])[::-1]
        ids = [item["id"] for item in items]
        if len(path) > 1:
            return (200, items[ids.index(path[1])]) if path[1] in ids else (404, {"error": {}})
        start = ids.index(query["starting_after"]) + 1 if "starting_after" in query else 0
        return 200, {"data": items[start : start + PAGE], "has_more": start + PAGE < len(items)}

    def post(self, path, form):
        if len(path) == 1:
            return 200, self.intent(
                form["metadata[holdfast_invoice]"], int(form["amount"]), ago(0), method=form["payment_method"]
            )
        intent = self.get(path[:2], {})[1]
        if intent["status"] != "requires_confirmation":
            return 400, {"error": {"message": "unexpected state"}}
        if path[2] == "cancel":
            intent["status"] = "canceled"
        elif intent["method"] == "pm_declined":
            intent["status"] = "requires_payment_method"
        elif intent["method"] == "pm_debit":
            intent["status"] = "processing"
            self.emit("payment_intent.processing", intent, ago(0))
        else:
            self.succeed(intent, ago(0))
        return 200, intent


class Handler(http.server.BaseHTTPRequestHandler):
    def log_message(self, *_):
        pass

    def do_GET(self):
        url = urllib.parse.urlsplit(self.path)
        self.server.requests.append(self.path)
        broken = [(status, {"error": {}}) for text, status in list(self.server.broken.items()) if text in self.path]
        self.respond(
            *(
                broken[0]
                if broken
                else self.server.get(url.path.split("/")[2:], dict(urllib.parse.parse_qsl(url.query)))
            )
        )

    def do_POST(self):
        form = dict(urllib.parse.parse_qsl(self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()))
        stripe, key, path = self.server, self.headers["Idempotency-Key"], self.path.split("/")[2:]
        if key not in stripe.stored and stripe.failures and stripe.failures[0][0] == path[-1]:
            if stripe.failures.pop(0)[1]:
                stripe.post(path, form)
            stripe.stored[key] = 500, {"error": {"type": "api_error"}}
        if key not in stripe.stored:
            stripe.stored[key] = json.loads(json.dumps(stripe.post(path, form)))
        self.respond(*stripe.stored[key])

    def respond(self, status, body):
        content = json.dumps(body).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(content)))
        self.end_headers()
        self.wfile.write(content)
