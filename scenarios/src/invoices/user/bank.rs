//! The steps that import bank statements and resolve their unmatched lines.
//!
//! A transfer is either unambiguous, with two of number, payer and amount, or it must not be matched at all.

use super::{User, drafts::offset, statements};
use crate::invoices::{
    api::upload,
    check::{Check, agree, compare},
    model::{Invoice, Transfer, amounts::decimal, calendar::date, items, text},
};
use holdfast_sim::draw::Draws;
use http::Method;
use serde_json::{Value, json};

fn is_payable_by_bank(invoice: &Invoice) -> bool {
    invoice.is_standing() && matches!(invoice.document.currency.as_str(), "EUR" | "CHF")
}

fn line_json(transfer: &Transfer) -> Value {
    json!({
        "state": transfer.state, "date": date(transfer.day), "amount": decimal(transfer.amount, 2),
        "currency": transfer.currency, "payer": transfer.payer, "iban": transfer.iban,
    })
}

impl User {
    fn transfer(&self, index: usize, draws: &mut Draws) -> Transfer {
        let invoice = &self.model.invoices[index];
        let owed = invoice.unsettled().max(1);
        let mut transfer = Transfer {
            format: draws.pick::<&str>(&statements::FORMATS),
            day: self.model.today,
            amount: offset(draws, &[owed, owed, owed / 3 + 1]),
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

        match (draws.range(0, 12), second) {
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
                transfer.amount += offset(draws, &[0, 900]);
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
                transfer.amount = -offset(draws, &[invoice.received(), invoice.received() + 1, 1])
            }
            (8..10, Some(second)) => {
                transfer.mentions.push(second);
                transfer.amount = invoice.unsettled() + self.model.invoices[second].unsettled()
                    - offset(draws, &[0, 0, 1]);
                transfer.amount = transfer.amount.max(1);
            }
            _ => {}
        }

        for index in &transfer.mentions {
            let number = self.model.invoices[*index]
                .number
                .as_deref()
                .unwrap_or_default();
            let separator = *draws.pick(&["-", " ", "/"]);
            transfer.text += &format!(" for {}", number.replace('-', separator).to_lowercase());
        }
        transfer
    }

    /// Imports a statement with one new transfer, after some that an earlier statement had.
    pub(super) async fn import_statement(&mut self, draws: &mut Draws) -> Check {
        self.settle_all().await?;
        let index = self.pick(draws, |invoice| {
            is_payable_by_bank(invoice) && invoice.unsettled() > 0
        });
        let Some(index) = index.filter(|index| is_payable_by_bank(&self.model.invoices[*index]))
        else {
            return Ok(());
        };
        let transfer = self.transfer(index, draws);
        let earlier = self.model.transfers.iter();
        let earlier = earlier
            .filter(|known| known.format == transfer.format && known.currency == transfer.currency);
        let mut transfers = Vec::from_iter(earlier.cloned().chain([transfer.clone()]));
        let file = statements::write(&transfers);

        let reply = self
            .api
            .expect(&upload(Method::POST, "/statements", file.clone()))
            .await?;
        let subject = format!("{} statement with `{}`", transfer.format, transfer.text);
        if !self.api.was_retried {
            compare("exactly-once", &subject, &json!({"new": 1}), &reply)?;
        }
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
        self.model.import(Transfer {
            id: id.to_owned(),
            ..transfer
        });

        transfers.pop();
        transfers.extend(self.model.transfers.last().cloned());
        for transfer in &transfers {
            if transfer.state == "matched" {
                self.world.mark("bank-line-matched");
            }
            let line = items(&reply["lines"])
                .iter()
                .find(|line| line["id"] == transfer.id);
            compare(
                "bank-lines",
                &subject,
                &line_json(transfer),
                line.unwrap_or(&Value::Null),
            )?;
        }
        if draws.chance(0.3) {
            let reply = self
                .api
                .expect(&upload(Method::POST, "/statements", file))
                .await?;
            compare("exactly-once", &subject, &json!({"new": 0}), &reply)?;
        }
        self.prove(index).await
    }

    pub(super) async fn assign(&mut self, draws: &mut Draws) -> Check {
        let is_any = draws.chance(0.2);
        let Some(line) = self
            .model
            .transfers
            .iter()
            .rposition(|transfer| is_any || transfer.state == "unmatched")
        else {
            return Ok(());
        };
        self.settle_all().await?;
        let transfer = &self.model.transfers[line];
        let mut invoices = Vec::from_iter(
            transfer
                .mentions
                .first()
                .copied()
                .filter(|_| draws.chance(0.7)),
        );
        for _ in 0..offset(draws, &[0, 1, 1, 2]) {
            let index = self.pick(draws, is_payable_by_bank);
            invoices.extend(index.filter(|index| {
                !invoices.contains(index) && !self.model.invoices[*index].is_deleted
            }));
        }

        let names = Vec::from_iter(invoices.iter().map(|index| self.name(*index, draws)));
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

    pub(super) async fn read_bank_lines(&mut self, draws: &mut Draws) -> Check {
        let state = *draws.pick(&["unmatched", "matched", "dismissed"]);
        let filter = if state == "unmatched" {
            String::new()
        } else {
            format!("&state={state}")
        };
        let actual = self
            .api
            .list("/bank-lines", draws.range(1, 4), &filter)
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
