"""Invalid requests, and ids, references, duplicates and limits at the edges of their rules."""

import json

from support import DOLLARS, EUROS, IN_AMERICA, THEIRS, TOWN, Case, status, today

BELGIAN, SWISS, QR_IBAN = ("BE71096123456769", "CH5604835012345678009", "CH4431999123000889012")
QR_REFERENCE = "210000000003139471430009017"

# Changes of records, which start with their path, and of an order, which start with its rail. The invalid ones are
# followed by their status and by words of their error.
REQUESTS = """
/accounts/trial {"name": "T", "currency": "USD", "account_number": "71", "bic": "CHASUS33", "company_id": "123456789"}
/rails/trial {"account": "trial", "scheme": "ach"} -> 400 ACH needs
/accounts/trial {"bic": "", "routing": "121042882", "currency": "EUR"}
/rails/trial {"account": "trial", "scheme": "ach"} -> 400 ACH needs
/rails/trial {"account": "trial", "scheme": "sepa"} -> 400 SEPA needs
/accounts/trial {"currency": "USD", "company_id": ""}
/rails/trial {"account": "trial", "scheme": "ach"} -> 400 ACH needs
/rails/trial {"account": "trial", "scheme": "instant"}
/rails/trial {"scheme": "wire"} -> 400 cannot be changed
/rails/trial {"format": "nacha"} -> 400 must be nacha
/rails/trial {"balanced": true} -> 400 only to ACH
/rails/trial {"balanced": false, "pain_version": 9, "file_size": 10000}
trial {} -> 400 supports only USD
trial {"currency": "USD", "iban": "", "account_number": "5", "routing": "231380104"}
trial {"currency": "USD", "iban": "", "account_number": "5", "bic": "HABALT22"} -> 400 only domestic
/rails/trial {"account": "missing"} -> 409
/rails/ach {"account": "trial"} -> 400 ACH needs
/accounts/trial {"company_id": "1234567890"}
/rails/ach {"account": "trial"}
/accounts/trial {"company_id": ""} -> 409
/accounts/main {"bic": "", "town": "", "country": ""}
sepa {"name": "Who?"}
/accounts/main {"iban": "LV80BANK0000435195001"} -> 409 has been used
/accounts/main {"currency": "SEK"} -> 409
/rails/domestic {"account": "main", "scheme": "instant"} -> 400 pacs.008 needs
/rails/domestic {"account": "main", "scheme": "instant", "format": "pain.001"}
domestic {"bic": "BYLADEM1001"}
domestic {"iban": "IE29AIBK93115212345678", "bic": "AIBKIE2D"} -> 400 only domestic
domestic {} -> 400 needs a `bic`
sepa {"iban": "CH5604835012345678009", "town": "Bern", "country": "CH"} -> 400 and the paying account
/accounts/main {"town": "Hamburg", "country": "DE"}
/rails/urgent {"account": "main", "scheme": "wire", "format": "pain.001"}
urgent {"bic": "BYLADEM1001", "country": "DE"} -> 400 `town`
sepa {"iban": "CH5604835012345678009", "town": "Bern"} -> 400 outside the EEA
sepa {"iban": "CH4431999123000889012", "reference": "0210000000003139471430009017"} -> 400 a QR-IBAN
sepa {"name": "Ivan 山"} -> 400 Latin letters
sepa {"name": "?!"} -> 400 Latin letters
sepa {"routing": "231380104"} -> 400 cannot be combined
sepa {"iban": "", "account_number": "7"} -> 400 with a `routing`
"""

INVALID_FIELDS = {
    "": {
        "amount": ["-5"],
        "id": ["two  spaces", "space ", "star*", "-1", "x" * 65],
        "name": ["", "x" * 141],
        **{field: ["x" * 141] for field in ["street", "postcode", "town", "region"]},
        "reference": ["x" * 141, "ü" * 71],
        "account_number": ["10/01?"],
        "bic": ["COBA"],
        "country": ["D1", "Germany"],
        "recipient": ["ann"],
        "source": ["assets:bank:main"],
    },
    "/accounts/main": {
        "company_id": ["12345", "12345678901"],
        "origin": ["12345678X"],
        "bank_name": ["x" * 141],
        "bic": ["COBA"],
        "iban": [THEIRS[:-1] + "2"],
    },
    "/rails/sepa": {
        "file_size": [0, 10001],
        "zone": ["Mars/Olympus"],
        "format": ["camt.056"],
        "fee": ["0.001"],
        "description": ["ELEVENCHARS", "---", "ÜBER"],
    },
    "/rules/other": {"above": ["5"], "approvals": [0], "approvers": [["not a key"]]},
}


