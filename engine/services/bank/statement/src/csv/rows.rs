//! Reads the date, the amount and the status of each row.

use super::{
    columns::{Column, Columns},
    symbols::parse_currency,
    words::{
        BOOKED, CARDS, DAY_FIRST, Direction, LABELS, Label, REPAYMENTS, Role, direction, is_among,
    },
};
use holdfast_money::{
    Date, Number,
    table::{Currencies, Day, Figure, Marks, Record, SheetError, Table},
};
use holdfast_tabular::{DateOrder, Mark, Options};
use holdfast_text::{key, words};

/// The amount of a row.
pub(super) struct Amount<'a> {
    pub number: Number,
    pub column: &'a Column,
    /// The currency that the cell itself names.
    pub named: Option<Currencies>,
}

/// Table-wide context for reading each row.
pub(super) struct Reader<'a> {
    pub table: &'a Table,
    pub columns: &'a Columns,
    date: &'a Column,
    amounts: Vec<&'a Column>,
    /// The column that indicates whether a payment is incoming or outgoing.
    pub direction: Option<usize>,
    pub marks: Marks,
    order: Option<DateOrder>,
    /// Whether most cells in the debit column are negative.
    debits_are_signed: bool,
    requested_order: Option<DateOrder>,
}

impl<'a> Reader<'a> {
    pub fn new(
        table: &'a Table,
        columns: &'a Columns,
        options: &Options,
    ) -> Result<Reader<'a>, SheetError> {
        let date = columns.best(Role::Date);
        let amounts = columns.amounts();
        let Some(date) = date.filter(|_| !amounts.is_empty()) else {
            return Err(SheetError::of_file(
                "the table needs a column for the dates and one for the amounts: set `columns`",
            ));
        };
        for column in amounts.iter().chain([&date]) {
            table.reject_duplicate(column.index)?;
        }
        let numeric = [Role::Balance, Role::Fee, Role::Net].map(|role| columns.all(role));
        let numeric = amounts.iter().copied().chain(numeric.into_iter().flatten());
        let marks = Marks::of(table, numeric.map(|column| column.index)).requiring(options.decimal);
        let dates = columns
            .all(Role::Date)
            .flat_map(|column| table.column(column.index));
        let mut orders = dates.filter_map(|cell| Day::parse(cell)?.order());
        let mut header = table.header.filled().flat_map(words);
        let is_day_first = header.any(|word| DAY_FIRST.get(&word).is_some());
        let order = match orders.next() {
            Some(first) => orders.all(|order| order == first).then_some(first),
            // No country with a decimal comma writes the month first.
            None => {
                (is_day_first || marks.of_file == Some(Mark::Comma)).then_some(DateOrder::DayFirst)
            }
        };
        let signs = |column: &Column| {
            let numbers = table
                .column(column.index)
                .filter_map(|cell| Figure::parse(cell)?.value(Some(Mark::Point)));
            numbers.map(|number| number.cmp(&Number::ZERO) as i64)
        };
        Ok(Reader {
            table,
            columns,
            date,
            direction: None,
            amounts,
            marks,
            order,
            debits_are_signed: columns
                .best(Role::Debit)
                .is_some_and(|column| signs(column).sum::<i64>() < 0),
            requested_order: options.dates,
        })
    }

    /// Finds the debit/credit indicator column by its header, or failing that by its cells.
    pub fn find_direction(&self, rows: &[&Record]) -> Result<Option<usize>, SheetError> {
        if let Some(column) = self.columns.best(Role::Direction) {
            return Ok(Some(column.index));
        }
        let [
            amount @ Column {
                role: Role::Amount,
                is_inverted: false,
                ..
            },
        ] = self.amounts[..]
        else {
            return Ok(None);
        };
        let is_negative = |row: &&Record| {
            let figure = row.get(amount.index).and_then(Figure::parse);
            figure
                .and_then(|number| number.value(Some(Mark::Point)))
                .is_some_and(|number| number < Number::ZERO)
        };
        let has_signs = rows.iter().any(is_negative);
        let role = |index| self.columns.at(index).map(|column| column.role);
        let mut indexes: Vec<usize> = (0..self.table.header.cells.len()).collect();
        indexes.sort_by_key(|index| role(*index) != Some(Role::Type));
        let mut doubt = None;
        for index in indexes {
            let direction_of = |row: &Record| direction(row.cells.get(index)?);
            let rows_with = |expected| {
                rows.iter()
                    .copied()
                    .filter(move |row| direction_of(row) == Some(expected))
            };
            let (Some(first), None | Some(Role::Type | Role::Text | Role::Status)) =
                (rows_with(Direction::Out).next(), role(index))
            else {
                continue;
            };
            let is_complete = rows.iter().all(|row| direction_of(row).is_some());
            let has_both = rows_with(Direction::In).next().is_some();
            let has_words = rows_with(Direction::Out).any(|row| key(&row.cells[index]).len() > 2);
            if has_signs {
                // The collector of a direct debit receives the money.
                let is_method = |row: &Record| {
                    ["lastschrift", "directdebit"].contains(&key(&row.cells[index]).as_str())
                };
                let contradicts =
                    rows_with(Direction::Out).all(|row| !is_negative(&row) && !is_method(row));
                doubt =
                    doubt.or((contradicts && has_words && is_complete).then_some((first, index)));
            } else if role(index) == Some(Role::Type)
                || (is_complete && has_both)
                || (has_words && role(index).is_none())
            {
                return Ok(Some(index));
            } else if has_words || (is_complete && first.get(index).is_some()) {
                doubt = doubt.or(Some((first, index)));
            }
        }
        let cause = "may indicate an outgoing payment, but the amount is not negative: add a minus sign to such amounts, or add a \
         column `Debit/Credit`";
        doubt.map_or(Ok(None), |(row, index)| {
            Err(self.table.error(row, index, cause))
        })
    }

    /// Returns whether the file states the direction of its amounts other than by their signs.
    pub fn has_explicit_direction(&self) -> bool {
        let is_explicit = |column: &&Column| column.role != Role::Amount || column.is_inverted;
        self.direction.is_some() || self.amounts.iter().any(is_explicit)
    }

    /// Rejects the statement of a card if its purchases seem to be positive, unless `columns` says how to read them.
    pub fn check_card(&self, rows: &[&Record]) -> Result<(), SheetError> {
        let column = self.amounts[0];
        if column.is_mapped || self.has_explicit_direction() {
            return Ok(());
        }

        let is_card = |cell: &str| is_among(&key(cell), CARDS);
        let card = self
            .table
            .header
            .cells
            .iter()
            .position(|cell| is_card(cell));
        let mut titles = self.table.titles.iter().flat_map(Record::filled);
        let has_title = titles.any(|cell| {
            let label = cell
                .split(|letter: char| letter == ':' || letter == 'X' || letter.is_ascii_digit());
            label.take(1).any(is_card)
        });
        let repayments = Vec::from_iter(REPAYMENTS.split('|').map(key));
        let is_repayment = |row: &Record| {
            let mut texts = self.columns.cells(row, Role::Text);
            let has_payer = [Role::Payer, Role::Party]
                .iter()
                .any(|role| self.columns.cells(row, *role).next().is_some());
            !has_payer && texts.any(|text| repayments.contains(&key(text)))
        };
        let is_all_card = has_title || rows.iter().any(|row| is_repayment(row));

        // Most transactions of a card are purchases, and a repayment has the other sign.
        let mut credits = Vec::new();
        let mut debits = 0;
        for row in rows {
            if is_all_card || card.is_some_and(|index| row.get(index).is_some()) {
                if (self.amount(row)?.number > Number::ZERO) == is_repayment(row) {
                    debits += 1;
                } else {
                    credits.push(row);
                }
            }
        }
        if credits.len() <= debits {
            return Ok(());
        }
        let name = self.table.header.get(column.index).unwrap_or_default();
        let cause = format!(
            "seems to be from a card whose purchases are positive: set `columns` to `charge={name}` if so, or else to `amount={name}`"
        );
        Err(self.table.error(credits[0], column.index, cause))
    }

    /// Returns whether the row's status says that no money moved.
    pub fn is_unbooked(&self, row: &Record) -> bool {
        let mut cells = self
            .columns
            .cells(row, Role::Status)
            .chain(row.get(self.date.index));
        // PayPal marks authorisations and holds as memos.
        let is_memo = self
            .columns
            .cells(row, Role::Direction)
            .any(|cell| cell.eq_ignore_ascii_case("memo"));
        is_memo || cells.any(|cell| LABELS.get(&key(cell)) == Some(Label::Unbooked))
    }

    /// Rejects a status that is not known to mean that money moved.
    pub fn check_status(&self, row: &Record) -> Result<(), SheetError> {
        let is_known = |cell: &str| BOOKED.get(&key(cell)).is_some() || direction(cell).is_some();
        // A column called `Info` may hold any text.
        match self
            .columns
            .all(Role::Status)
            .find(|column| column.name != "info")
        {
            Some(column) if !row.get(column.index).is_none_or(is_known) => {
                let cause = "is an unknown status: change it to `booked` if the money moved, or else to `pending`";
                Err(self.table.error(row, column.index, cause))
            }
            _ => Ok(()),
        }
    }

    /// Returns false for notes, balances and totals.
    pub fn is_booking(&self, row: &Record) -> bool {
        let label = |cell: &str| LABELS.get(&key(cell));
        let date = row.get(self.date.index);
        let has_amount = self
            .amounts
            .iter()
            .any(|column| row.get(column.index).is_some());
        let starts_as_total = |cell: &str| {
            words(cell)
                .first()
                .is_some_and(|word| LABELS.get(word) == Some(Label::Total))
        };
        let is_balance = |cell: &str| matches!(label(cell), Some(Label::Opening | Label::Closing));
        // `Balance on 31.01.2027` contains a date but is not a booking.
        let day = date
            .filter(|cell| !starts_as_total(cell))
            .and_then(Day::parse);
        if day.is_none() || row.filled().count() == 1 {
            return has_amount
                && !row
                    .filled()
                    .any(|cell| starts_as_total(cell) || is_balance(cell));
        }
        let has_party = [Role::Payer, Role::Party]
            .iter()
            .any(|role| self.columns.cells(row, *role).any(|name| !is_balance(name)));
        let is_one_sided = matches!(self.amounts[..], [only] if only.role != Role::Amount);
        (has_amount || !is_one_sided) && (has_party || !row.filled().any(is_balance))
    }

    pub fn date(&self, row: &Record) -> Result<Date, SheetError> {
        self.date_in(row, self.date)
    }

    pub fn date_in(&self, row: &Record, column: &Column) -> Result<Date, SheetError> {
        let invalid = |cause| self.table.error(row, column.index, cause);
        let day = row
            .get(column.index)
            .and_then(|cell| Day::parse_in(cell, self.requested_order));
        let day =
            day.ok_or_else(|| invalid("is not a valid date such as 2027-01-31 or 31.01.2027"))?;
        day.date(self.order).ok_or_else(|| {
            invalid("may begin with the day or the month, and the other rows do not show which: set `dates`, or \
             export a longer period")
        })
    }

    /// Returns the signed amount.
    pub fn amount(&self, row: &Record) -> Result<Amount<'a>, SheetError> {
        let mut found: Option<(Number, &Column, String)> = None;
        for &column in &self.amounts {
            let Some((number, label)) = self.marks.read(self.table, row, column.index)? else {
                continue;
            };
            match found {
                Some(_) if number == Number::ZERO => {}
                Some((other, ..)) if other != Number::ZERO => {
                    return Err(self.table.error(
                        row,
                        column.index,
                        "is in the same row as a credit: a row must have only one amount",
                    ));
                }
                _ => found = Some((number, column, label)),
            }
        }
        let invalid = |column: &Column| {
            self.table.error(
                row,
                column.index,
                "is not a valid amount such as -1234.50 or 1.234,50 €",
            )
        };
        let (number, column, label) = found.ok_or_else(|| invalid(self.amounts[0]))?;
        let in_cell = direction(&label);
        let named = parse_currency(&label);
        if !label.is_empty() && in_cell.is_none() && named.is_none() {
            return Err(invalid(column));
        }
        let is_negated = match column.role {
            Role::Debit => !self.debits_are_signed,
            Role::Credit => false,
            _ if column.is_inverted => {
                // A mark for credits may be in a column without a header. Elsewhere, `CR` may be a country.
                let mut cells = row.cells.iter().enumerate();
                let is_marked = cells.any(|(index, cell)| {
                    self.table.header.get(index).is_none() && cell.eq_ignore_ascii_case("CR")
                });
                let is_credit =
                    is_marked || in_cell.or(self.direction(row)?) == Some(Direction::In);
                number < Number::ZERO || !is_credit
            }
            _ => number > Number::ZERO && in_cell.or(self.direction(row)?) == Some(Direction::Out),
        };
        Ok(Amount {
            number: if is_negated { -number } else { number },
            column,
            named,
        })
    }

    fn direction(&self, row: &Record) -> Result<Option<Direction>, SheetError> {
        let Some(column) = self.direction else {
            return Ok(None);
        };
        let unknown = || {
            self.table.error(
                row,
                column,
                "is not a valid direction: enter `credit` or `debit`",
            )
        };
        let cell = row.cells.get(column).and_then(|cell| direction(cell));
        cell.map(Some).ok_or_else(unknown)
    }
}
