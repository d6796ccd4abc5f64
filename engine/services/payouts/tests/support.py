"""A node with accounts and rails, and the answers of a bank."""

import datetime
import re

from node import NodeCase

IBAN, THEIRS = "DE89370400440532013000", "DE02120300000000202051"
TOWN = {"town": "Hamburg", "country": "DE"}
EUROS = {"name": "Meadow Tools GmbH", "iban": IBAN, "bic": "COBADEFFXXX", **TOWN}
DOLLARS = {"name": "Meadow Tools Inc", "routing": "121042882", "account_number": "4400112233", "company_id": "1234567890", "bank_name": "A Bank"}
IN_EUROPE = {"name": "Élan & Söhne", "iban": THEIRS, "currency": "EUR"}
IN_AMERICA = {"name": "José O'Neil", "routing": "231380104", "account_number": "12345678", "currency": "USD"}


def document(name, root, body):
    return f'<Document xmlns="urn:iso:std:iso:20022:tech:xsd:{name}"><{root}><GrpHdr><MsgId>M</MsgId></GrpHdr>{body}</{root}></Document>'.encode()


def status(end_to_end, code, reason=None):
    why = f"<StsRsnInf><Rsn><Cd>{reason}</Cd></Rsn></StsRsnInf>" if reason else ""
    return document("pacs.002.001.10", "FIToFIPmtStsRpt", f"<TxInfAndSts><OrgnlEndToEndId>{end_to_end}</OrgnlEndToEndId><TxSts>{code}</TxSts>{why}</TxInfAndSts>")


def statement(opening, *lines, day=0):
    """A camt.053. Amounts are cents, and each line has an amount, an end-to-end id or None, and a text."""
    date = datetime.date.today() + datetime.timedelta(day)
    signed = lambda cents: f'<Amt Ccy="EUR">{abs(cents) / 100:.2f}</Amt><CdtDbtInd>{"DBIT" if cents < 0 else "CRDT"}</CdtDbtInd>'
    balance = lambda kind, cents: f"<Bal><Tp><CdOrPrtry><Cd>{kind}</Cd></CdOrPrtry></Tp>{signed(cents)}<Dt><Dt>{date}</Dt></Dt></Bal>"
    details = lambda end: f"<NtryDtls><TxDtls><Refs><EndToEndId>{end}</EndToEndId></Refs></TxDtls></NtryDtls>" if end else ""
    entries = [f"<Ntry>{signed(cents)}<Sts><Cd>BOOK</Cd></Sts><BookgDt><Dt>{date}</Dt></BookgDt>{details(end)}<AddtlNtryInf>{text}</AddtlNtryInf></Ntry>" for cents, end, text in lines]
    balances = balance("OPBD", opening) + balance("CLBD", opening + sum(line[0] for line in lines))
    return document("camt.053.001.08", "BkToCstmrStmt", f"<Stmt><Id>S</Id><Acct><Id><IBAN>{IBAN}</IBAN></Id></Acct>{balances}{''.join(entries)}</Stmt>")


def xml(short):
    """Expands `A/B(x)` to `<A><B>x</B></A>`. A currency follows its element's name after `@`."""
    text, ends = "", []
    for path, currency, content in re.findall(r"\s*([\w/]+)(?:@(\w+))?\(|([^()]*)\)", short):
        if path:
            names = path.split("/")
            text += "<" + "><".join(names) + (f' Ccy="{currency}">' if currency else ">")
            ends.append("".join(f"</{name}>" for name in reversed(names)))
        else:
            text += content + ends.pop()
    return text


def entry(cents, date, more="", currency="EUR"):
    """A booked entry of a statement, in the notation of `xml`."""
    direction = "DBIT" if cents < 0 else "CRDT"
    return f"Ntry(Amt@{currency}({abs(cents) / 100:.2f}) CdtDbtInd({direction}) Sts/Cd(BOOK) BookgDt/Dt({date}) {more})"


def entries(*booked, account=f"IBAN({IBAN})"):
    """A camt.053 without balances."""
    return document("camt.053.001.08", "BkToCstmrStmt", xml(f"Stmt(Id(S) Acct/Id({account}) {' '.join(booked)})"))


def today(offset=0):
    return datetime.datetime.now(datetime.UTC).date() + datetime.timedelta(offset)


class Case(NodeCase):
    service = "payouts"

    def open_bank(self, *settings, account=EUROS, rails=("sepa",)):
        self.serve("ledger.enabled=true", *settings)
        self.ask("PATCH", "/accounts/main", account)
        for rail in rails:
            self.ask("PATCH", f"/rails/{rail}", {})

    def pay(self, id, amount, status=200, **more):
        return self.ask("POST", "", {"id": id, "amount": amount, **IN_EUROPE, **more}, status)

    def send(self):
        self.ask("POST", "/send")
        return self.take()

    def take(self):
        """Takes all files that wait, and returns their bytes."""
        self.until(lambda: all(file["state"] != "cut" for file in self.ask("GET", "/files")["items"]))
        waiting = [file["id"] for file in self.ask("GET", "/files")["items"] if file["state"] == "written"]
        return [self.ask("POST", f"/files/{id}/take") and self.ask("GET", f"/files/{id}/content") for id in reversed(waiting)]

    def hear(self, answer):
        return self.ask("POST", "/inbox", answer)

    def status(self, id):
        return self.ask("GET", f"/{id}")["status"]

    def reaches(self, id, status):
        self.until(lambda: self.status(id) == status)

    def balances(self):
        """The ledger's balances, once all is booked."""
        self.ask("GET", "/reconciliation")
        return self.accounts()

    def findings(self):
        return [one["text"] for one in self.ask("GET", "/findings")["items"]]

    def troubles(self):
        return "\n".join(self.ask("GET", "/troubles")["troubles"])

    def add_manual_rail(self, id, scheme, **more):
        """Adds a rail whose next cut-off is hours away, so that it sends only on request."""
        cut_off = f"{(datetime.datetime.now(datetime.UTC).hour + 6) % 24:02}:45"
        terms = {"scheme": scheme, "zone": "UTC", "calendar": "every-day", "cut_offs": [cut_off]}
        self.ask("PATCH", f"/rails/{id}", {**terms, **more})

    def attempt(self, id):
        return self.ask("GET", f"/{id}")["attempts"][-1]

    def file_date(self, payout):
        return datetime.date.fromisoformat(self.ask("GET", f"/files/{self.attempt(payout)['file']}")["date"])

    def counts(self, response):
        """Imports a valid response. Returns the numbers of its records: all, new and unmatched."""
        reply = self.hear(response)
        self.assertEqual(reply["faults"], [])
        return reply["facts"], reply["new"], reply["unmatched"]