def rows(columns, cells):
    return (columns + "\n" + "".join(f"{row}\n" for row in cells)).encode()


class Validation(Case):
    def open_manual_bank(self, account=EUROS, scheme="sepa"):
        self.open_bank(account=account, rails=[])
        self.add_manual_rail(scheme, scheme)

    def test_rails_and_orders_need_the_details_of_their_scheme(self):
        self.open_manual_bank()
        for number, line in enumerate(REQUESTS.strip().splitlines()):
            request, _, expected = line.partition(" -> ")
            target, fields = request.split(" ", 1)
            code, _, words = (expected or "200").partition(" ")
            with self.subTest(line):
                if target.startswith("/"):
                    reply = self.ask("PATCH", target, json.loads(fields), int(code))
                else:
                    reply = self.pay(f"order-{number}", "4", int(code), rail=target, **json.loads(fields))
                self.assertIn(words, reply.get("detail", ""))

    def test_invalid_requests_are_rejected(self):
        self.open_manual_bank()
        order = {"amount": "7", "name": "A", "iban": THEIRS}
        for path, fields in INVALID_FIELDS.items():
            for field, value in [(field, value) for field, values in fields.items() for value in values]:
                with self.subTest(path=path, field=field, value=value):
                    self.ask("PATCH" if path else "POST", path, {**({} if path else order), field: value}, 400)

        table = rows("Name,IBAN,Amount", [f"Dorn,{THEIRS},5.00"])
        for method, path, body, code in [
            ("POST", "/missing/cancel", None, 404),
            ("POST", "/lists/missing/cancel", None, 404),
            ("POST", "/files/missing/take", None, 404),
            ("POST", "/findings/99999/dismiss", None, 404),
            ("POST", "/send?rail=missing", None, 404),
            ("DELETE", "/webhooks/missing", None, 404),
            ("PATCH", "/accounts/twin", EUROS, 409),
            ("PATCH", "/accounts/other", {"iban": THEIRS}, 400),
            ("PATCH", "/accounts/other", {"name": "Other", "account_number": "77", "bic": "BOTKJPJTXXX"}, 400),
            ("PATCH", "/rails/other", {"account": "main"}, 400),
            ("PATCH", "/rails/other", {"scheme": "wire", "account": "missing"}, 404),
            ("PATCH", "/rails/sepa", {"pain_version": 3, "format": "pacs.008"}, 400),
            ("PATCH", "/rules/other", {"approvals": 2, "approvers": ["0" * 16]}, 400),
            ("PATCH", "/rules/other", {"currency": "EUR", "above": "0.001"}, 400),
            ("PATCH", "/recipients/other", {"name": "No Account"}, 400),
            ("PATCH", "/recipients/other", {"name": "Other", "iban": THEIRS[:-1] + "2"}, 400),
            ("PATCH", "/webhooks/other", {}, 400),
            ("PATCH", "/webhooks/other", {"url": "ftp://shop.invalid/"}, 400),
            ("PATCH", "/webhooks/other", {"url": "http://shop.invalid/", "secret": "whsec_c2hvcnQ="}, 400),
            ("POST", "/lists?unknown=1", table, 400),
            ("POST", "/inbox?unknown=1", status("A-A1", "ACSC"), 400),
            ("GET", "/files/missing/content?unknown=1", None, 400),
        ]:
            with self.subTest(path=path, body=body):
                self.ask(method, path, body, code)

    def test_an_error_lists_the_first_20_invalid_rows(self):
        self.open_manual_bank()
        # The first list has invalid ids, and the second amounts that the rail does not allow.
        for prefix, amount in [("row*", "5.00"), ("row-", "1000000000.00")]:
            table = rows("Payout id,Amount,Name,IBAN", [f"{prefix}{index},{amount},A,{THEIRS}" for index in range(22)])
            error = self.ask("POST", "/lists", table, 400)["detail"]
            self.assertEqual(("\nrow 2: " in error, error.count("\nrow ")), (True, 20))

    def test_empty_fields_do_not_make_a_repeated_order_differ(self):
        self.open_manual_bank()
        self.pay("Rent May", "4")
        self.assertEqual(self.pay("RENT MAY", "4", reference=" ", on="1970-01-01")["id"], "Rent May")

    def test_a_payout_is_at_most_400_days_ahead(self):
        self.open_manual_bank()
        self.pay("x" * 64, "4", on=str(today(400)), reference="x" * 140)
        self.assertIn("400 days", self.pay("later", "4", 400, on=str(today(401)))["detail"])

    def test_a_reference_is_structured_only_if_it_is_valid_for_its_account(self):
        self.open_manual_bank()
        references = [
            (BELGIAN, "***120345678902***", "<Ref>120345678902<"),
            (BELGIAN, "090/9337/55493", "<Ref>090933755493<"),
            (BELGIAN, "090933755493", None),
            (BELGIAN, "+++90933755493+++", None),
            (BELGIAN, "rf18 5390 0754 7034", "<Ref>RF18539007547034<"),
            (BELGIAN, 'a"b[c]_d;e|f*&', "<Ustrd>a'b(c)-d,e/f.+<"),
            (SWISS, "+++090/9337/55493+++", None),
            (SWISS, QR_REFERENCE, None),
            (QR_IBAN, QR_REFERENCE, "<Prtry>QRR<"),
        ]
        for index, (iban, reference, _) in enumerate(references):
            self.pay(str(index), f"2{index}", iban=iban, reference=reference, **TOWN)
        transfers = self.send()[0].decode().replace("&apos;", "'").split("<CdtTrfTxInf>")[1:]
        for transfer, (_, reference, element) in zip(transfers, references, strict=True):
            self.assertIn(element or f"<Ustrd>{reference}<", transfer)

    def test_the_same_bill_is_a_recurring_payment_from_five_days_on(self):
        self.open_manual_bank()
        for days in [2, 7, 11]:
            self.pay(f"lease-{days}", "4", reference="Lease 4711", on=str(today(days)))
        self.assertEqual([self.attempt(f"lease-{days}")["approvals_missing"] for days in [2, 7, 11]], [0, 0, 1])
        self.assertRegex(self.say("get", "lease-11"), r"(?s)4.00 EUR.*Lease 4711.*LEASE-11-A1.*approvals missing: 1")
        self.assertNotIn("approvals missing", self.say("get", "lease-2"))

    def test_without_a_number_only_a_row_without_an_id_is_a_duplicate(self):
        self.open_manual_bank()
        self.pay("wage", "4", reference="Wage")
        for column, id, expected in [("Payout id,", "again,", 0), ("", "", 1)]:
            table = rows(f"{column}Amount,Name,IBAN,Reference", [f"{id}4.00,A,{THEIRS},Wage"])
            self.assertEqual(self.ask("POST", "/lists?dry_run=true", table)["awaiting_approval"], expected)

    def test_cancelled_copies_do_not_hide_the_first_payout(self):
        def table(count):
            return rows(
                "Payout id,Amount,Name,IBAN,Reference", [f"{id},4.00,A,{THEIRS},Bill 8150" for id in range(count)]
            )

        self.open_manual_bank()
        self.pay("first", "4", reference="Bill 8150")
        self.say("cancel-list", self.ask("POST", "/lists", table(15))["list"])
        (self.folder / "list.csv").write_bytes(table(16))
        output = self.say("import", "list.csv", "--dry-run")
        for words in ["1 on sepa, 4.00 EUR", "1 need approval", "give the rows new ids", "15 of those were cancelled"]:
            self.assertIn(words, output)

    def import_ach(self, name, amounts):
        cells = [
            f"{name}{index},{amount},Eva,{IN_AMERICA['routing']},77{index}" for index, amount in enumerate(amounts)
        ]
        list = self.ask("POST", "/lists", rows("Payout id,Amount,Name,Routing number,Account number", cells))["list"]
        self.reaches(f"{name}{len(amounts) - 1}", "approved")
        return list

    def test_one_offset_entry_holds_the_total_of_a_balanced_file(self):
        self.open_manual_bank({**DOLLARS, "savings": True}, "ach")
        self.say("set-rail", "ach", "--balanced")
        self.import_ach("a", ["60000000.00", "39999999.99", "0.01"])
        for file, offset in zip(self.send(), [9999999999, 1], strict=True):
            self.assertIn(f"\n637{DOLLARS['routing']}{DOLLARS['account_number']:17}{offset:010}", file.decode())

    def test_payouts_beyond_the_daily_limit_or_36_ach_files_wait_for_the_next_day(self):
        self.open_manual_bank(DOLLARS, "ach")
        self.say("set-rail", "ach", "--daily-limit", "10")
        list = self.import_ach("a", ["6.00", "4.00", "0.01"])
        self.assertRegex(self.say("send"), "2 payouts were batched.*\n1 deferred")
        self.refuses("2 rejected", "cancel-list", list)

        # Each ACH file of a day needs its own modifier, and one has been used.
        self.ask("PATCH", "/rails/ach", {"daily_limit": "", "file_size": 1})
        self.import_ach("b", ["1.00"] * 36)
        self.assertRegex(self.say("send"), "35 payouts were batched.*\n1 deferred.*\n.*engine payouts take")
