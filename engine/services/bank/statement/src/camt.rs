//! Turns the entries of camt.052, camt.053 and camt.054 into lines.

use crate::{
    Balance, BatchEntry, File, Format, InvoiceKey, Line, Options, Return, Statement,
    StatementError,
    legacy::{Booking, PayoutIds},
    values::{is_reference, one_line, reference, without_spaces},
};
use holdfast_iso20022::{self as iso, Detail, Entry, Remittance};
use holdfast_money::Date;
use std::ops::Range;

pub(crate) fn read(bytes: &[u8], options: &Options) -> Result<File, StatementError> {
    let report = iso::read_statements(bytes, options.currency)?;
    let mut file = File::new(match report.name {
        "camt.052" => Format::Camt052,
        "camt.053" => Format::Camt053,
        _ => Format::Camt054,
    });
    let is_provisional = file.format != Format::Camt053;

    let mut remittances = report.remittances.into_iter();
    let mut ids = PayoutIds::default();
    let mut batches = 0;
    for source in report.statements {
        let first = file.statements.len();
        let empty = |currency| Statement {
            is_provisional,
            sequence: source.sequence,
            ..Statement::new(&source.account, currency)
        };
        let balance = |balance: iso::Balance| Balance {
            amount: balance.amount,
            date: balance.date,
        };
        let of_entries = source.entries.first().map(|entry| entry.money.currency);
        file.statements.push(Statement {
            opening: source.opening.map(balance),
            closing: source.closing.map(balance),
            ..empty(source.currency.or(of_entries).unwrap_or(options.currency))
        });

        for entry in source.entries {
            let texts: Vec<Remittance> = remittances.by_ref().take(entry.details.len()).collect();
            let Some(date) = entry.date.filter(|_| entry.is_booked) else {
                file.skipped += 1;
                continue;
            };
            let currency = entry.money.currency;
            let known = (first..file.statements.len())
                .find(|index| file.statements[*index].currency == currency);
            let index = known.unwrap_or_else(|| {
                file.statements.push(empty(currency));
                file.statements.len() - 1
            });

            let has_ends = entry
                .details
                .iter()
                .any(|detail| detail.refs.end_to_end.is_some());
            let opening = source
                .opening
                .filter(|_| !is_provisional && !has_ends)
                .map(|opening| opening.amount);
            let parts = split(&entry);
            file.skipped += u32::from(parts.is_empty());
            let batch = (parts.len() > 1).then(|| BatchEntry {
                number: batches,
                reference: entry.reference.as_deref().and_then(reference),
            });
            batches += u32::from(batch.is_some());
            for (amount, range) in parts {
                let part = Part {
                    entry: &entry,
                    details: &entry.details[range.clone()],
                    texts: &texts[range],
                };
                let mut line = part.line(date, amount);
                line.part_of.clone_from(&batch);
                line.legacy_id =
                    Some(ids.next(&source.account, opening, &entry, part.details, &line));
                line.invoice_key = Some(part.invoice_key(&source.account, &line));
                file.statements[index].lines.push(line);
            }
        }
    }
    Ok(file)
}

/// Returns the amount and the details of each line: one per transaction if all have amounts, plus one for the
/// remainder. Otherwise the entry is one line.
fn split(entry: &Entry) -> Vec<(i64, Range<usize>)> {
    let amounts: Option<Vec<i64>> = entry.details.iter().map(|detail| detail.amount).collect();
    let mut parts = Vec::new();
    match amounts.filter(|amounts| amounts.len() > 1) {
        Some(amounts) => {
            let rest = amounts.iter().fold(entry.money.amount, |rest, amount| {
                rest.saturating_sub(*amount)
            });
            parts.extend(
                amounts
                    .into_iter()
                    .enumerate()
                    .map(|(index, amount)| (amount, index..index + 1)),
            );
            parts.push((rest, 0..0));
        }
        None => parts.push((entry.money.amount, 0..entry.details.len())),
    }
    parts.retain(|(amount, _)| *amount != 0);
    parts
}

/// The transactions of an entry that form one line.
struct Part<'a> {
    entry: &'a Entry,
    details: &'a [Detail],
    texts: &'a [Remittance],
}

impl Part<'_> {
    fn line(&self, date: Date, amount: i64) -> Line {
        let entry = self.entry;
        let only = self.details.first().filter(|_| self.details.len() == 1);
        let references = [
            only.and_then(|only| only.reference.as_deref()),
            entry.reference.as_deref(),
        ];
        let refs = [
            Some(&entry.refs),
            self.details.first().map(|detail| &detail.refs),
        ];
        let texts = self.texts.iter().flat_map(|texts| {
            [&texts.unstructured]
                .into_iter()
                .chain(&texts.structured)
                .chain([&texts.additional])
        });
        let reason = only.and_then(|only| only.returned.clone());
        let returned = reason.map(|reason| Return {
            code: reason.code,
            text: reason.text,
        });
        Line {
            reference: references.into_iter().flatten().find_map(reference),
            end_to_end: self
                .details
                .iter()
                .filter_map(|detail| detail.refs.end_to_end.clone())
                .collect(),
            batch: refs
                .into_iter()
                .flatten()
                .find_map(|refs| refs.batch.clone().or_else(|| refs.message.clone())),
            name: only.and_then(|only| only.name.clone()),
            account: only
                .and_then(|only| only.account.as_deref())
                .map(without_spaces),
            text: one_line(texts.chain([&entry.text]).filter(|text| is_reference(text))),
            is_charge: entry.is_charge,
            returned: returned.or((entry.is_return || entry.is_reversal).then(Return::default)),
            ..Line::new(date, amount)
        }
    }

    fn invoice_key(&self, account: &str, line: &Line) -> InvoiceKey {
        let valid = |text: &Option<String>| text.clone().filter(|text| is_reference(text));
        let of_entry = valid(&self.entry.reference);
        let own = self
            .details
            .first()
            .and_then(|detail| valid(&detail.reference));
        let is_whole = self.details.len() == self.entry.details.len();
        let reference = if is_whole {
            of_entry.or(own)
        } else {
            let end_to_end = self.texts.first().map_or("", |texts| &texts.end_to_end);
            own.or_else(|| Some(format!("{}/{end_to_end}", of_entry?)))
        };

        let texts = self.texts.iter().flat_map(|texts| {
            let others = texts
                .structured
                .iter()
                .chain([&texts.end_to_end, &texts.additional]);
            [&texts.unstructured]
                .into_iter()
                .chain(others.filter(|text| is_reference(text)))
        });
        let text = reference
            .is_none()
            .then(|| one_line(texts.chain(is_whole.then_some(&self.entry.text))));
        let is_iban = |account: &&str| {
            matches!(
                account.as_bytes(),
                [b'A'..=b'Z', b'A'..=b'Z', b'0'..=b'9', b'0'..=b'9', ..]
            )
        };
        let currency = self.entry.money.currency;
        Booking {
            account,
            reference: reference.as_deref(),
            date: line.date,
            amount: currency.major(line.amount),
            currency: Some(currency),
            name: line.name.as_deref(),
            iban: line.account.as_deref().filter(is_iban),
            text: text.as_deref().unwrap_or_default(),
        }
        .key()
    }
}
