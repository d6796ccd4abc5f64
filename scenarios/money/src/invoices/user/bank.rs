//! The steps that import bank statements and resolve their unmatched lines.
//!
//! The bank keeps one list of transfers for each currency, and reports overlapping parts of it in any format.

use super::{
    User,
    statements::{self, Statement},
    values::offset,
};
use crate::invoices::{
    api::upload,
    check::{Check, agree, compare},
    model::{Invoice, OPENING_BALANCE, Transfer, amounts::decimal, calendar::date, items, text},
};
use holdfast_client::{Call, Effect};
use holdfast_sim::draw::SeededRng;
use http::Method;
use serde_json::{Value, json};

fn is_payable_by_bank(invoice: &Invoice) -> bool {
    invoice.is_in_force() && matches!(invoice.document.currency.as_str(), "EUR" | "CHF")
}

fn line_json(transfer: &Transfer) -> Value {
    json!({
        "state": transfer.state, "date": date(transfer.day), "amount": decimal(transfer.amount, 2),
        "currency": transfer.currency, "payer": transfer.payer, "iban": transfer.iban,
    })
}

impl User {
    fn transfer(&self, index: usize, rng: &mut SeededRng) -> Transfer {
        let invoice = &self.model.invoices[index];
        let owed = invoice.unsettled().max(1);
        let mut transfer = Transfer {
            state: "unmatched",
            day: self.model.today,
            amount: offset(rng, &[owed, owed, owed / 3 + 1]),
            currency: invoice.document.currency.clone(),
            payer: text(&invoice.document.fields["buyer"]["name"]).to_owned(),
            text: format!("Transfer {}", self.step),
            mentions: vec![index],
            ..Transfer::default()
        };
        let is_second = |other: &usize| {
            let document = &self.model.invoices[*other].document;
            let is_open = self.model.invoices[*other].open() > 0;
            *other != index
                && is_open
                && document.customer == invoice.document.customer
                && document.currency == transfer.currency
        };
        let second = (0..self.model.invoices.len()).find(is_second);

        match (rng.range(0, 12), second) {
            (0..2, _) => transfer.mentions.clear(),
            (2, _) => {
                transfer.mentions.clear();
                transfer.payer = "Parent Company".to_owned();
                transfer.iban = self.model.record("customers", &invoice.document.customer)["iban"]
                    .as_str()
                    .map(str::to_owned);
            }
            (3..5 | 10, _) => {
                transfer.mentions.clear();
                transfer.payer = "Unknown Payer".to_owned();
                transfer.amount += offset(rng, &[0, 900]);
            }
            (5, _) => transfer.amount = invoice.unsettled() + 1,
            (6, _) => {
                transfer.currency = if transfer.currency == "EUR" {
                    "CHF"
                } else {
                    "EUR"
                }
                .to_owned()
            }
            (7, _) if invoice.received() > 0 => {
                transfer.amount = -offset(rng, &[invoice.received(), invoice.received() + 1, 1])
            }
            (8..10, Some(second)) => {
                transfer.mentions.push(second);
                transfer.amount = invoice.unsettled() + self.model.invoices[second].unsettled()
                    - offset(rng, &[0, 0, 1]);
                transfer.amount = transfer.amount.max(1);
            }
            // A third party or another customer pays.
            (11, _) => transfer.payer = (*rng.pick(&["Parent Company", "Kreis Druck"])).to_owned(),
            _ => {}
        }

        for index in &transfer.mentions {
            let number = self.model.invoices[*index]
                .number
                .as_deref()
                .unwrap_or_default();
            let separator = *rng.pick(&["-", " ", "/"]);
            transfer.text += &format!(" for {}", number.replace('-', separator).to_lowercase());
        }
        transfer
    }

    /// Reverses the latest payment that its amount identifies, and that its invoices still have.
    fn reversal(&self) -> Option<Transfer> {
        let all = &self.model.transfers;
        let line = all.iter().rposition(|transfer| {
            let equal = all
                .iter()
                .filter(|other| other.amount.abs() == transfer.amount);
            transfer.state == "matched" && equal.count() == 1 && self.model.has_shares(transfer)
        })?;
        let original = &all[line];
        Some(Transfer {
            state: "unmatched",
            day: self.model.today,
            amount: -original.amount,
            currency: original.currency.clone(),
            payer: original.payer.clone(),
            iban: original.iban.clone(),
            text: format!("Reversal {}", self.step),
            reverses: Some(line),
            ..Transfer::default()
        })
    }

