//! Parses the cells of one row.

use super::{
    Row,
    columns::{Columns, cell},
    mojibake::is_garbled,
    words::{Role, Word, is_credit},
};
use crate::{
    accounts::{
        LOST_DIGITS, is_scientific, parse_account_number, parse_bic, parse_iban, parse_routing,
    },
    countries::parse_country,
};
use holdfast_money::{
    Currency, Date, InvalidValue, Number,
    table::{Currencies, Day, Figure, Marks, Record, SheetError, Table},
};
use holdfast_tabular::{DateOrder, Mark, Options};
use std::{
    cell::OnceCell,
    collections::{BTreeMap, BTreeSet},
};

type Result<T> = std::result::Result<T, SheetError>;

const NO_TRANSFER: &str = "is not paid by bank transfer: remove the row";
/// The currencies recognized in a title. Other codes, such as ALL and TOP, are also words.
pub(super) const COMMON: [&str; 14] = [
    "EUR", "USD", "GBP", "CHF", "CAD", "AUD", "JPY", "SEK", "NOK", "DKK", "PLN", "CZK", "€", "£",
];

/// A table and the parsing state shared by its rows.
pub(super) struct Reader<'a> {
    pub table: &'a Table,
    pub columns: Columns<'a>,
    usual: &'a [Currency],
    options: &'a Options,
    /// The currency named in the titles, if there is exactly one.
    titled: Option<Currencies>,
    marks: OnceCell<Marks>,
    /// The distinct values of the currency columns, parsed.
    signs: BTreeMap<&'a str, Option<Currencies>>,
    /// The distinct values of the date column, parsed.
    days: BTreeMap<&'a str, Option<Day>>,
    order: Option<DateOrder>,
    /// Whether some rows omit trailing cells, which makes row width unreliable.
    is_ragged: bool,
}

