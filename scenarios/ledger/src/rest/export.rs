//! Audits the export for hledger: it has each of the client's transactions once, and asserts the true balances.

use super::{RestClient, books::Books, http::Request, time::date};
use crate::client::Checked;
use serde_json::{Value, json};
use std::collections::BTreeMap;

impl RestClient {
    pub(super) async fn check_export(&mut self) -> Checked {
        let mut request = Request::get(&["export"], json!({}));
        let mut text = String::new();
        let mut response = loop {
            let response = self.http.send(&request).await?;
            response.expect_status(Ok(()))?;
            text += response.body()["text"].as_str().unwrap_or_default();
            match &response.body()["next"] {
                Value::Null => break response,
                next => request.fields["cursor"] = next.clone(),
            }
        };
        self.world.mark("journal-exported");
        response.outcome = Ok(self.books.parse_export(&text));
        response.expect(&Ok(self.books.expected_export()))
    }
}

impl Books {
    fn expected_export(&self) -> Value {
        let postings = self.transactions.iter().flat_map(|transaction| {
            transaction.postings().into_iter().map(|(id, debit)| {
                json!([date(transaction.day()), self.label(id), debit.to_string()])
            })
        });
        let balances = self.model.accounts().values().map(|account| {
            let debit = account.debits_posted as i128 - account.credits_posted as i128;
            (self.label(account.id), debit.to_string())
        });
        json!({"postings": Value::from_iter(postings), "balances": Value::from_iter(balances)})
    }

    /// Returns the postings and balance assertions of the client's accounts.
    fn parse_export(&self, text: &str) -> Value {
        let mut postings = Vec::new();
        let mut balances = BTreeMap::new();
        let mut day = "";
        for line in text.lines() {
            let Some(posting) = line.strip_prefix("    ") else {
                day = line.split(' ').next().unwrap_or_default();
                continue;
            };
            let (name, amount) = posting.split_once("  ").unwrap_or_default();
            let label = name.strip_prefix("accounts:").unwrap_or(name);
            let id = self.resolve(label);
            if !id.is_some_and(|id| self.model.accounts().contains_key(&id)) {
                continue;
            }
            match amount.split_once(" = ") {
                Some((_, balance)) => drop(balances.insert(label, minor_units(balance))),
                None => postings.push(json!([day, label, minor_units(amount)])),
            }
        }
        json!({"postings": postings, "balances": balances})
    }
}

/// Converts an amount such as `-0.050 BHD` to `-50`.
fn minor_units(amount: &str) -> Option<String> {
    let digits = amount.split(' ').next()?.replace('.', "");
    Some(digits.parse::<i128>().ok()?.to_string())
}
