//! Imports one statement with a line for each rule of matching, for customers and invoices that the model does not have.

use super::{User, text_output};
use crate::{
    api::{call, upload},
    check::{Check, agree, compare, ensure},
    model::{
        EXCHANGE_RATES,
        calendar::{Day, date, day_of},
        conflict, invalid, items, text,
    },
};
use http::Method;
use serde_json::{Value, json};

const MILLER_IBAN: &str = "GB29NWBK60161331926819";
const OLD_IBAN: &str = "DE02120300000000202051";
const NEW_IBAN: &str = "DE02500105170137075030";

/// The customers and prices of the invoices `MT-0001` and up. All but the last are in pounds.
const INVOICES: [(&str, u32); 15] = [
    ("miller", 101),
    ("miller", 102),
    ("miller", 103),
    ("miller", 104),
    ("baker", 105),
    ("baker", 106),
    ("baker", 107),
    ("baker", 107),
    ("baker", 109),
    ("baker", 110),
    ("moved", 111),
    ("moved", 112),
    ("miller", 113),
    ("miller", 114),
    ("baker", 115),
];

/// Invoices whose numbers are short or resemble dates: the pattern, the counter and the price.
const ODD_NUMBERS: [(&str, u32, u32); 5] = [
    ("S-{0000}", 1, 131),
    ("2031{0000}", 1231, 132),
    ("3112{0000}", 2031, 133),
    ("1231{00}", 31, 134),
    ("2031-01-{00}", 15, 135),
];

