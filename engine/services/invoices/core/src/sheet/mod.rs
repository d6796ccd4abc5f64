//! Reads invoice lines from a CSV or xlsx spreadsheet.

mod columns;
mod layout;
mod quantities;
mod rates;
mod totals;

use crate::Prices;
use columns::{Column, Columns, cell};
use holdfast_money::{
    Currency, Number, rounded,
    table::{Currencies, Figure, Marks, Record, Shape, SheetError, Table},
};
use holdfast_tabular::{Mark, Options};
use layout::Layout;
use rust_decimal::Decimal;

/// The maximum number of lines in a sheet.
pub const MAX_ROWS: usize = 10_000;
/// An upper bound on any country's VAT rate, in percent. Distinguishes a rate from a fraction or an amount.
const MAX_RATE: i64 = 30;
/// The maximum decimal places of a price derived from a line total.
const MAX_PRICE_DECIMALS: u32 = 10;

const SHAPE: Shape = Shape {
    score: Columns::score,
    missing: Columns::missing,
    header: "a row that names the columns, such as `Name,Quantity,Price,VAT`",
    max_lines: MAX_ROWS,
    charset: holdfast_text::Charset::Detect,
};

/// An invoice line as read from a sheet.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Row {
    /// The 1-based row number in the spreadsheet.
    pub row: usize,
    /// The item name. Falls back to the description if the row has no name.
    pub name: Option<String>,
    /// The item description.
    pub description: Option<String>,
    /// The product id.
    pub product: Option<String>,
    /// The quantity. Defaults to 1.
    pub quantity: Number,
    /// The unit as written. [`unit_code`](crate::unit_code) maps it to a code.
    pub unit: Option<String>,
    /// The unit price.
    pub price: Option<Number>,
    /// The VAT: a rate in percent such as `19` or `5.5`, or a word such as `reduced`.
    pub tax: Option<String>,
    /// A discount in percent.
    pub discount_percent: Option<Number>,
    /// A discount on the whole line, in major currency units.
    pub discount_amount: Option<Number>,
}

/// The lines of a spreadsheet, and the properties common to all of them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sheet {
    /// The lines. There is at least one.
    pub rows: Vec<Row>,
    /// Whether prices are net or gross, if the headers or totals determine it.
    pub prices: Option<Prices>,
    /// The currency, if headers or cells identify one unambiguously.
    pub currency: Option<Currency>,
    /// The headers of unused columns.
    pub ignored: Vec<String>,
}

/// The reason why a line's total cannot be used.
#[derive(Debug, thiserror::Error)]
enum TotalError {
    #[error("includes VAT, but the prices do not: enter the price")]
    IncludesTax,
    #[error("does not correspond to any unit price at this quantity: enter the price")]
    NoUnitPrice,
    #[error("cannot be checked: the line amount is too large")]
    TooLarge,
    #[error(
        "differs from {quantity} × {price}{}, which is {expected}: correct one of them",
        if *has_discount { " less the discount" } else { "" }
    )]
    Mismatch {
        quantity: Number,
        price: Number,
        has_discount: bool,
        expected: Decimal,
    },
}

/// Reads the lines of an invoice from CSV. The crate's README lists the headers and spellings.
///
/// # Errors
/// The file is not a table of invoice lines, a cell is invalid or ambiguous, or a total does not match the lines.
pub fn read(bytes: &[u8]) -> Result<Sheet, SheetError> {
    read_with(bytes, &Options::default())
}

