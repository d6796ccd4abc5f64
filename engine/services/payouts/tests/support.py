"""A node with accounts and rails, and the answers of a bank."""

import datetime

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