/// A line as `amount;payer;IBAN;text`, the invoices that it pays or may be for, and words of the reason why it pays none.
type Example = (&'static str, &'static str, &'static str);

const LINES: &[Example] = &[
    ("101.00;Unknown;;Rg.mt0001Danke", "MT-0001", ""),
    ("102.00;Unknown;MILLER;by account", "MT-0002", ""),
    (
        "103.00;MUELLER & SOEHNE GMBH;;by transliterated name",
        "MT-0003",
        "",
    ),
    ("104.00;Soehne Mueller;;by similar name", "MT-0004", ""),
    ("111.00;Old Name;;by former name", "MT-0011", ""),
    (
        "227.00;Unknown;;MT-0013 and MT-00 14 and MT-0009 and MT-0013",
        "MT-0013 MT-0014",
        "",
    ),
    ("50.01;Unknown;NEW;part of MT-0012", "MT-0012", ""),
    (
        "1.01;Unknown;OLD;former account MT-0012",
        "MT-0012",
        "neither the payer nor the amount",
    ),
    (
        "1.02;Unknown;;only MT-0006",
        "MT-0006",
        "neither the payer nor the amount",
    ),
    (
        "106.00;Unknown;;only the amount",
        "MT-0006",
        "the payer has none",
    ),
    (
        "115.00;Baker Ltd;;the amount in another currency",
        "",
        "none has this amount",
    ),
    (
        "106.00;Soehne Mueller;;another customer MT-0006",
        "MT-0006",
        "customer `miller`",
    ),
    (
        "106.01;Baker Ltd;;too much MT-0006",
        "MT-0006",
        "106.00 GBP open",
    ),
    (
        "107.00;Baker Ltd;;two equal invoices",
        "MT-0007 MT-0008",
        "more than one",
    ),
    (
        "105.00;Baker Ltd;;the amount of another MT-0006",
        "MT-0006 MT-0005",
        "more than one",
    ),
    (
        "212.99;Baker Ltd;;too little for MT-0006 MT-0007",
        "MT-0006 MT-0007",
        "more than one",
    ),
    ("1.03;Baker Ltd;;again MT-0009", "MT-0009", "paid already"),
    (
        "40.00;Baker Ltd;;entered MT-0010",
        "MT-0010",
        "recorded by hand",
    ),
    ("1.04;Baker Ltd;;in euros MT-0015", "MT-0015", "not in GBP"),
    (
        "1.05;Unknown;;MT-0005 MT-0006 MT-0007 MT-0008 MT-0009 MT-0010",
        "MT-0005 MT-0006 MT-0007 MT-0008 MT-0009",
        "neither",
    ),
    ("1.06;Unknown;;longer MT-00061", "", "names no invoice"),
    ("1.07;Unknown;;by chance S-0001", "", "names no invoice"),
    (
        "131.00;Soehne Mueller;;with its amount S-0001",
        "S-0001",
        "customer `miller`",
    ),
    ("1.08;Unknown;;on 2031-12-31", "", "names no invoice"),
    ("1.09;Unknown;;on (31.12.2031),", "", "names no invoice"),
    ("1.10;Unknown;;on 12/31/31", "", "names no invoice"),
    ("1.11;Unknown;;no date 2031-1-231", "20311231", "neither"),
    ("1.12;Unknown;;no date 20-31-1231", "20311231", "neither"),
    (
        "1.13;Unknown;;no date 3112-2-31 or 3112-20-31",
        "31122031",
        "neither",
    ),
    ("1.14;Unknown;;no date 1231-3-1", "123131", "neither"),
    ("1.15;Unknown;;MT-0006 of 2031-12-31", "MT-0006", "neither"),
    ("1.16;Unknown;;number 2031-01-15", "2031-01-15", "neither"),
    ("1.17;Unknown;;on 2031/01/15", "", "names no invoice"),
    (
        "-109.00;Baker Ltd;;back MT-0009 MT-0006",
        "MT-0009",
        "refund",
    ),
    ("-1.18;Baker Ltd;;back MT-0010", "MT-0010", "refund"),
];
/// A line that is older than the invoice with its payer and amount.
const EARLY_LINE: Example = (
    "105.00;Baker Ltd;;before the invoice",
    "MT-0005",
    "the payer has none",
);
/// A debit that names only an unpaid invoice.
const OUTGOING_LINE: &str = "-1.19;Baker Ltd;;unrelated MT-0006";

fn statement(today: Day) -> String {
    let mut file = format!(
        "Date;Currency;Amount;Payer;IBAN;Description\n{};GBP;{}\n",
        date(today - 1),
        EARLY_LINE.0
    );
    let rows = LINES.iter().map(|example| example.0).chain([OUTGOING_LINE]);
    file.extend(rows.map(|row| format!("{};GBP;{row}\n", date(today))));
    file.replace("MILLER", MILLER_IBAN)
        .replace("OLD", OLD_IBAN)
        .replace("NEW", NEW_IBAN)
}

fn find<'a>(reply: &'a Value, row: &str) -> &'a Value {
    let words = row.rsplit(';').next();
    let mut lines = items(&reply["lines"]).iter();
    lines
        .find(|line| line["text"].as_str() == words)
        .unwrap_or(&Value::Null)
}

fn check_lines(reply: &Value) -> Check {
    let mut differences = Vec::new();
    for (row, invoices, reason) in LINES.iter().chain([&EARLY_LINE]) {
        let line = find(reply, row);
        let state = if reason.is_empty() {
            "matched"
        } else {
            "unmatched"
        };
        let has_invoices = items(&line["invoices"])
            .iter()
            .map(text)
            .eq(invoices.split_whitespace());
        if line["state"] != state || !has_invoices || !text(&line["reason"]).contains(reason) {
            differences.push(format!(
                "the line `{row}`: expected {state} with [{invoices}] and {reason:?}, got {line}"
            ));
        }
    }
    ensure(differences.is_empty(), "bank-lines", || {
        differences.join("\n")
    })?;
    compare(
        "bank-lines",
        "the statement in pounds",
        &json!({"outgoing": 1}),
        reply,
    )
}