/// Like [`read`], with options that override detection.
///
/// # Errors
/// The same as [`read`], or the file contradicts an option.
pub fn read_with(bytes: &[u8], options: &Options) -> Result<Sheet, SheetError> {
    let table = Table::read(bytes, &SHAPE, options)?;
    let columns = Columns::of(&table)?;
    let mut reader = Reader {
        table: &table,
        columns: &columns,
        marks: Marks::of(&table, columns.numeric().map(|column| column.index))
            .requiring(options.decimal),
        currencies: None,
        totals_add_tax: false,
    };
    for column in columns.numeric() {
        if let Some(named) = &column.currencies {
            reader.note_currency(&table.header, column, named)?;
        }
    }
    let layout = Layout::of(&table, &columns)?;
    reader.reject_unknown_quantities(&layout.lines)?;
    let rows = layout.lines.iter().map(|record| reader.row(record));
    let mut rows = rows.collect::<Result<Vec<Row>, _>>()?;
    if rows.is_empty() {
        let cause = "no lines follow this header: add a row for each item";
        return Err(SheetError::of_row(table.header.number, cause));
    }
    if rows.len() > MAX_ROWS {
        return Err(SHAPE.too_long());
    }
    reader.reject_tax_amounts(&layout.lines, &rows)?;
    let (of_price, of_total) = reader.stated_prices();
    let proven = reader.totals_add_tax.then_some(Prices::Net);
    let prices = of_price.or(proven).or(of_total);
    let prices = reader.check_totals(&layout.closings, &mut rows, prices)?;
    let unused = (0..table.header.cells.len())
        .filter(|index| columns.all().all(|used| used.index != *index));
    let ignored: Vec<_> = unused
        .filter_map(|index| table.header.get(index))
        .map(str::to_owned)
        .collect();
    options.check_used(&ignored)?;
    Ok(Sheet {
        rows,
        prices,
        currency: reader.currency(),
        ignored,
    })
}

struct Reader<'a> {
    table: &'a Table,
    columns: &'a Columns,
    marks: Marks,
    /// The currencies consistent with all symbols seen so far.
    currencies: Option<Currencies>,
    /// Whether a line total has been found to equal quantity × price plus VAT.
    totals_add_tax: bool,
}

