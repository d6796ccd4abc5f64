//! Parser for user-supplied payment lists in CSV or xlsx.
//!
//! These files move money, so any ambiguous input is rejected.

mod columns;
mod heuristics;
mod mojibake;
mod rows;
mod words;

use columns::{SHAPE, cell};
use holdfast_money::{
    Currency, Date, Number,
    table::{Record, SheetError, Table},
};
use holdfast_tabular::Options;
use rows::Reader;
use std::collections::BTreeMap;
use words::{Role, Word};

/// The maximum number of payments in a list.
pub const MAX_ROWS: usize = 200_000;
const MAX_ERRORS: usize = 20;

/// One payment. It has an IBAN and a name, or a routing number, an account number and a name, or a stored recipient.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Row {
    /// The row number as shown in a spreadsheet.
    pub number: usize,
    /// The payment id, unique within the list.
    pub id: Option<String>,
    /// The id of a stored recipient, if the row has no bank details.
    pub recipient: Option<String>,
    /// The recipient's name.
    pub name: Option<String>,
    /// The validated, normalized IBAN.
    pub iban: Option<String>,
    /// The validated, normalized BIC.
    pub bic: Option<String>,
    /// The validated, normalized US routing number.
    pub routing: Option<String>,
    /// The validated, normalized US account number.
    pub account: Option<String>,
    /// True for a savings account, and false for a checking account.
    pub savings: Option<bool>,
    /// True for a company, and false for a person.
    pub is_company: Option<bool>,
    /// The street with the house number.
    pub street: Option<String>,
    /// The postcode.
    pub postcode: Option<String>,
    /// The town.
    pub town: Option<String>,
    /// The state or province.
    pub region: Option<String>,
    /// The ISO 3166 alpha-2 country code.
    pub country: Option<String>,
    /// The amount in minor units. Always positive.
    pub amount: i64,
    /// The amount's currency.
    pub currency: Currency,
    /// The remittance text, including the invoice number.
    pub reference: Option<String>,
    /// The payment date.
    pub date: Option<Date>,
    /// The requested rail, unparsed.
    pub rail: Option<String>,
}

/// The payments of a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct List {
    /// The payments. Never empty.
    pub rows: Vec<Row>,
    /// The headers of ignored columns.
    pub ignored: Vec<String>,
}

/// Parses a list. `usual` holds the payer's currencies, used if the file gives no currency or only a symbol such as
/// `$`.
///
/// # Errors
/// Returns one error per invalid row, up to 20, or one for the whole file.
pub fn read(bytes: &[u8], usual: &[Currency]) -> Result<List, Vec<SheetError>> {
    read_with(bytes, usual, &Options::default())
}

/// Like [`read`], with options that override detection.
///
/// # Errors
/// Fails like [`read`], or if the file contradicts an option.
pub fn read_with(
    bytes: &[u8],
    usual: &[Currency],
    options: &Options,
) -> Result<List, Vec<SheetError>> {
    let table = Table::read(bytes, &SHAPE, options).map_err(|error| vec![error])?;
    let reader = Reader::new(&table, usual, options).map_err(|error| vec![error])?;
    let ignored = reader.columns.ignored();
    options
        .check_used(&ignored)
        .map_err(|error| vec![error.into()])?;

    let mut rows = Vec::with_capacity(table.rows.len());
    let mut records = Vec::with_capacity(table.rows.len());
    let mut is_named = Vec::new();
    let mut totals = Vec::new();
    let mut errors = Vec::new();
    for (at, record) in table.rows.iter().enumerate() {
        let above = at
            .checked_sub(1)
            .map_or(&table.header, |above| &table.rows[above]);
        let follows_total = totals.last().is_some_and(|(_, count)| *count == rows.len());
        match purpose(&reader, record) {
            Purpose::Blank => {}
            Purpose::Text if follows_total || above.number + 1 < record.number => {}
            Purpose::Total => totals.push((record, rows.len())),
            Purpose::Payment | Purpose::Text => match reader.payment(record) {
                Ok((row, named)) => {
                    rows.push(row);
                    records.push(record);
                    is_named.push(named);
                }
                Err(error) => errors.push(error),
            },
        }
        if errors.len() == MAX_ERRORS {
            break;
        }
    }
    if errors.is_empty() {
        errors.extend(heuristics::first(&reader, &records, &rows));
        errors.extend(wrong_totals(&reader, &rows, &totals));
    }
    errors.extend(repeated_ids(&rows));
    errors.extend(unclear_currencies(&rows, &is_named));
    errors.sort_by_key(|error| error.row);
    errors.dedup_by_key(|error| error.row);
    errors.truncate(MAX_ERRORS);
    match rows.len() {
        _ if !errors.is_empty() => Err(errors),
        0 => Err(vec![SheetError::of_file(
            "the file has a header, but no payments",
        )]),
        1..=MAX_ROWS => Ok(List { rows, ignored }),
        _ => Err(vec![SHAPE.too_long()]),
    }
}

enum Purpose {
    Payment,
    Total,
    /// A single text cell: a heading, a footnote, or a recipient with no other fields.
    Text,
    /// A row with neither a recipient nor an amount, such as an unused row of a template.
    Blank,
}