    /// Chooses the transfers of a file that ends with the latest one. Returns their indexes and the file's content.
    fn statement(&self, format: &'static str, rng: &mut SeededRng) -> (Vec<usize>, Statement) {
        let all = &self.model.transfers;
        let currency = &all[all.len() - 1].currency;
        let mut earlier =
            Vec::from_iter((0..all.len()).filter(|line| all[*line].currency == *currency));
        let mut lines = earlier.split_off(rng.bits() as usize % earlier.len());

        // A file has whole days, and leaves no gap. It also has all transfers of one amount: without a bank reference,
        // only their count tells a new one from an old one in another format.
        let belongs = |line: &usize, lines: &[usize]| {
            let transfer = &all[*line];
            let mut included = lines.iter().map(|other| &all[*other]);
            !transfer.is_booked()
                || included
                    .any(|other| other.day == transfer.day || other.amount == transfer.amount)
        };
        while let Some(first) = earlier.iter().position(|line| belongs(line, &lines)) {
            lines.splice(..0, earlier.drain(first..));
        }

        let statement = Statement {
            format,
            number: self.step,
            opening: OPENING_BALANCE + earlier.iter().map(|line| all[*line].amount).sum::<i64>(),
            transfers: lines.iter().map(|line| all[*line].clone()).collect(),
        };
        (lines, statement)
    }

    /// Checks that the response to an import has exactly the file's lines that concern invoices.
    fn check_lines(&self, subject: &str, lines: &[usize], reply: &Value) -> Check {
        let transfers = lines.iter().map(|line| &self.model.transfers[*line]);
        let visible = Vec::from_iter(transfers.filter(|transfer| transfer.state != "outgoing"));
        let actual = items(&reply["lines"]);
        for transfer in &visible {
            if transfer.state == "matched" {
                self.world.mark("bank-line-matched");
            }
            let line = actual.iter().find(|line| line["id"] == transfer.id);
            let line = line.unwrap_or(&Value::Null);
            compare("bank-lines", subject, &line_json(transfer), line)?;
        }

        let expected = json!({"lines": visible.len(), "outgoing": lines.len() - visible.len()});
        let counts = json!({"lines": actual.len(), "outgoing": reply["outgoing"]});
        compare("bank-lines", subject, &expected, &counts)
    }

    /// Checks that the bank book has the bank's balance, and that its lines add up to it.
    async fn check_bank_balance(&mut self, statement: &Statement) -> Check {
        let call = Call::new(Method::GET, "/v1/bank/reconciliation", Effect::Read);
        let reply = self.api.expect(&call).await?;
        let id = &statement.transfers[0].currency;
        let mut accounts = items(&reply["accounts"]).iter();
        let actual = accounts.find(|account| account["account"] == *id);
        let expected = json!({"closing": decimal(statement.closing(), 2), "gap": "0", "possible_duplicates": 0});
        let subject = format!("bank account {id}");
        compare(
            "books-agree",
            &subject,
            &expected,
            actual.unwrap_or(&Value::Null),
        )
    }

    /// Imports a statement with one new transfer, after some that an earlier statement had.
    pub(super) async fn import_statement(&mut self, rng: &mut SeededRng) -> Check {
        self.settle_all().await?;
        let index = self.pick(rng, |invoice| {
            is_payable_by_bank(invoice) && invoice.unsettled() > 0
        });
        let Some(index) = index.filter(|index| is_payable_by_bank(&self.model.invoices[*index]))
        else {
            return Ok(());
        };
        let format = *rng.pick(&statements::FORMATS);
        let transfer = self.transfer(index, rng);
        // CSV has no mark for a reversal.
        let is_reversal = !format.starts_with("csv") && rng.chance(0.25);
        let transfer = self.reversal().filter(|_| is_reversal).unwrap_or(transfer);
        let subject = format!("{format} statement with `{}`", transfer.text);
        let latest = self.model.transfers.len();
        self.model.transfers.push(transfer);
        let (lines, statement) = self.statement(format, rng);

        let call = upload(Method::POST, "/statements", statements::write(&statement));
        let reply = self.api.expect(&call).await?;
        let is_new = |line: &&Value| {
            self.model
                .transfers
                .iter()
                .all(|known| line["id"] != known.id)
        };
        let id = items(&reply["lines"])
            .iter()
            .find(is_new)
            .map_or("", |line| text(&line["id"]));
        self.model.transfers[latest].id = id.to_owned();
        self.model.import(&lines, format);
        self.check_lines(&subject, &lines, &reply)?;
        if !self.api.was_retried {
            compare("exactly-once", &subject, &json!({"new": 1}), &reply)?;
        }

        if rng.chance(0.3) {
            let reply = self.api.expect(&call).await?;
            self.check_lines(&subject, &lines, &reply)?;
            compare("exactly-once", &subject, &json!({"new": 0}), &reply)?;
        }
        if matches!(format, "camt.053" | "mt940") {
            self.check_bank_balance(&statement).await?;
        }
        for (paid, _) in self.model.transfers[latest].shares.clone() {
            if paid != index {
                self.prove(paid).await?;
            }
        }
        self.prove(index).await
    }

