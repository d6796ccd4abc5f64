"""100,000 payouts from a list to files in an outbox, and their reconciliation, several times over on one node.

lxml parses the same files in the same run, as a measure of the machine. With an argument, a round has so many payouts instead.
"""

import datetime
import json
import os
import random
import re
import socket
import subprocess
import sys
import tempfile
import time
import urllib.request
from pathlib import Path

from lxml import etree

ENGINE = os.environ["HOLDFAST_ENGINE"]
PAYOUTS = int(sys.argv[1]) if sys.argv[1:] else 100_000
ROUNDS, IBAN = 5, "DE89370400440532013000"
chance = random.Random(1)


def row(name, value, unit, note=""):
    return {"name": name, "value": value, "unit": unit, "note": note}


def iban(number):
    account = f"12030000{number:010}"
    return f"DE{98 - int(account + '131400') % 97:02}{account}"


def table(columns, details):
    rows = [f"Payee {number} GmbH,{details(number)},{chance.randrange(100, 500_000) / 100:.2f},Invoice {chance.getrandbits(40)}\n" for number in range(1, PAYOUTS + 1)]
    return f"Name,{columns},Amount,Reference\n{''.join(rows)}"


def statement(files, opening, day):
    """A camt.053 with an entry for each payment in these files, and its closing balance."""
    entries, closing = [], opening
    for file in files:
        for one in file.read_text().split("<CdtTrfTxInf>")[1:]:
            end, amount, name, account, text = re.findall(r">([^<]+)</(?:EndToEndId|InstdAmt|Nm|IBAN|Ustrd)>", one)
            closing -= round(float(amount) * 100)
            money = f'<Amt Ccy="EUR">{amount}</Amt><CdtDbtInd>DBIT</CdtDbtInd>'
            entries.append(
                f"<Ntry>{money}<Sts><Cd>BOOK</Cd></Sts><BookgDt><Dt>{day}</Dt></BookgDt><AcctSvcrRef>{day}-{len(entries)}</AcctSvcrRef>"
                f"<BkTxCd><Domn><Cd>PMNT</Cd><Fmly><Cd>ICDT</Cd><SubFmlyCd>ESCT</SubFmlyCd></Fmly></Domn></BkTxCd><NtryDtls><TxDtls>"
                f"<Refs><EndToEndId>{end}</EndToEndId></Refs>{money}<RltdPties><Cdtr><Pty><Nm>{name}</Nm></Pty></Cdtr>"
                f"<CdtrAcct><Id><IBAN>{account}</IBAN></Id></CdtrAcct></RltdPties><RmtInf><Ustrd>{text}</Ustrd></RmtInf></TxDtls></NtryDtls></Ntry>\n"
            )
    chance.shuffle(entries)
    balance = lambda kind, cents: f'<Bal><Tp><CdOrPrtry><Cd>{kind}</Cd></CdOrPrtry></Tp><Amt Ccy="EUR">{cents / 100:.2f}</Amt><CdtDbtInd>CRDT</CdtDbtInd><Dt><Dt>{day}</Dt></Dt></Bal>'
    head = f"<GrpHdr><MsgId>{day}</MsgId></GrpHdr><Stmt><Id>{day}</Id><Acct><Id><IBAN>{IBAN}</IBAN></Id></Acct>{balance('OPBD', opening)}{balance('CLBD', closing)}"
    return f'<Document xmlns="urn:iso:std:iso:20022:tech:xsd:camt.053.001.08"><BkToCstmrStmt>{head}{"".join(entries)}</Stmt></BkToCstmrStmt></Document>', closing


def timed(work):
    began = time.monotonic()
    work()
    return time.monotonic() - began