impl User {
    pub(super) async fn check_bank_examples(&mut self) -> Check {
        let today = self.create_examples().await?;
        let import = upload(Method::POST, "/statements", statement(today));
        let reply = self.api.expect(&import).await?;
        check_lines(&reply)?;
        text_output::check_statement(&reply)?;

        // A refund applies to one invoice, and may be all that it has received.
        let cases = [
            (
                "back MT-0010",
                json!([]),
                Err(invalid("it names no invoice")),
            ),
            (
                "back MT-0010",
                json!(["MT-0010", "MT-0009"]),
                Err(conflict("it names two invoices")),
            ),
            (
                "back MT-0009 MT-0006",
                json!(["MT-0010"]),
                Err(conflict("that much was not paid")),
            ),
            (
                "back MT-0009 MT-0006",
                json!(["MT-0009"]),
                Ok(json!(["MT-0009"])),
            ),
            (
                "two equal invoices",
                json!(["MT-0015"]),
                Err(invalid("the currencies differ")),
            ),
            (
                "too much MT-0006",
                json!(["MT-0006", "MT-0006"]),
                Ok(json!(["MT-0006"])),
            ),
            (
                "two equal invoices",
                json!(["MT-0007", "MT-0008"]),
                Ok(json!(["MT-0007"])),
            ),
        ];
        for (row, invoices, predicted) in cases {
            let path = format!("/bank-lines/{}/assign", text(&find(&reply, row)["id"]));
            let response = self
                .api
                .write(Method::POST, &path, &json!({"invoices": invoices}))
                .await?;
            if let Some((invoices, line)) = agree(row, predicted, response)? {
                compare(
                    "bank-lines",
                    row,
                    &json!({"state": "matched", "invoices": invoices}),
                    &line,
                )?;
            }
        }
        Ok(())
    }

    /// Sends a write that must succeed, without the model.
    pub(super) async fn write_example(
        &mut self,
        method: Method,
        path: &str,
        body: Value,
    ) -> Check<Value> {
        let call = self.api.with_key(call(method, path, &body));
        self.api.expect(&call).await
    }

    /// Creates the customers, the invoices and their earlier payments. Returns the date of the last invoice.
    async fn create_examples(&mut self) -> Check<Day> {
        self.api.post("/billing/resume").await?;
        let rate = format!("/{EXCHANGE_RATES}/GBP-EUR-{}", date(self.model.today - 2));
        let records = [
            (rate.as_str(), json!({"rate": "1.2"})),
            (
                "/customers/miller",
                json!({"name": "Müller & Söhne GmbH", "country": "DE", "iban": MILLER_IBAN}),
            ),
            (
                "/customers/baker",
                json!({"name": "Baker Ltd", "country": "DE"}),
            ),
            (
                "/customers/moved",
                json!({"name": "Old Name", "country": "DE", "iban": OLD_IBAN}),
            ),
            (
                "/customers/moved",
                json!({"name": "New Name", "iban": NEW_IBAN}),
            ),
            ("/series/matching", json!({"pattern": "MT-{0000}"})),
        ];
        for (path, fields) in records {
            self.write_example(Method::PATCH, path, fields).await?;
        }

        let draft = |series: &str, customer: &str, price: u32, currency: &str| {
            json!({
                "customer": customer, "series": series, "currency": currency, "tax": "19", "prices_include_tax": true,
                "due_days": 30, "lines": [{"name": "Goods", "price": price.to_string()}], "finalize": true,
            })
        };
        for (index, (customer, price)) in INVOICES.into_iter().enumerate() {
            let currency = if index + 1 == INVOICES.len() {
                "EUR"
            } else {
                "GBP"
            };
            self.write_example(
                Method::POST,
                "",
                draft("matching", customer, price, currency),
            )
            .await?;
        }
        let mut today = self.model.today;
        for (pattern, first, price) in ODD_NUMBERS {
            let series = format!("odd-{price}");
            self.write_example(
                Method::PATCH,
                &format!("/series/{series}"),
                json!({"pattern": pattern, "first": first}),
            )
            .await?;
            let invoice = self
                .write_example(Method::POST, "", draft(&series, "baker", price, "GBP"))
                .await?;
            today = day_of(&invoice["issue_date"]).unwrap_or(today);
        }

        for (number, amount, method) in
            [("MT-0009", "109.00", "cash"), ("MT-0010", "40.00", "bank")]
        {
            let payment = json!({"amount": amount, "method": method});
            self.write_example(Method::POST, &format!("/{number}/payments"), payment)
                .await?;
        }
        Ok(today)
    }
}