    /// Undoes the match of a line, which may have none.
    async fn unmatch(&mut self, rng: &mut SeededRng) -> Check {
        let state = *rng.pick(&["matched", "matched", "matched", "unmatched"]);
        let mut transfers = self.model.transfers.iter();
        let Some(line) = transfers.rposition(|transfer| transfer.state == state) else {
            return Ok(());
        };
        self.settle_all().await?;

        let Transfer { id, shares, .. } = self.model.transfers[line].clone();
        let path = format!("/v1/bank/lines/{id}/unmatch");
        let call = Call::new(Method::POST, path.clone(), Effect::Command);
        let call = self.api.with_key(call);
        let response = self.api.send(&call).await?;
        if let Some(((), actual)) = agree(&path, self.model.unmatch(line), response)? {
            let is_booked = self.model.transfers[line].is_booked();
            let expected = json!({"state": "unmatched", "is_booked": is_booked, "matched": []});
            compare("bank-lines", &path, &expected, &actual)?;
            for (index, _) in shares {
                self.prove(index).await?;
            }
        }
        Ok(())
    }

    /// Assigns or dismisses a line, or undoes a match.
    pub(super) async fn assign(&mut self, rng: &mut SeededRng) -> Check {
        if rng.chance(0.25) {
            return self.unmatch(rng).await;
        }

        let is_any = rng.chance(0.2);
        let Some(line) = self.model.transfers.iter().rposition(|transfer| {
            transfer.state == "unmatched" || (is_any && transfer.state != "outgoing")
        }) else {
            return Ok(());
        };
        self.settle_all().await?;
        let transfer = &self.model.transfers[line];
        let mut invoices = Vec::from_iter(
            transfer
                .mentions
                .first()
                .copied()
                .filter(|_| rng.chance(0.7)),
        );
        for _ in 0..offset(rng, &[0, 1, 1, 2]) {
            let index = self.pick(rng, is_payable_by_bank);
            invoices.extend(index.filter(|index| {
                !invoices.contains(index) && !self.model.invoices[*index].is_deleted
            }));
        }

        let names = Vec::from_iter(invoices.iter().map(|index| self.name(*index, rng)));
        let (verb, body) = if names.is_empty() {
            ("dismiss", Value::Null)
        } else {
            ("assign", json!({"invoices": names}))
        };
        let path = format!("/bank-lines/{}/{verb}", transfer.id);
        let response = self.api.write(Method::POST, &path, &body).await?;
        if let Some(((), actual)) = agree(&path, self.model.assign(line, &invoices), response)? {
            compare(
                "bank-lines",
                &path,
                &line_json(&self.model.transfers[line]),
                &actual,
            )?;
            for index in invoices {
                self.prove(index).await?;
            }
        }
        Ok(())
    }

    pub(super) async fn read_bank_lines(&mut self, rng: &mut SeededRng) -> Check {
        let state = *rng.pick(&["unmatched", "matched", "dismissed"]);
        let filter = if state == "unmatched" {
            String::new()
        } else {
            format!("&state={state}")
        };
        let actual = self
            .api
            .list("/bank-lines", rng.range(1, 4), &filter)
            .await?;
        let expected = self
            .model
            .transfers
            .iter()
            .filter(|transfer| transfer.state == state);
        compare(
            "lists",
            &format!("{state} bank lines"),
            &expected.map(line_json).collect(),
            &json!(actual),
        )
    }
}
