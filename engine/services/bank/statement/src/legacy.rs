//! The ids under which invoices and payouts stored lines before data version 20. Neither the hashed fields nor their
//! encoding may change.

use crate::{Line, Statement, values::truncate};
use data_encoding::BASE32HEX_NOPAD;
use holdfast_iso20022::{Detail, Entry};
use holdfast_money::{Currency, Date, Number};
use std::collections::BTreeMap;
use xxhash_rust::xxh3::xxh3_128;

/// The number of characters of a text that a payouts id covers.
const PAYOUTS_TEXT: usize = 500;

/// How invoices identify a line within one format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InvoiceKey {
    /// A hash of the account, the date, the amount, and the bank's reference or else the content.
    pub hash: u128,
    /// The currency, if the file names it.
    pub currency: Option<Currency>,
}

impl InvoiceKey {
    /// Returns the key of a line of any format.
    pub fn of(statement: &Statement, line: &Line) -> InvoiceKey {
        line.invoice_key.unwrap_or_else(|| {
            Booking {
                account: statement.account.as_deref().unwrap_or_default(),
                reference: line.reference.as_deref(),
                date: line.date,
                amount: statement.currency.major(line.amount),
                currency: Some(statement.currency),
                name: line.name.as_deref(),
                iban: line.account.as_deref(),
                text: &line.text,
            }
            .key()
        })
    }
}

/// The inputs of an [`InvoiceKey`].
pub(crate) struct Booking<'a> {
    pub account: &'a str,
    pub reference: Option<&'a str>,
    pub date: Date,
    pub amount: Number,
    pub currency: Option<Currency>,
    pub name: Option<&'a str>,
    pub iban: Option<&'a str>,
    pub text: &'a str,
}

impl Booking<'_> {
    /// The date and amount are included even if there is a reference, because banks reuse references.
    pub fn key(&self) -> InvoiceKey {
        let date = self.date.to_string();
        let amount = self.amount.trimmed().to_string();
        let mut fields = vec![self.account, &date, &amount];
        match self.reference {
            Some(reference) => fields.push(reference),
            None => fields.extend([
                self.currency.map_or("", Currency::code),
                self.name.unwrap_or_default(),
                self.iban.unwrap_or_default(),
                self.text,
            ]),
        }
        InvoiceKey {
            hash: hash(&fields),
            currency: self.currency,
        }
    }
}

/// Assigns the payouts ids to the lines of one camt message.
#[derive(Default)]
pub(crate) struct PayoutIds {
    seen: BTreeMap<u128, usize>,
}

impl PayoutIds {
    /// Returns the id of the line that covers `details`. `opening` is the opening balance of a camt.053.
    pub fn next(
        &mut self,
        account: &str,
        opening: Option<i64>,
        entry: &Entry,
        details: &[Detail],
        line: &Line,
    ) -> String {
        let only = details.first().filter(|_| details.len() == 1);
        let reference = only
            .and_then(|only| only.reference.clone())
            .or_else(|| entry.reference.clone());
        let identity = reference
            .or(opening.map(|amount| amount.to_string()))
            .unwrap_or_else(|| {
                let texts = [
                    only.map_or("", |only| only.text.as_str()),
                    entry.text.as_str(),
                ];
                let mut text = texts.join(" ").trim().to_owned();
                truncate(&mut text, PAYOUTS_TEXT);
                format!(
                    "{} {text}",
                    only.and_then(|only| only.name.as_deref())
                        .unwrap_or_default()
                )
            });
        let ends: Vec<&str> = details
            .iter()
            .filter_map(|detail| detail.refs.end_to_end.as_deref())
            .collect();
        let mut id = hash(&[
            account,
            &line.date.to_string(),
            &line.amount.to_string(),
            &identity,
            &ends.join(" "),
        ]);

        let equal_before = self
            .seen
            .entry(id)
            .and_modify(|count| *count += 1)
            .or_default();
        if *equal_before > 0 {
            id = hash(&[&letters(id), &equal_before.to_string()]);
        }
        format!("{:04X}{}", line.date.number().max(0), letters(id))
    }
}

fn hash(fields: &[&str]) -> u128 {
    xxh3_128(fields.join("\0").as_bytes())
}

fn letters(number: u128) -> String {
    BASE32HEX_NOPAD.encode(&number.to_be_bytes())
}
