"""Mail, webhooks, Stripe and the console, each with a program of others."""

import email
import email.policy
import http.server
import json
import logging
import os
import shutil
import socket
import ssl
import subprocess
import sys
import threading
import urllib.request
from pathlib import Path

import trustme
from aiosmtpd.controller import Controller
from aiosmtpd.smtp import AuthResult
from life import day
from standardwebhooks import Webhook
from support import Case, line

logging.disable()
# As `python -m localstripe`, but only on loopback, and without its file in /tmp.
LOCALSTRIPE = """
import socket
from aiohttp import web
from localstripe import resources, server
resources.Store.dump_to_disk = lambda _: None
listener = socket.create_server(("127.0.0.1", 0))
print(listener.getsockname()[1], flush=True)
web.run_app(server.app, sock=listener, print=None)
"""


class MailServer(Controller):
    def __init__(self, case, **options):
        self.mail, self.refusals = [], {}
        self.listener = socket.create_server(("127.0.0.1", 0))
        super().__init__(self, hostname="127.0.0.1", port=self.listener.getsockname()[1], server_hostname="localhost", ready_timeout=60, **options)
        self.start()
        case.addCleanup(self.stop)

    def _create_server(self):
        return self.loop.create_server(self._factory_invoker, sock=self.listener, ssl=self.ssl_context)

    async def handle_RCPT(self, server, session, envelope, address, options):
        envelope.rcpt_tos.append(address)
        return self.refusals.get(address, "250 OK")

    async def handle_DATA(self, server, session, envelope):
        self.mail.append((envelope.rcpt_tos, email.message_from_bytes(envelope.content, policy=email.policy.strict)))
        return "250 OK"