impl Reader<'_> {
    fn row(&mut self, record: &Record) -> Result<Row, SheetError> {
        let columns = self.columns;
        let text = |column| cell(record, column).map(str::to_owned);
        let (name, description) = match (text(&columns.name), text(&columns.description)) {
            (None, description) => (description, None),
            both => both,
        };
        if let (Some(column), Some(sign)) = (&columns.currency, cell(record, &columns.currency)) {
            // Some programs write `Euro - EUR`.
            self.note_sign(record, column, sign.rsplit(" - ").next().unwrap_or(sign))?;
        }
        let (quantity, unit) = self.quantity(record)?;
        let mut row = Row {
            row: record.number,
            name,
            description,
            product: text(&columns.product),
            quantity,
            unit: text(&columns.unit).or(unit),
            price: self.money(record, &columns.price)?,
            tax: self.tax(record)?,
            discount_percent: None,
            discount_amount: self.money(record, &columns.discount_amount)?.and_then(size),
        };
        if row.name.is_none() && row.product.is_none() {
            return Err(SheetError::of_row(
                row.row,
                "the line has no name: enter a name, or the id of a product",
            ));
        }
        self.divide_price(record, &mut row)?;
        let total = self.money(record, &columns.total)?;
        if let Some(column) = &columns.discount {
            row = self.with_discount(record, column, row, total)?;
        }
        if row.price.is_some() {
            self.derive_rate(record, &mut row)?;
        }
        if let (Some(column), Some(total)) = (&columns.total, total) {
            self.apply_total(&mut row, total)
                .map_err(|cause| self.table.error(record, column.index, cause.to_string()))?;
        }
        self.derive_rate(record, &mut row)?;
        match columns.price.as_ref().or(columns.total.as_ref()) {
            Some(column) if row.price.is_none() && row.product.is_none() => Err(self.table.error(
                record,
                column.index,
                "is not a valid price: enter a price, or 0 for a free item",
            )),
            _ => Ok(row),
        }
    }

    fn money(
        &mut self,
        record: &Record,
        column: &Option<Column>,
    ) -> Result<Option<Number>, SheetError> {
        let Some(column) = column else {
            return Ok(None);
        };
        let Some((number, label)) = self.marks.read(self.table, record, column.index)? else {
            return Ok(None);
        };
        if !label.is_empty() {
            self.note_sign(record, column, &label)?;
        }
        Ok(Some(number))
    }

    fn note_sign(
        &mut self,
        record: &Record,
        column: &Column,
        sign: &str,
    ) -> Result<(), SheetError> {
        let Some(named) = Currencies::of_sign(sign) else {
            let cause =
                "is not a valid amount such as 1234.50 or 1.234,50 €, or a currency such as EUR";
            return Err(self.table.error(record, column.index, cause));
        };
        self.note_currency(record, column, &named)
    }

    fn note_currency(
        &mut self,
        record: &Record,
        column: &Column,
        named: &Currencies,
    ) -> Result<(), SheetError> {
        let Some(both) = self.currencies.as_ref().unwrap_or(named).and(named) else {
            let cause =
                "has a different currency than the preceding cells: an invoice can have only one";
            return Err(self.table.error(record, column.index, cause));
        };
        self.currencies = Some(both);
        Ok(())
    }

    fn currency(&self) -> Option<Currency> {
        self.currencies.as_ref()?.only()
    }

    fn tax(&self, record: &Record) -> Result<Option<String>, SheetError> {
        let (Some(column), Some(text)) = (&self.columns.tax, cell(record, &self.columns.tax))
        else {
            return Ok(None);
        };
        let Some(figure) = Figure::parse(text) else {
            return Ok(Some(text.to_owned()));
        };
        // A rate never has a thousands separator, so the smaller interpretation is correct.
        let readings = [Mark::Point, Mark::Comma].map(|mark| figure.value(Some(mark)));
        let number = readings.into_iter().flatten().min().unwrap_or_default();
        let rate = match figure.label.as_str() {
            "%" => Some(number),
            // The parentheses in `Standard (19 %)` do not denote a negative number.
            label if label.contains('%') => Some(Number(number.0.abs())),
            "" => [number.share(100, 1, 6), Some(number)]
                .into_iter()
                .flatten()
                .find(|rate| *rate <= MAX_RATE.into()),
            label if Currencies::of_sign(label).is_some() => None,
            _ => return Ok(Some(text.to_owned())),
        };
        match rate.filter(|rate| (Number::ZERO..=100.into()).contains(rate)) {
            Some(rate) => Ok(Some(rate.trimmed().to_string())),
            None => {
                let cause = "is not a valid rate such as 19 %: if the column contains amounts, name it `VAT amount`";
                Err(self.table.error(record, column.index, cause))
            }
        }
    }

    /// Adds the discount to a row. If it is ambiguous, picks the interpretation that yields the line total.
    fn with_discount(
        &mut self,
        record: &Record,
        column: &Column,
        row: Row,
        total: Option<Number>,
    ) -> Result<Row, SheetError> {
        let figure = self.marks.read(self.table, record, column.index)?;
        let Some((number, label)) = figure.and_then(|(number, label)| Some((size(number)?, label)))
        else {
            return Ok(row);
        };
        // An amount column next to a percentage column repeats the same discount.
        let percent = |percent| Row {
            discount_percent: Some(percent),
            discount_amount: None,
            ..row.clone()
        };
        let amount = Row {
            discount_amount: Some(number),
            ..row.clone()
        };
        let mut readings = vec![percent(number)];
        if label.is_empty() {
            let fraction = number.share(100, 1, 6).filter(|_| number < Number::ONE);
            readings.extend(fraction.map(percent));
            readings.extend((!column.is_percent).then_some(amount));
        } else if label != "%" {
            self.note_sign(record, column, &label)?;
            readings = vec![amount];
        }
        readings.retain(|row| {
            row.discount_percent
                .is_none_or(|percent| percent <= 100.into())
        });
        if readings.len() > 1
            && let Some(fitting) = readings
                .iter()
                .find(|row| total.is_some_and(|total| self.fit(row, total).is_some()))
        {
            return Ok(fitting.clone());
        }
        let cause = match (readings.len(), column.is_percent) {
            (1, _) => return Ok(readings.remove(0)),
            (0, _) => {
                "is more than 100 %: enter a percentage up to 100, or an amount with its currency"
            }
            (_, true) => "may be a percentage or a fraction: add a percent sign, such as 10 %",
            (_, false) => {
                "may be a percentage or an amount: name the column `Discount %` or `Discount amount`"
            }
        };
        Err(self.table.error(record, column.index, cause))
    }

    /// Checks a line's total against its price, or derives the price from it.
    fn apply_total(&mut self, row: &mut Row, total: Number) -> Result<(), TotalError> {
        let decimals = self.decimals();
        let Some(price) = row.price else {
            if self.must_add_tax() {
                return Err(TotalError::IncludesTax);
            }
            let price = price_for(row, total, decimals);
            row.price = Some(price.ok_or(TotalError::NoUnitPrice)?);
            return Ok(());
        };
        let expected = line_total(row, price).ok_or(TotalError::TooLarge)?;
        match self.fit(row, total) {
            Some(Prices::Gross) => self.totals_add_tax = true,
            Some(Prices::Net) => {}
            None if self.must_add_tax() && rate(row).is_none() => {}
            None => {
                return Err(TotalError::Mismatch {
                    quantity: row.quantity,
                    price,
                    has_discount: row.discount_percent.or(row.discount_amount).is_some(),
                    expected: rounded(expected, decimals),
                });
            }
        }
        Ok(())
    }

    /// Returns `Net` if `total` matches the row, and `Gross` if it matches the row plus VAT.
    fn fit(&self, row: &Row, total: Number) -> Option<Prices> {
        let expected = line_total(row, row.price?)?;
        let is_within = |expected: Decimal, minor_units| {
            let difference = expected.checked_sub(total.0);
            difference.is_some_and(|difference| {
                difference.abs() < Decimal::new(minor_units, self.decimals())
            })
        };
        if is_within(expected, 1) {
            return Some(Prices::Net);
        }
        let with_tax = expected.checked_mul(Decimal::ONE + rate(row)? / Decimal::ONE_HUNDRED)?;
        let (price, total) = self.stated_prices();
        let may_add_tax = price != Some(Prices::Gross) && total != Some(Prices::Net);
        // The sheet may have rounded twice: before and after the VAT.
        (may_add_tax && is_within(with_tax, 2)).then_some(Prices::Gross)
    }

    /// Returns whether the price and the total are net or gross, if their headers specify it.
    fn stated_prices(&self) -> (Option<Prices>, Option<Prices>) {
        let stated = |column: &Option<Column>| column.as_ref()?.prices;
        (stated(&self.columns.price), stated(&self.columns.total))
    }

    fn must_add_tax(&self) -> bool {
        self.totals_add_tax || self.stated_prices() == (Some(Prices::Net), Some(Prices::Gross))
    }

    fn decimals(&self) -> u32 {
        self.currency().unwrap_or(Currency::EUR).exponent()
    }
}