impl<'a> Reader<'a> {
    pub fn new(
        table: &'a Table,
        usual: &'a [Currency],
        options: &'a Options,
    ) -> Result<Reader<'a>> {
        let titles = table.titles.iter().flat_map(Record::filled);
        let words = titles.flat_map(|title| title.split([' ', '(', ')', ':', ',', '.']));
        let named: BTreeSet<&str> = words.filter(|word| COMMON.contains(word)).collect();
        let mut reader = Reader {
            table,
            columns: Columns::choose(table)?,
            usual,
            options,
            titled: named
                .first()
                .filter(|_| named.len() == 1)
                .and_then(|sign| Currencies::of_sign(sign)),
            marks: OnceCell::new(),
            signs: BTreeMap::new(),
            days: BTreeMap::new(),
            order: None,
            is_ragged: table
                .rows
                .iter()
                .any(|row| (2..table.header.width).contains(&row.width)),
        };
        for sign in reader
            .columns
            .all(Role::Currency)
            .iter()
            .flat_map(|column| table.column(*column))
        {
            reader
                .signs
                .entry(sign)
                .or_insert_with(|| Currencies::of_sign(sign));
        }
        if let Some(&column) = reader.columns.all(Role::Date).first() {
            for text in table.rows.iter().filter_map(|row| cell(row, column)) {
                reader
                    .days
                    .entry(text)
                    .or_insert_with(|| Day::parse_in(text, options.dates));
            }
            reader.order = reader.date_order(column);
        }
        Ok(reader)
    }

    /// Returns the date order implied by the dates, or else the one suggested by the file's language and account types.
    fn date_order(&self, column: usize) -> Option<DateOrder> {
        let mut proved = self.days.values().filter_map(|day| day.as_ref()?.order());
        if let Some(first) = proved.next() {
            return proved.all(|order| order == first).then_some(first);
        }
        let is_local = self
            .columns
            .header(column)
            .is_some_and(|header| header.role == Role::LocalDate);
        if is_local || self.marks().of_file == Some(Mark::Comma) {
            return Some(DateOrder::DayFirst);
        }
        let is_american = self.columns.has(Role::Routing)
            && !self.columns.has(Role::Iban)
            && self.table.separator != ';';
        is_american.then_some(DateOrder::MonthFirst)
    }

    fn marks(&self) -> &Marks {
        self.marks.get_or_init(|| {
            Marks::of(self.table, [self.columns.amount]).requiring(self.options.decimal)
        })
    }

    /// Returns the non-empty cells of a role as (column, text) pairs.
    pub fn cells<'r>(&self, row: &'r Record, role: Role) -> impl Iterator<Item = (usize, &'r str)> {
        self.columns
            .all(role)
            .iter()
            .filter_map(|column| Some((*column, cell(row, *column)?)))
    }

    /// Applies a validator to a cell.
    fn checked(
        &self,
        row: &Record,
        (column, text): (usize, &str),
        check: fn(&str) -> std::result::Result<String, InvalidValue>,
    ) -> Result<String> {
        check(text).map_err(|error| self.table.error(row, column, error.cause))
    }

    /// Returns the best cell of a role as a single line. Fails if a spreadsheet has corrupted it.
    fn text(&self, row: &Record, role: Role) -> Result<Option<String>> {
        self.cells(row, role)
            .next()
            .map(|found| self.line(row, found))
            .transpose()
    }

    fn line(&self, row: &Record, (column, text): (usize, &str)) -> Result<String> {
        if is_scientific(text) {
            return Err(self
                .table
                .error(row, column, format!("is corrupt: {LOST_DIGITS}")));
        }
        if matches!(
            text,
            "#N/A" | "#NV" | "#NAME?" | "#REF!" | "#BEZUG!" | "#VALUE!" | "#WERT!" | "#ERROR!"
        ) {
            return Err(self.table.error(row, column, "is a formula error"));
        }
        let is_normalized =
            !text.contains(|c: char| c != ' ' && c.is_whitespace()) && !text.contains("  ");
        Ok(if is_normalized {
            text.to_owned()
        } else {
            text.split_whitespace().collect::<Vec<_>>().join(" ")
        })
    }

    /// Joins the cells of these roles, skipping text that is already present as whole words.
    fn joined(&self, row: &Record, roles: &[Role]) -> Result<Option<String>> {
        let mut all: Option<String> = None;
        for found in roles.iter().flat_map(|role| self.cells(row, *role)) {
            let next = self.line(row, found)?;
            let has = |long: &str, short: &str| format!(" {long} ").contains(&format!(" {short} "));
            all = Some(match all {
                Some(all) if has(&next, &all) && next != all => next,
                Some(all) if has(&all, &next) && next != all => all,
                Some(all) if next == all && roles.contains(&Role::Invoice) => all,
                Some(all) => format!("{all} {next}"),
                None => next,
            });
        }
        Ok(all)
    }

    /// Parses a payment. The flag is true if the file specifies its currency.
    pub fn payment(&self, row: &Record) -> Result<(Row, bool)> {
        use Role::*;
        self.reject_by_status(row)?;
        let (number, named) = self.amount(row)?;
        let mut payment = Row {
            number: row.number,
            id: self.text(row, Id)?,
            recipient: None,
            name: self.name(row)?,
            iban: None,
            bic: None,
            routing: None,
            account: None,
            savings: None,
            is_company: None,
            street: self.joined(row, &[Street, House])?,
            postcode: self.text(row, Postcode)?,
            town: self.text(row, Town)?,
            region: self.text(row, Region)?,
            country: self
                .cells(row, Country)
                .next()
                .map(|found| self.checked(row, found, parse_country))
                .transpose()?,
            amount: 0,
            currency: holdfast_money::Currency::EUR,
            reference: self.joined(row, &[Reference, MoreReference, Invoice])?,
            date: self.date(row)?,
            rail: self.rail(row)?,
        };
        self.read_account(row, &mut payment)?;
        self.read_kinds(row, &mut payment)?;
        self.read_code(row, &mut payment)?;
        payment.currency = self.currency(named.as_ref(), &payment)?;
        payment.amount = payment
            .currency
            .exact(number)
            .filter(|amount| *amount > 0)
            .ok_or_else(|| {
                let currency = payment.currency;
                let decimals = payment.currency.exponent();
                let cause = if number <= Number::ZERO {
                    "is not greater than 0: remove the row if nothing is to be paid".to_owned()
                } else if currency.round(number).is_none() {
                    "is too large".to_owned()
                } else {
                    format!("has more than the {decimals} decimals of {currency}: round it")
                };
                self.table.error(row, self.columns.amount, cause)
            })?;
        Ok((payment, named.is_some()))
    }

    fn name(&self, row: &Record) -> Result<Option<String>> {
        use Role::*;
        for roles in [
            &[Holder][..],
            &[Name],
            &[FirstName, Infix, LastName],
            &[Company],
        ] {
            if let Some(name) = self.joined(row, roles)? {
                let mut cells = roles.iter().flat_map(|role| self.cells(row, *role));
                if let Some((column, _)) = cells.find(|(_, text)| is_garbled(text)) {
                    let cause =
                        "has garbled characters: correct the name, and save the file as UTF-8";
                    return Err(self.table.error(row, column, cause));
                }
                return Ok(Some(name));
            }
        }
        Ok(None)
    }

    fn reject_by_status(&self, row: &Record) -> Result<()> {
        let is_go = |text: &str| {
            matches!(Word::of(text), Some(Word::Yes | Word::Open)) || matches!(text, "✓" | "✔")
        };
        let is_zero = |text: &str| text.chars().all(|c| "0.,".contains(c));
        let status = self.cells(row, Role::Status).find(|(_, text)| {
            Word::of(text) != Some(Word::Open) && !text.eq_ignore_ascii_case("ok")
        });
        let stop = self
            .cells(row, Role::Stop)
            .find(|(_, text)| Word::of(text) != Some(Word::No) && !is_zero(text));
        let go = self
            .columns
            .all(Role::Go)
            .iter()
            .copied()
            .find(|column| !cell(row, *column).is_some_and(is_go));
        if let Some(column) = status.or(stop).map(|(column, _)| column).or(go) {
            return Err(self.table.error(
                row,
                column,
                "does not mark the row as payable: remove the row, or the column",
            ));
        }
        match self.cells(row, Role::Direction).find(|(_, text)| !is_credit(text)) {
Some((column, _)) => Err(self.table.error(row, column, "is not a credit to the recipient: remove the row, or the column if all rows are to be paid")),
None => Ok(()),
}
    }

    /// Returns the amount, and the currencies that the row, the header or a title allows.
    pub fn amount(&self, row: &Record) -> Result<(Number, Option<Currencies>)> {
        let column = self.columns.amount;
        let invalid = |cause: &str| self.table.error(row, column, cause);
        let text = cell(row, column)
            .ok_or_else(|| invalid("is not a valid amount: enter one, or remove the row"))?;
        let figure = Figure::parse(text)
            .ok_or_else(|| invalid("is not a valid amount such as 1234.50 or 1.234,50"))?;
        if is_scientific(text) && !has_cents(text) {
            return Err(invalid(
                "is in scientific notation, which may have lost digits: format the column as a number",
            ));
        }
        if self.is_split(row, text) {
            return Err(invalid(
                "seems to continue in the next cell: put quotes around an amount with a comma",
            ));
        }
        let mark = match (is_scientific(text), text.contains(',')) {
            (true, true) => Some(Mark::Comma),
            (true, false) => Some(Mark::Point),
            (false, has_comma) => {
                (has_comma && text.starts_with(['$', '£'])).then_some(Mark::Point)
            }
        };
        let sure = match self.options.decimal {
            Some(requested) => figure.with_mark(requested),
            None => figure.value(None).or(figure.value(mark)),
        };
        let number = match sure {
            Some(number) => number,
            None => {
                self.marks()
                    .read(self.table, row, column)?
                    .unwrap_or_default()
                    .0
            }
        };
        let named = self.named_currencies(row, &figure.label)?;
        let has_mills = named
            .as_ref()
            .and_then(Currencies::only)
            .is_some_and(|currency| currency.exponent() >= 3);
        if number.0.scale() == 3 && sure.is_none() && !has_mills {
            return Err(invalid(
                "has three decimals, or a different thousands separator than the other rows: write it with two decimals",
            ));
        }
        Ok((number, named.or_else(|| self.titled.clone())))
    }

    /// Returns the currencies consistent with the header, the currency cells and the amount's label.
    fn named_currencies(&self, row: &Record, label: &str) -> Result<Option<Currencies>> {
        let mut named = self
            .columns
            .header(self.columns.amount)
            .and_then(|header| header.currency.clone());
        let label = Some((self.columns.amount, label)).filter(|(_, label)| !label.is_empty());
        for (column, sign) in self.cells(row, Role::Currency).chain(label) {
            // In Wise files, this cell selects which of two columns holds the amount's currency.
            let sign = match sign {
                _ if sign.eq_ignore_ascii_case("target") => continue,
                _ if sign.eq_ignore_ascii_case("source") => self
                    .cells(row, Role::SourceCurrency)
                    .next()
                    .map_or(sign, |(_, sign)| sign),
                _ => sign,
            };
            let invalid = |cause| self.table.error(row, column, cause);
            let own = self
                .signs
                .get(sign)
                .cloned()
                .flatten()
                .or_else(|| Currencies::of_sign(sign));
            let own = own.ok_or_else(|| {
                invalid("contains text that is not a currency such as EUR or USD")
            })?;
            let both = match named {
                Some(named) => named.and(&own),
                None => Some(own),
            };
            named = Some(both.ok_or_else(|| invalid("conflicts with another currency in the row or the header; currencies are not converted"))?);
        }
        Ok(named)
    }

    /// Returns true if an unquoted comma has split the amount across two cells, as in `12,50` or `1,250.00`.
    fn is_split(&self, row: &Record, amount: &str) -> bool {
        let next = row.get(self.columns.amount + 1).unwrap_or_default();
        let is_cut = self.table.separator == ','
            && !amount.contains(',')
            && next.starts_with(|c: char| c.is_ascii_digit());
        let is_rest = || {
            let is_text = self
                .columns
                .all(Role::Reference)
                .contains(&(self.columns.amount + 1));
            let is_short = self.is_ragged && next.len() <= 3;
            is_text
                && !amount.contains('.')
                && (is_short || next.len() == 6 && next.find('.') == Some(3))
        };
        is_cut && (row.width > self.table.header.width || is_rest())
    }

    fn currency(&self, named: Option<&Currencies>, payment: &Row) -> Result<Currency> {
        if let Some(only) = named.and_then(Currencies::only) {
            return Ok(only);
        }
        let possible = || {
            self.usual
                .iter()
                .copied()
                .filter(|usual| named.is_none_or(|named| named.allows(*usual)))
        };
        let of_account = match (&payment.iban, &payment.routing) {
            (Some(_), None) => Some(Currency::EUR),
            (None, Some(_)) => Some(Currency::USD),
            _ => None,
        };
        let only = possible()
            .next()
            .filter(|first| possible().all(|other| other == *first));
        let found = only.or_else(|| possible().find(|usual| Some(*usual) == of_account));
        let cause =
            "the currency is ambiguous: add a column `Currency` with a code such as EUR or USD";
        found.ok_or_else(|| SheetError::of_row(payment.number, cause))
    }

    fn read_account(&self, row: &Record, payment: &mut Row) -> Result<()> {
        use Role::*;
        let begins_with_letter = |(_, text): &(usize, &str)| text.starts_with(char::is_alphabetic);
        let (bics, codes): (Vec<_>, Vec<_>) =
            self.cells(row, BankCode).partition(begins_with_letter);
        let check = |found: Option<_>, check| {
            found
                .map(|found| self.checked(row, found, check))
                .transpose()
        };
        payment.bic = check(self.cells(row, Bic).chain(bics).next(), parse_bic)?;
        payment.routing = check(
            self.cells(row, Routing).chain(codes).next(),
            routing_with_zero,
        )?;
        payment.iban = check(self.cells(row, Iban).next(), parse_iban)?;
        if let Some(found @ (column, text)) = self.cells(row, Account).next() {
            let invalid = |cause| Err(self.table.error(row, column, cause));
            if payment.routing.is_some() && parse_iban(text).is_err() {
                payment.account = check(Some(found), parse_account_number)?;
            } else if text.contains(char::is_alphabetic) && !is_scientific(text) {
                let own = check(Some(found), parse_iban)?;
                if payment.iban.is_some() && payment.iban != own {
                    return invalid(
                        "is a second IBAN: remove one column, or name the correct one `Recipient IBAN`",
                    );
                }
                payment.iban = own;
            } else if payment.iban.is_none() {
                return invalid("is not an IBAN, and a US account needs a routing number");
            }
        }
        let cause = match (&payment.iban, &payment.routing, &payment.account) {
            (_, Some(_), None) => "it has a routing number, but no US account number",
            (None, None, _) => {
                payment.recipient = self.text(row, Recipient)?;
                if payment.recipient.is_some() && payment.bic.is_none() {
                    return Ok(());
                }
                "it has no account: enter an IBAN, or a routing number and an account number"
            }
            _ if payment.name.is_none() => {
                "it has no name: banks need one, in a column such as `Name`"
            }
            _ => return Ok(()),
        };
        Err(SheetError::of_row(row.number, cause))
    }

    /// Parses whether the account is a savings account and whether the recipient is a company.
    fn read_kinds(&self, row: &Record, payment: &mut Row) -> Result<()> {
        for role in [Role::AccountKind, Role::Kind] {
            for (column, text) in self.cells(row, role) {
                if Word::of(text) == Some(Word::Other) {
                    return Err(self.table.error(row, column, NO_TRANSFER));
                }
                // A single letter under `Type` is ambiguous.
                let words = Word::all_in(text);
                let has =
                    |word| words.contains(&word) && (role == Role::AccountKind || text.len() > 2);
                let either = |yes, no| (has(yes) != has(no)).then(|| has(yes));
                let savings = either(Word::Savings, Word::Checking);
                let is_company = either(Word::Company, Word::Individual);
                if role == Role::AccountKind
                    && payment.routing.is_some()
                    && savings.or(is_company).is_none()
                {
                    return Err(self.table.error(
                        row,
                        column,
                        "is neither `checking` nor `savings`",
                    ));
                }
                payment.savings = payment.savings.or(savings);
                payment.is_company = payment.is_company.or(is_company);
            }
        }
        Ok(())
    }

    /// Parses the ACH transaction code, which may also appear under a header such as `Transaction type`.
    fn read_code(&self, row: &Record, payment: &mut Row) -> Result<()> {
        let is_us = payment.routing.is_some();
        let kinds = self
            .cells(row, Role::Kind)
            .filter(|(_, text)| is_us && matches!(*text, "22" | "32"));
        for (column, text) in self.cells(row, Role::Code).chain(kinds) {
            let invalid = |cause| Err(self.table.error(row, column, cause));
            let savings = match text {
                "22" => false,
                "32" => true,
                _ => {
                    return invalid(
                        "is not a credit to a checking account (22) or a savings account (32): correct or remove the row",
                    );
                }
            };
            if payment.savings.replace(savings) == Some(!savings) {
                return invalid(
                    "conflicts with the account type: 22 is checking, and 32 is savings",
                );
            }
        }
        Ok(())
    }

    fn rail(&self, row: &Record) -> Result<Option<String>> {
        let method = match self.cells(row, Role::Method).next() {
            Some((column, text)) => match Word::of(text) {
                Some(Word::Other) => return Err(self.table.error(row, column, NO_TRANSFER)),
                Some(Word::Transfer) => None,
                _ => Some(text.to_owned()),
            },
            None => None,
        };
        Ok(self.text(row, Role::Rail)?.or(method))
    }

    fn date(&self, row: &Record) -> Result<Option<Date>> {
        let Some((column, text)) = self.cells(row, Role::Date).next() else {
            return Ok(None);
        };
        let cause = match self
            .days
            .get(text)
            .copied()
            .flatten()
            .map(|day| day.date(self.order))
        {
            Some(Some(date)) => return Ok(Some(date)),
            Some(None) => "may begin with the day or with the month: write dates as 2027-01-31",
            None if Word::of(text) == Some(Word::Now) => return Ok(None),
            None if Day::parse(text).is_some() => "does not match the date order set by `dates`",
            None => "is not a valid date such as 2027-01-31",
        };
        Err(self.table.error(row, column, cause))
    }
}

/// Returns true if a number in scientific notation shows all digits down to the cents, as `1.23450E+03` does.
fn has_cents(text: &str) -> bool {
    let parts: Vec<&str> = text.split(['.', ',', 'E', 'e']).collect();
    matches!(parts[..], [_, decimals, power] if power.parse().is_ok_and(|power: u8| decimals.len() >= usize::from(power) + 2))
}

/// Validates a routing number, restoring the leading zero that spreadsheets drop.
fn routing_with_zero(text: &str) -> std::result::Result<String, InvalidValue> {
    parse_routing(text).or_else(|error| parse_routing(&format!("0{text}")).map_err(|_| error))
}
