//! Reads bank statements exported as tables.

mod balances;
mod columns;
mod currency;
mod layout;
mod rows;
mod symbols;
mod words;

use crate::{
    File, Format, InvoiceKey, Line, Options, Statement, StatementError,
    legacy::Booking,
    values::{is_reference, minor_units, one_line, reference, without_spaces},
};
use balances::Rows;
use columns::Columns;
use holdfast_money::{
    Currency, Date, Number, iban,
    table::{Currencies, Record, Table},
};
use rows::{Amount, Reader};
use std::collections::BTreeMap;
use words::Role;

pub(crate) fn has_header(bytes: &[u8], options: &Options) -> bool {
    layout::has_header(bytes, &options.table)
}

pub(crate) fn read(bytes: &[u8], options: &Options) -> Result<File, StatementError> {
    let table = layout::read(bytes, &options.table)?;
    let mut columns = Columns::of(&table.header.cells);
    columns.detect_currencies(&table);
    let reader = Reader::new(&table, &columns, &options.table)?;
    let (unbooked, rows): (Vec<&Record>, Vec<&Record>) =
        table.rows.iter().partition(|row| reader.is_unbooked(row));
    let (rows, others): (Vec<&Record>, Vec<&Record>) =
        rows.into_iter().partition(|row| reader.is_booking(row));
    columns.resolve_accounts(&table, &rows);

    let mut reader = Reader::new(&table, &columns, &options.table)?;
    reader.direction = reader.find_direction(&rows)?;
    reader.check_card(&rows)?;
    let titles = currency::of_titles(&table);
    let title_account = account_in_titles(&table);
    let legacy = Legacy::of(&table);

    let mut indexes = BTreeMap::new();
    let mut groups: Vec<Rows> = Vec::new();
    for row in rows {
        reader.check_status(row)?;
        let amount = reader.amount(row)?;
        let currency = currency::of_row(&reader, row, &amount, &titles, options.currency)?;
        let units = minor_units(amount.number, currency).map_err(|_| {
            table.error(
                row,
                amount.column.index,
                format!("is too large or has more decimals than {currency}"),
            )
        })?;
        let mut line = line(&columns, row, reader.date(row)?, units, currency);
        line.invoice_key = Some(legacy.key(&reader, row, &amount, line.date));

        let account = columns
            .cells(row, Role::Account)
            .next()
            .or(title_account.as_deref())
            .unwrap_or_default();
        let index = *indexes
            .entry((account, currency.code()))
            .or_insert_with(|| {
                groups.push(Rows {
                    reader: &reader,
                    statement: Statement::new(account, currency),
                    records: Vec::new(),
                });
                groups.len() - 1
            });
        groups[index].statement.lines.push(line);
        groups[index].records.push(row);
    }

    let mut file = File::new(Format::Csv);
    file.skipped = unbooked.len() as u32;
    for group in groups {
        file.statements.push(group.finish()?);
    }
    if let [statement] = &mut file.statements[..] {
        balances::check_labelled(&reader, &others, statement)?;
    }
    Ok(file)
}

fn line(columns: &Columns, row: &Record, date: Date, amount: i64, currency: Currency) -> Line {
    let first = |role| columns.cells(row, role).next();
    let accounts = || columns.cells(row, Role::Iban);
    let number = || {
        accounts()
            .find(|cell| is_account_number(cell))
            .map(without_spaces)
    };
    Line {
        reference: first(Role::Reference).and_then(reference),
        end_to_end: first(Role::EndToEnd)
            .and_then(reference)
            .into_iter()
            .collect(),
        batch: first(Role::Batch).and_then(reference),
        name: name(columns, row, currency.major(amount)),
        account: accounts().find_map(|cell| iban(cell).ok()).or_else(number),
        text: text(columns, row),
        ..Line::new(date, amount)
    }
}

fn name(columns: &Columns, row: &Record, amount: Number) -> Option<String> {
    let roles = if amount < Number::ZERO {
        [Role::Payee, Role::Party, Role::Payer]
    } else {
        [Role::Payer, Role::Party, Role::Payee]
    };
    roles
        .into_iter()
        .find_map(|role| columns.cells(row, role).next())
        .map(|name| one_line([name]))
}

fn text(columns: &Columns, row: &Record) -> String {
    one_line(
        columns
            .cells(row, Role::Text)
            .filter(|text| is_reference(text)),
    )
}

fn is_account_number(cell: &str) -> bool {
    cell.chars().filter(char::is_ascii_digit).count() >= 5 && is_reference(cell)
}

/// Returns the first IBAN above the header, or else an account number after a label such as `Account`.
fn account_in_titles(table: &Table) -> Option<String> {
    let parts = |title: &Record| -> Vec<String> {
        title
            .filled()
            .flat_map(|cell| cell.split(':'))
            .map(|part| part.trim().to_owned())
            .filter(|part| !part.is_empty())
            .collect()
    };
    let titles: Vec<Vec<String>> = table.titles.iter().map(parts).collect();
    let labelled = |title: &Vec<String>| {
        let label = Columns::of(title.get(..1)?);
        label.best(Role::Account).or(label.best(Role::Iban))?;
        title
            .get(1)
            .filter(|number| is_account_number(number))
            .cloned()
    };
    let mut segments = titles.iter().flatten().flat_map(|part| part.split('/'));
    segments
        .find_map(|segment| iban(segment.trim()).ok())
        .or_else(|| titles.iter().find_map(labelled))
}

/// The parts of a table on which the ids of invoices are based.
struct Legacy {
    columns: Option<Columns>,
    account: Option<String>,
}

impl Legacy {
    fn of(table: &Table) -> Legacy {
        Legacy {
            columns: Columns::legacy(&table.header.cells),
            account: table
                .titles
                .iter()
                .flat_map(Record::filled)
                .find_map(|cell| iban(cell).ok()),
        }
    }

    fn key(&self, reader: &Reader, row: &Record, amount: &Amount, date: Date) -> InvoiceKey {
        let columns = self.columns.as_ref().unwrap_or(reader.columns);
        let first = |role| columns.cells(row, role).next();
        let in_column = columns
            .currency_of(amount.column)
            .and_then(|column| Currencies::of_sign(row.get(column.index)?));
        let currencies = in_column
            .or_else(|| amount.named.clone())
            .or_else(|| amount.column.currencies.clone());
        Booking {
            account: first(Role::Account)
                .or(self.account.as_deref())
                .unwrap_or_default(),
            reference: first(Role::Reference).filter(|text| is_reference(text)),
            date: columns
                .best(Role::Date)
                .and_then(|column| reader.date_in(row, column).ok())
                .unwrap_or(date),
            amount: amount.number,
            currency: currencies.and_then(|currencies| currencies.only()),
            name: name(columns, row, amount.number).as_deref(),
            iban: columns
                .cells(row, Role::Iban)
                .find_map(|cell| iban(cell).ok())
                .as_deref(),
            text: &text(columns, row),
        }
        .key()
    }
}
