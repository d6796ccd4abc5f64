"""A node with a seller and a customer, for each test."""

from pathlib import Path

from node import DATA, ENGINE, NodeCase

SELLER = {
    "name": "Nordlicht Werkstatt GmbH", "street": "Hafenstraße 12", "postcode": "20457", "city": "Hamburg", "country": "DE",
    "vat_id": "DE123456789", "registration": "HRB 12345", "email": "billing@nordlicht.example",
    "iban": "DE89 3704 0044 0532 0130 00", "tax": 19,
}
CUSTOMER = {"name": "Café des Arts SARL", "street": "3 rue Neuve", "postcode": "69001", "city": "Lyon", "country": "FR", "email": "pay@arts.example"}
SCHEMATRON = Path(__file__).with_name("schematron.py")


def line(price, **more):
    return {"name": "Item", "price": price, **more}


class Case(NodeCase):
    service = "invoices"

    def open_shop(self, *settings):
        self.serve("ledger.enabled=true", *settings)
        self.ask("PATCH", "/seller", SELLER)
        self.ask("PATCH", "/customers/arts", CUSTOMER)

    def issue(self, *lines, **more):
        return self.ask("POST", "", {"customer": "arts", "lines": lines, "finalize": True, **more})

    def state(self, invoice, *names):
        found = self.ask("GET", f"/{invoice}")
        return tuple(found[name] for name in names)

    def proof(self, invoice):
        """Waits until nothing is under way."""
        proof = self.until(lambda: (found := self.ask("GET", f"/{invoice}/proof"))["under_way"] == 0 and found)
        self.assertTrue(proof["books_agree"], proof)
        return proof

    def balances(self):
        """Debits less credits of the accounts that have a balance, once all is booked."""
        self.until(lambda: not any("entry" in one["task"]["work"] for one in self.ask("GET", "/tasks")["items"]))
        return self.accounts()
