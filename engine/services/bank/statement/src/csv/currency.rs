//! Determines the currency of a row.

use super::{
    columns::Columns,
    rows::{Amount, Reader},
    symbols::parse_currency,
    words::Role,
};
use crate::StatementError;
use holdfast_money::{
    Currency,
    table::{Currencies, Figure, Record, Table},
};

/// Currency codes that are also common words.
const WORDS: [&str; 10] = [
    "ALL", "TOP", "CUP", "PEN", "MAD", "BOB", "SOS", "GEL", "CHE", "MOP",
];
/// One currency for each ambiguous symbol.
const USUAL: [&str; 3] = ["USD", "CNY", "SEK"];

fn of_figure(cell: &str) -> Option<Currencies> {
    parse_currency(&Figure::parse(cell)?.label)
}

/// Returns the currencies that the rows above the header name. A row such as `Currency;CHF` overrides the others.
pub(super) fn of_titles(table: &Table) -> Vec<Currencies> {
    let mut found = Vec::new();
    for title in &table.titles {
        let mut parts = title
            .filled()
            .flat_map(|cell| cell.split(':'))
            .map(str::trim)
            .filter(|part| !part.is_empty());
        let label = parts.next().unwrap_or_default().to_owned();
        if Columns::of(&[label]).best(Role::Currency).is_some()
            && let Some(stated) = parts.next().and_then(parse_currency)
        {
            return vec![stated];
        }

        for cell in title.filled() {
            let is_code = |word: &&str| {
                word.len() == 3
                    && word.bytes().all(|byte| byte.is_ascii_uppercase())
                    && !WORDS.contains(word)
            };
            let codes = cell.split(|c: char| !c.is_alphanumeric()).filter(is_code);
            let signs = cell.matches(['€', '£', '$', '¥']);
            let of_amount = of_figure(cell)
                .filter(|_| !WORDS.iter().any(|word| cell.to_uppercase().contains(word)));
            match of_amount {
                Some(currencies) => found.push(currencies),
                None => found.extend(codes.chain(signs).filter_map(parse_currency)),
            }
        }
    }
    found
}

/// Returns the currency of a row, or `default` if the file names none.
pub(super) fn of_row(
    reader: &Reader,
    row: &Record,
    amount: &Amount,
    titles: &[Currencies],
    default: Currency,
) -> Result<Currency, StatementError> {
    let error = |cause: &str| reader.table.error(row, amount.column.index, cause);
    let mut stated: Vec<Currencies> = amount
        .named
        .iter()
        .chain(&amount.column.currencies)
        .take(1)
        .cloned()
        .collect();
    let mut hints = Vec::from_iter(amount.column.currencies.clone());
    if let Some(column) = reader.columns.currency_of(amount.column)
        && let Some(cell) = row.get(column.index)
    {
        let unknown = || {
            reader
                .table
                .error(row, column.index, "is not a valid currency such as EUR")
        };
        let list = if column.is_detected() && !stated.is_empty() {
            &mut hints
        } else {
            &mut stated
        };
        list.push(parse_currency(cell).ok_or_else(unknown)?);
    }

    // The other amounts of the row, and then the titles, apply if the amount itself has no currency.
    let others = [Role::Amount, Role::Credit, Role::Debit, Role::Balance]
        .into_iter()
        .flat_map(|role| reader.columns.all(role));
    hints.extend(others.filter_map(|column| {
        column
            .currencies
            .clone()
            .or_else(|| of_figure(row.get(column.index)?))
    }));
    if stated.is_empty() {
        stated = hints
            .first()
            .map_or_else(|| titles.to_vec(), |hint| vec![hint.clone()]);
    }
    let Some((first, rest)) = stated.split_first() else {
        return Ok(default);
    };

    let agreed = rest
        .iter()
        .try_fold(first.clone(), |agreed, other| agreed.and(other));
    let agreed = agreed.ok_or_else(|| error("has conflicting currencies in the file: name one in a column `Currency`, and remove the others"))?;
    let narrowed = hints
        .iter()
        .chain(titles)
        .fold(agreed, |agreed, hint| agreed.and(hint).unwrap_or(agreed));
    narrowed.only().or(narrowed.allows(default).then_some(default)).ok_or_else(|| {
        let cause = format!("is not in {default}, and its symbol denotes several currencies: add a column `Currency`");
        StatementError::AmbiguousCurrency {
            cause: error(&cause),
            possible: USUAL.iter().filter_map(|code| code.parse().ok()).find(|currency| narrowed.allows(*currency)),
        }
    })
}