/// Returns the absolute value of a discount, which some sheets write as a negative number, or `None` for 0.
fn size(discount: Number) -> Option<Number> {
    (discount != Number::ZERO).then(|| Number(discount.0.abs()))
}

fn rate(row: &Row) -> Option<Decimal> {
    let rate: Number = row.tax.as_ref()?.parse().ok()?;
    Some(rate.0)
}

/// Returns the fraction of a line's amount that remains after its percentage discount.
fn remaining_fraction(row: &Row) -> Decimal {
    Decimal::ONE - row.discount_percent.unwrap_or_default().0 / Decimal::ONE_HUNDRED
}

fn line_total(row: &Row, price: Number) -> Option<Decimal> {
    let amount = row
        .quantity
        .0
        .checked_mul(price.0)?
        .checked_mul(remaining_fraction(row))?;
    amount.checked_sub(row.discount_amount.unwrap_or_default().0)
}

/// Returns the price with the fewest decimal places that yields the line total.
fn price_for(row: &Row, total: Number, decimals: u32) -> Option<Number> {
    let before = total
        .0
        .checked_add(row.discount_amount.unwrap_or_default().0)?;
    let exact = if before.is_zero() {
        Decimal::ZERO
    } else {
        before.checked_div(row.quantity.0.checked_mul(remaining_fraction(row))?)?
    };
    let mut prices =
        (decimals..=MAX_PRICE_DECIMALS).map(|decimals| Number(rounded(exact, decimals)));
    let target = rounded(total.0, decimals);
    prices.find(|price| {
        line_total(row, *price).is_some_and(|total| rounded(total, decimals) == target)
    })
}
