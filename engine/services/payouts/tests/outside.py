"""Folders, a WebDAV server, webhooks, a restore, and a browser."""

import hashlib
import http.server
import os
import shutil
import subprocess
import threading
from pathlib import Path

from cheroot import wsgi
from standardwebhooks import Webhook
from support import Case, statement, status
from wsgidav.wsgidav_app import WsgiDAVApp


class Outside(Case):
    def folders(self):
        out, answers = self.folder / "bank/out", self.folder / "bank/in"
        out.mkdir(parents=True), answers.mkdir()
        return out, answers

    def exchange(self, out, answers):
        self.pay("a", "10")
        self.reaches("a", "sent")
        (file,) = out.glob("*.xml")
        self.assertEqual(file.stem[-16:], hashlib.sha256(file.read_bytes()).hexdigest()[:16])
        file.unlink()
        whole = statement(5000, (-1000, "A-A1", ""))
        (answers / "Auszug 1 ü.xml").write_bytes(whole[:200])
        (answers / "status.xml").write_bytes(status("A-A1", "ACSP"))
        self.reaches("a", "accepted")
        (answers / "Auszug 1 ü.xml").write_bytes(whole)
        self.until(lambda: len(list(answers.glob("read/*"))) == 2)
        self.assertEqual((self.status("a"), list(out.rglob("*.[xps]*[ltn]")), self.findings()), ("settled", [], []))

    def test_files_go_through_folders(self):
        out, answers = self.folders()
        self.open_bank(f"payouts.outbox={out}", f"payouts.inbox={answers}", rails=["sepa-instant"])
        self.exchange(out, answers)
        out.rename(out.with_name("unmounted"))
        self.pay("b", "10")
        self.until(lambda: "the outbox" in " ".join(self.ask("GET", "/troubles")["troubles"]))
        self.assertEqual((self.status("b"), out.exists()), ("batched", False))
        out.with_name("unmounted").rename(out)
        self.reaches("b", "sent")
        self.say("resolve-file", self.ask("GET", "/files")["items"][0]["id"], "withdrawn")
        self.until(lambda: not list(out.glob("*.xml")))
        self.assertEqual(self.status("b"), "failed")

    def test_files_go_through_webdav(self):
        out, answers = self.folders()
        users = {"user_mapping": {"*": {"meadow": {"password": "secret"}}}}
        app = WsgiDAVApp({"provider_mapping": {"/": str(out.parent)}, "simple_dc": users, "verbose": 0, "logging": {"enable": False}})
        server = wsgi.Server(("127.0.0.1", 0), app, shutdown_timeout=0)
        server.prepare()
        threading.Thread(target=server.serve, daemon=True).start()
        self.addCleanup(server.stop)
        self.addCleanup(self.stop)
        url = f"http://127.0.0.1:{server.bind_addr[1]}"
        self.open_bank(f"payouts.outbox={url}/out", f"payouts.inbox={url}/in/", "payouts.user=meadow", "payouts.password=secret", rails=["sepa-instant"])
        self.exchange(out, answers)

    def test_webhooks_are_signed_and_in_order(self):
        heard, failures = [], [500]

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_POST(self):
                event = Webhook(secret).verify(self.rfile.read(int(self.headers["Content-Length"])), dict(self.headers))
                code = failures.pop() if failures else 200
                heard.extend([event["type"]] * (code == 200))
                self.send_response(code)
                self.end_headers()

            def log_message(self, *_):
                pass

        server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        self.open_bank(rails=["test"])
        secret = self.ask("PATCH", "/webhooks/shop", {"url": f"http://127.0.0.1:{server.server_port}/private"})["secret"]
        self.assertNotRegex(self.say("webhooks", "--json"), "private|whsec")
        self.pay("a", "10", reference="test-return")
        self.until(lambda: len(heard) == 5)
        self.assertEqual(heard, [f"payout.{one}" for one in ["created", "approved", "sent", "settled", "returned"]])

    def test_nothing_leaves_again_after_a_restore(self):
        self.open_bank()
        self.say("pause")
        self.pay("a", "10"), self.pay("b", "20")
        self.reaches("b", "approved")
        self.engine("backup", "copy")
        self.say("resume"), self.say("cancel", "b")
        self.pay("c", "30")
        (sent,) = self.send()
        self.stop()
        self.engine("restore", "copy", "--data", "restored")
        self.serve("ledger.enabled=true", data="restored")
        self.refuses("a backup was restored", "send")
        self.hear(sent)
        self.assertIn("the payment C-A1, which is no payout of this node", self.findings()[0])
        self.say("resume")
        self.assertEqual((self.send(), self.status("a"), self.status("b")), ([], "sent", "awaiting-approval"))
        self.say("approve", "b")
        self.pay("c", "30")
        self.assertIn(b"B-A1", self.send()[0])
        self.assertEqual(self.status("c"), "awaiting-approval")

    def test_nothing_leaves_again_after_a_recovery(self):
        self.open_bank()
        self.engine("invoices", "set-seller", "--name", "Seller", "--country", "DE", "--vat-id", "DE123456789", "--tax", "19")
        self.engine("invoices", "set-customer", "arts", "--name", "Arts", "--country", "DE")
        issue = ["invoices", "create", "--customer", "arts", "--line", '{"name": "Tea", "price": "100"}', "--finalize"]
        self.engine(*issue)
        self.say("pause")
        self.pay("a", "10")
        self.reaches("a", "approved")
        self.stop()
        # The copy is a member that is behind.
        shutil.copytree(self.folder / "data", self.folder / "behind")
        self.serve("ledger.enabled=true")
        self.say("resume")
        (sent,) = self.send()
        self.stop()
        self.engine("cluster", "recover", "--data", "behind", "--accept-loss")
        self.serve("ledger.enabled=true", data="behind")
        self.refuses("a node recovered", "send")
        self.assertIn("a node recovered", self.engine(*issue, code=1).stderr)
        self.hear(sent)
        self.say("resume"), self.engine("invoices", "resume")
        self.assertEqual((self.send(), self.status("a")), ([], "sent"))
        self.serve("ledger.enabled=true", data="behind")
        self.engine(*issue)

    def test_a_node_without_the_clusters_ledger_says_so(self):
        self.open_bank(rails=["test"])
        self.pay("a", "10")
        self.reaches("a", "settled")
        self.serve()
        self.assertIn("ledger.enabled = true", self.engine("status", "--healthy", code=1).stdout)
        self.assertIn("--partial", self.engine("backup", "copy", code=1).stderr)
        self.engine("backup", "copy", "--partial")

    def test_a_lost_ledger_is_booked_again(self):
        self.open_bank(rails=["test"])
        self.pay("a", "10")
        self.reaches("a", "settled")
        before = self.balances()
        self.stop()
        shutil.rmtree(self.folder / "data/groups/ledger")
        (self.folder / "data/replica/group-ledger").unlink()
        self.serve("ledger.enabled=true")
        self.until(lambda: self.accounts() == before)


class Browser(Case):
    def test_a_payout_is_found_and_approved(self):
        self.open_bank(rails=["test"])
        self.say("set-rule", "all")
        self.pay("odd", "1190", name="<b>Odd</b> Ltd"), self.pay("other", "1")
        self.reaches("other", "awaiting-approval")
        command = ["node", Path(__file__).parent / "console.mjs", os.environ["HOLDFAST_PLAYWRIGHT"], self.address, shutil.which("chromium")]
        done = subprocess.run(command, capture_output=True, text=True)
        self.assertEqual(done.returncode, 0, done.stderr)
        self.reaches("odd", "settled")