fn purpose(reader: &Reader, row: &Record) -> Purpose {
    use Role::*;
    let texts = |roles: &'static [Role]| {
        roles
            .iter()
            .flat_map(|role| reader.cells(row, *role))
            .map(|(_, text)| text)
    };
    let has_digit = |text: &str| text.contains(|c: char| c.is_ascii_digit());
    let is_total = |text: &str| Word::all_in(text).contains(&Word::Total);
    let amount = cell(row, reader.columns.amount);
    let is_only_cell = row.filled().nth(1).is_none();
    if texts(&[Iban, Account, Routing, BankCode]).any(has_digit) {
        let is_note = is_only_cell
            && row
                .filled()
                .any(|text| text.split(' ').count() > 1 && text.contains(char::is_lowercase));
        return if is_note {
            Purpose::Text
        } else {
            Purpose::Payment
        };
    }
    let mut names = texts(&[Recipient, Holder, Name, Company, FirstName, LastName]).peekable();
    let has_name = names.peek().is_some();
    if amount.is_none_or(|amount| {
        !has_name && !amount.contains(|c| matches!(c, '1'..='9')) && has_digit(amount)
    }) {
        return match names.next() {
            Some(name)
                if is_only_cell && name.contains(char::is_alphanumeric) && !name.contains(':') =>
            {
                Purpose::Text
            }
            Some(name) if !is_only_cell && !name.ends_with(':') && !is_total(name) => {
                Purpose::Payment
            }
            _ => Purpose::Blank,
        };
    }
    // `Total Energies` with a reference is a supplier, and `total-energies` is a supplier id.
    let is_label = |text: &str| Word::of(text) == Some(Word::Total);
    let is_id = texts(&[Recipient]).any(|id| !is_label(id) && !id.contains(' '));
    let has_details = is_id || texts(&[Id, Reference, Invoice, Date]).any(|text| !is_total(text));
    match row.filled().any(is_total) {
        true if !has_details || names.any(is_label) => Purpose::Total,
        false if !has_details && !has_name => Purpose::Total,
        _ => Purpose::Payment,
    }
}

/// Validates the total rows, each paired with the number of payments above it. A total must equal the sum, in one
/// currency, of all payments or of those since an earlier total.
fn wrong_totals(reader: &Reader, rows: &[Row], totals: &[(&Record, usize)]) -> Vec<SheetError> {
    let sums = |rows: &[Row]| {
        let mut sums: BTreeMap<&str, (Currency, i64)> = BTreeMap::new();
        for row in rows {
            let (_, sum) = sums.entry(row.currency.code()).or_insert((row.currency, 0));
            *sum = sum.saturating_add(row.amount);
        }
        sums.into_values().collect::<Vec<_>>()
    };
    let overall = sums(rows);
    let mut part = Vec::new();
    let mut end = 0;
    let mixed = overall.iter().fold(Number::ZERO, |all, (currency, sum)| {
        Number(all.0 + currency.major(*sum).0)
    });
    let check = |&(record, count): &(&Record, usize)| {
        if count > end {
            part = sums(&rows[end..count]);
            end = count;
        }
        let (total, named) = match reader.amount(record) {
            Ok(found) => found,
            Err(error) => return Some(error),
        };
        let fits = |(currency, sum): &(Currency, i64)| {
            currency.major(*sum) == total
                && named.as_ref().is_none_or(|named| named.allows(*currency))
        };
        if part.iter().chain(&overall).any(fits) || total == mixed {
            return None;
        }
        let shown = if part.is_empty()
            || totals
                .last()
                .is_some_and(|(last, _)| last.number == record.number)
        {
            &overall
        } else {
            &part
        };
        let shown: Vec<_> = shown
            .iter()
            .map(|(currency, sum)| currency.show(*sum))
            .collect();
        let cause = format!(
            "has no account, and is not the total of the payments, which is {}",
            shown.join(" and ")
        );
        Some(reader.table.error(record, reader.columns.amount, cause))
    };
    totals
        .iter()
        .filter(|_| !rows.is_empty())
        .filter_map(check)
        .take(MAX_ERRORS)
        .collect()
}

fn repeated_ids(rows: &[Row]) -> Vec<SheetError> {
    let mut ids: Vec<_> = rows
        .iter()
        .filter_map(|row| Some((row.id.as_deref()?, row.number)))
        .collect();
    ids.sort();
    let twins = ids.windows(2).filter(|pair| pair[0].0 == pair[1].0);
    let error = |pair: &[(&str, usize)]| {
        let cause = format!(
            "row {} has the same id: each payment needs a unique id",
            pair[0].1
        );
        SheetError::of_row(pair[1].1, cause)
    };
    twins.map(error).take(MAX_ERRORS).collect()
}

/// Rejects a row with no currency below a row with a different explicit currency, since the empty cell may mean "as
/// above".
fn unclear_currencies<'a>(
    rows: &'a [Row],
    is_named: &'a [bool],
) -> impl Iterator<Item = SheetError> {
    let mut above = None;
    let check = move |(row, is_named): (&Row, &bool)| {
        if *is_named {
            above = Some(row.currency);
        }
        let other = above.filter(|above| *above != row.currency)?;
        Some(SheetError::of_row(
            row.number,
            format!("no currency is given, and an earlier row is in {other}: enter the currency"),
        ))
    };
    rows.iter().zip(is_named).filter_map(check).take(MAX_ERRORS)
}