class Outside(Case):
    def test_mail_has_the_pdf_and_needs_tls_and_the_password(self):
        authority, tls = trustme.CA(), ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
        authority.issue_cert("127.0.0.1").configure_cert(tls)
        authority.cert_pem.write_to_path(self.folder / "ca.pem")
        check = lambda *asked: AuthResult(success=tuple(asked[-1]) == (b"shop", b"123456"), handled=False)
        server = MailServer(self, tls_context=tls, require_starttls=True, auth_required=True, authenticator=check)
        settings = [f"invoices.smtp=smtp://127.0.0.1:{server.port}", "invoices.smtp_user=shop", "links.roots=ca.pem"]
        self.open_shop(*settings, "invoices.smtp_password=wrong")
        self.issue(line(100), id="a", language="de", send=True)
        self.until(lambda: "535" in self.say("tasks", "--state", "waiting"))
        self.assertIn("invoices-stuck", self.engine("status").stdout)

        self.serve("ledger.enabled=true", *settings, "invoices.smtp_password=123456")
        self.assertEqual(self.proof("a")["invoice"]["status"], "sent")
        [(to, mail)] = server.mail
        self.assertEqual((to, mail["From"].addresses[0].display_name), (["pay@arts.example"], "Nordlicht Werkstatt GmbH"))
        self.assertIn("Rechnung", mail["Subject"])
        for kind in ["plain", "html"]:
            self.assertIn("119,00", mail.get_body([kind]).get_content())
        self.assertEqual(next(mail.iter_attachments()).get_content(), self.ask("GET", "/a/file"))

        secure = MailServer(self, ssl_context=tls)
        self.serve("ledger.enabled=true", f"invoices.smtp=smtps://127.0.0.1:{secure.port}", "links.roots=ca.pem")
        self.say("send", "a", "--to", "one@arts.example, two@bücher.example")
        self.assertEqual(self.until(lambda: secure.mail)[0][0], ["one@arts.example", "two@xn--bcher-kva.example"])

    def test_a_refused_address_is_told_and_reminders_name_what_is_open(self):
        server = MailServer(self)
        server.refusals["gone@arts.example"] = "550 no such mailbox"
        self.open_shop(f"invoices.smtp=smtp://127.0.0.1:{server.port}")
        self.issue(line(100), id="a", issue_date=day(-40))
        self.say("send", "a", "--to", "gone@arts.example")
        last = self.proof("a")["events"][-1]
        self.assertEqual((last["type"], last["detail"][-19:]), ("invoice.send_failed", "550 no such mailbox"))
        self.assertIn("has failed", self.engine("status").stdout)
        self.say("drop-tasks", "a")
        self.assertNotIn("invoices-stuck", self.engine("status").stdout)
        self.say("pay", "a", "--amount", 30)
        self.say("remind", "a")
        self.say("send", "a")
        self.proof("a")
        self.assertEqual(["89.00" in mail.get_body(["plain"]).get_content() for _, mail in server.mail], [True, True])

    def test_a_restored_cluster_draws_and_mails_nothing_until_it_is_resumed(self):
        server = MailServer(self)
        settings = [f"invoices.smtp=smtp://127.0.0.1:{server.port}"]
        server.refusals["pay@arts.example"] = "554 relay access denied"
        self.open_shop(*settings)
        self.issue(line(100), id="a", send=True)
        self.proof("a")
        self.engine("backup", "backup")
        self.engine("restore", "backup", "--data", "restored")
        server.refusals.clear()
        self.serve("ledger.enabled=true", *settings, data="restored")
        self.refuses("a backup was restored", "create", "--customer", "arts", "--line", json.dumps(line(1)), "--finalize")
        self.say("pay", "a", "--amount", 1)
        self.say("retry-all")
        self.until(lambda: "a backup was restored" in self.say("tasks"))
        self.assertEqual(server.mail, [])
        self.say("resume")
        self.proof("a")
        self.assertEqual(len(server.mail), 1)
        self.say("pause")
        self.refuses("is paused", "credit", "a")

    def test_webhooks_are_signed_retried_and_in_order(self):
        heard = []

        class Receiver(http.server.BaseHTTPRequestHandler):
            log_message = lambda *_: None

            def do_POST(self):
                event = Webhook(secret).verify(self.rfile.read(int(self.headers["Content-Length"])), dict(self.headers))
                heard.append((self.headers["webhook-id"], event["type"], event["data"]["open"]))
                self.send_response(500 if len(heard) < 3 else 204)
                self.end_headers()

        with http.server.HTTPServer(("127.0.0.1", 0), Receiver) as server:
            threading.Thread(target=server.serve_forever).start()
            self.addCleanup(server.shutdown)
            self.open_shop()
            secret = self.ask("PATCH", "/webhooks/shop", {"url": f"http://127.0.0.1:{server.server_port}/"})["secret"]
            self.assertNotIn(secret, self.say("webhooks", "--json"))
            self.issue(line(100), id="a")
            self.say("pay", "a")
            self.proof("a")
        self.assertEqual([one[1:] for one in heard], [("invoice.finalized", 11900)] * 3 + [("invoice.paid", 0)])
        self.assertEqual(len({one[0] for one in heard}), 2)

    def stripe(self, path, body=None):
        headers = {"Authorization": "Bearer sk_test_1", "Content-Type": "application/json"}
        with urllib.request.urlopen(urllib.request.Request(self.stripe_url + path, body and json.dumps(body).encode(), headers)) as answer:
            return json.loads(answer.read() or "null")

    def customer_with_card(self, number):
        customer = self.stripe("/v1/customers", {"email": "pay@arts.example"})["id"]
        card = self.stripe("/v1/payment_methods", {"type": "card", "card": {"number": number, "exp_month": 12, "exp_year": 2090, "cvc": "123"}})["id"]
        self.stripe(f"/v1/payment_methods/{card}/attach", {"customer": customer})
        self.stripe(f"/v1/customers/{customer}", {"invoice_settings": {"default_payment_method": card}})
        self.say("set-customer", "arts", "--stripe-customer", customer)
        return {"customer": customer, "payment_method": card}

    def test_stripe_charges_once_and_its_events_count_once(self):
        stripe = self.enterContext(subprocess.Popen([sys.executable, "-c", LOCALSTRIPE], stdout=subprocess.PIPE, text=True))
        self.addCleanup(stripe.kill)
        self.stripe_url = f"http://127.0.0.1:{stripe.stdout.readline().strip()}"
        self.open_shop(f"invoices.stripe_url={self.stripe_url}", "invoices.stripe_key=sk_test_1", "invoices.stripe_webhook_secret=whsec_1")
        for name, secret in {"one": "whsec_1", "again": "whsec_1", "forged": "whsec_2"}.items():
            self.stripe(f"/_config/webhooks/{name}", {"url": f"http://{self.address}/stripe/events", "secret": secret})
        self.customer_with_card("4000000000000341")
        self.issue(line(100), id="a")
        self.say("collect", "a")
        self.assertRegex(self.proof("a")["events"][-1]["detail"], "402.*declined")

        payer = self.customer_with_card("4242424242424242")
        self.say("collect", "a")
        self.assertEqual(self.proof("a")["invoice"]["status"], "paid")
        number = self.issue(line(10), id="b")["number"]
        self.stripe("/v1/payment_intents", {"amount": 1190, "currency": "eur", "confirm": True, "metadata": {"holdfast_invoice": number}, **payer})
        self.until(lambda: self.state("b", "status") == ("paid",))
        self.assertEqual([len(self.proof(id)["payments"]) for id in "ab"], [1, 1])
        self.assertEqual(self.balances()["assets:stripe:EUR"], 13090)
        self.assertEqual(sorted(one["amount"] for one in self.stripe("/v1/charges")["data"] if one["paid"]), [1190, 11900])


class Browser(Case):
    def test_an_invoice_is_found_seen_and_sent(self):
        server = MailServer(self)
        self.open_shop(f"invoices.smtp=smtp://127.0.0.1:{server.port}")
        self.ask("PATCH", "/customers/odd", {"name": "<b>Odd</b> Ltd", "country": "GB", "email": "odd@odd.example"})
        self.issue(line(1000, name="Walnut desk"), customer="odd", finalize=False)
        for _ in range(55):
            self.issue(line(1))
        command = ["node", Path(__file__).parent / "console.mjs", os.environ["HOLDFAST_PLAYWRIGHT"], self.address, shutil.which("chromium")]
        done = subprocess.run(command, capture_output=True, text=True)
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertEqual([to for to, _ in server.mail], [["odd@odd.example"]])