class Node:
    def __init__(self, process, port, folder):
        self.process, self.port, self.folder = process, port, folder

    def say(self, *words):
        done = subprocess.run([ENGINE, *map(str, words), "--endpoint", f"127.0.0.1:{self.port}"], capture_output=True, text=True)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def get(self, path):
        return json.load(urllib.request.urlopen(f"http://127.0.0.1:{self.port}/v1/payouts{path}"))["items"]

    def peak(self):
        """The most memory since the last call, in MB."""
        status = Path(f"/proc/{self.process.pid}/status").read_text()
        Path(f"/proc/{self.process.pid}/clear_refs").write_text("5")
        return int(status.split("VmHWM:")[1].split()[0]) * 1024 / 1e6

    def pay(self, text):
        """Imports and sends a list. Returns the seconds of each step, and the files."""
        (self.folder / "list.csv").write_text(text)
        for file in (self.folder / "out").glob("2*"):
            file.unlink()

        def order():
            assert f"{PAYOUTS} payouts created" in self.say("payouts", "import", self.folder / "list.csv")
            while self.get("?limit=1")[0]["status"] == "created":
                time.sleep(0.01)

        def send():
            self.say("payouts", "send")
            while any(file["state"] != "handed-over" for file in self.get("/files?limit=50")):
                time.sleep(0.01)

        return timed(order), timed(send), sorted((self.folder / "out").glob("2*"))

    def reconcile(self):
        assert f"{PAYOUTS + 1} new, 0 unmatched" in self.say("payouts", "read", self.folder / "statement.xml")
        while not ((books := self.get("/reconciliation")[0])["agrees"] and books["in_transit"] == "0.00"):
            time.sleep(0.01)


def measure(node):
    node.say("status", "--ready")
    node.say("payouts", "set-account", "eur", "--name", "Payer GmbH", "--iban", IBAN)
    node.say("payouts", "set-account", "usd", "--name", "Payer Inc", "--routing", "121042882", "--account-number", "44001", "--company-id", "1234567890")
    node.say("payouts", "set-rail", "sepa", "--account", "eur")
    node.say("payouts", "set-rail", "ach", "--account", "usd")
    rows, balance = [], 10**13
    for round in range(ROUNDS):
        ordered, sent, files = node.pay(table("IBAN", iban))
        text, balance = statement(files, balance, datetime.date.today() + datetime.timedelta(round))
        (node.folder / "statement.xml").write_text(text)
        reconciled, peak = timed(node.reconcile), node.peak()
        if round in (0, ROUNDS - 1):
            after = f"SEPA, after {round * PAYOUTS:,} others"
            parsed = timed(lambda: [etree.parse(file) for file in files]), timed(lambda: etree.parse(node.folder / "statement.xml"))
            rows += [
                row(f"{after}: from CSV to reserved", ordered, "s"),
                row(f"{after}: from there to the outbox", sent, "s", f"{sent / parsed[0]:.1f} times lxml's parsing of the {len(files)} files"),
                row(f"{after}: reconciled and booked", reconciled, "s", f"{reconciled / parsed[1]:.1f} times lxml's parsing of the {len(text) / 1e6:.0f} MB"),
                row(f"{after}: peak RSS", peak, "MB"),
            ]
    disk = sum(file.stat().st_size for file in (node.folder / "data").rglob("*") if file.is_file())
    ordered, sent, _ = node.pay(table("Routing number,Account number", lambda number: f"231380104,{number + 1000}"))
    return rows + [row("ACH, after all those: from CSV to reserved", ordered, "s"), row("ACH: from there to the outbox", sent, "s"), row("disk for a payout", disk / ROUNDS / PAYOUTS, "bytes")]


with tempfile.TemporaryDirectory() as scratch, socket.create_server(("127.0.0.1", 0)) as free:
    folder, port = Path(scratch), free.getsockname()[1]
    free.close()
    (folder / "out").mkdir()
    command = [ENGINE, "serve", "--data", folder / "data", "--listen", f"127.0.0.1:{port}", "--peer-listen", "127.0.0.1:0"]
    with subprocess.Popen(command + ["--set", "ledger.enabled=true", "--set", f"payouts.outbox={folder / 'out'}"], stderr=subprocess.DEVNULL) as process:
        try:
            print(json.dumps(measure(Node(process, port, folder))))
        finally:
            process.kill()
