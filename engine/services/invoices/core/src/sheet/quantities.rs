//! Reads quantities, and prices quoted for multiple units.

use super::{
    MAX_PRICE_DECIMALS, Reader, Row,
    columns::{Column, cell, holds_no_quantity},
};
use crate::unit_code;
use holdfast_money::{
    Number,
    table::{Figure, Record, SheetError},
};

/// The decimal places kept when converting a duration such as `1:20` to hours.
const HOUR_DECIMALS: u32 = 6;

/// Converts a duration such as `1:30` or `01:30:00` to hours.
fn hours(text: &str) -> Option<Number> {
    let parts = text.trim_end_matches(['h', ' ']).split(':').map(|part| {
        let is_digits = part.bytes().all(|b| b.is_ascii_digit());
        Some((
            i64::from(part.parse::<u32>().ok().filter(|_| is_digits)?),
            part.len(),
        ))
    });
    let seconds = match parts.collect::<Option<Vec<_>>>()?[..] {
        [(hours, _), (minutes @ ..60, 2)] => hours * 3600 + minutes * 60,
        [(hours, _), (minutes @ ..60, 2), (seconds @ ..60, 2)] => {
            hours * 3600 + minutes * 60 + seconds
        }
        _ => return None,
    };
    Number::from(seconds)
        .share(1, 3600, HOUR_DECIMALS)
        .map(Number::trimmed)
}

impl Reader<'_> {
    /// Reads the quantity, and the unit from its cell or header.
    pub(super) fn quantity(&self, record: &Record) -> Result<(Number, Option<String>), SheetError> {
        let Some(column) = &self.columns.quantity else {
            return Ok((Number::ONE, None));
        };
        let (quantity, unit) = self.quantity_in(record, column)?;
        // A line total, if present, verifies that the right column was chosen.
        if cell(record, &self.columns.total).is_none() {
            for other in &self.columns.other_quantities {
                let differs =
                    |(number, _): (Number, _)| number.0.round_dp(2) != quantity.0.round_dp(2);
                if record.get(other.index).is_some()
                    && self.quantity_in(record, other).is_ok_and(differs)
                {
                    let cause = "is a second quantity: keep only one quantity column, or add a column `Total`";
                    return Err(self.table.error(record, other.index, cause));
                }
            }
        }
        Ok((quantity, unit))
    }

    fn quantity_in(
        &self,
        record: &Record,
        column: &Column,
    ) -> Result<(Number, Option<String>), SheetError> {
        let unit = cell(record, &self.columns.unit).or(column.unit.as_deref());
        if unit.is_none_or(|unit| unit_code(unit) == Some("HUR"))
            && let Some(hours) = record.get(column.index).and_then(hours)
        {
            return Ok((hours, Some("hours".to_owned())));
        }
        match self.marks.read(self.table, record, column.index)? {
            None => Ok((Number::ONE, None)),
            Some((number, label)) if label.is_empty() => Ok((number, column.unit.clone())),
            Some((number, label)) if !label.contains(':') && unit_code(&label).is_some() => {
                Ok((number, Some(label)))
            }
            Some(_) => Err(self.table.error(
                record,
                column.index,
                "is not a valid quantity such as 2, 1.5 or 3 hours",
            )),
        }
    }

    /// Rejects a sheet that has no quantity column if an unrecognised column may contain quantities.
    pub(super) fn reject_unknown_quantities(&self, lines: &[&Record]) -> Result<(), SheetError> {
        if self.columns.quantity.is_some() {
            return Ok(());
        }
        let is_quantity = |text: &str| {
            let is_unit = |label: &str| label.is_empty() || unit_code(label).is_some();
            hours(text).is_some()
                || Figure::parse(text).is_some_and(|figure| is_unit(&figure.label))
        };
        let width = lines.iter().map(|line| line.cells.len()).max();
        for index in 0..width.unwrap_or(0) {
            if !self.table.header.get(index).is_some_and(holds_no_quantity)
                && let Some(record) = lines
                    .iter()
                    .find(|line| line.get(index).is_some_and(is_quantity))
            {
                let cause = "may be a quantity: name the column `Quantity`, add a separate quantity column, or remove this one";
                return Err(self.table.error(record, index, cause));
            }
        }
        Ok(())
    }

    /// Converts a price quoted for multiple units to a unit price.
    pub(super) fn divide_price(&self, record: &Record, row: &mut Row) -> Result<(), SheetError> {
        let (Some(column), Some(price)) = (&self.columns.price, row.price) else {
            return Ok(());
        };
        let row_unit = row.unit.as_deref().map_or(Some("C62"), unit_code);
        let is_own =
            |unit: &str| unit.is_empty() || (row_unit.is_some() && unit_code(unit) == row_unit);
        let (index, count) = match (
            &self.columns.price_base,
            cell(record, &self.columns.price_base),
            column.per,
        ) {
            (Some(base), Some(text), per) => {
                let digits = text.trim_start_matches(|c: char| !c.is_ascii_digit());
                let unit =
                    digits.trim_start_matches(|c: char| c.is_ascii_digit() || ".,' ".contains(c));
                let digits = digits[..digits.len() - unit.len()].trim();
                let count = match digits {
                    "" => is_own(text).then_some(1),
                    "1.000" | "1,000" | "1'000" | "1 000" => Some(1000),
                    _ => digits.parse().ok(),
                };
                // Catalogs also use 0, 2 and 3 as codes for powers of ten.
                let is_clear = |count: &i64| {
                    matches!(count, 1 | 4..) && is_own(unit) && per.is_none_or(|per| per == *count)
                };
                (base.index, count.filter(is_clear))
            }
            (_, _, Some(per)) => (
                column.index,
                column.unit.as_deref().is_none_or(is_own).then_some(per),
            ),
            _ => return Ok(()),
        };
        let exact = count.and_then(|count| {
            let unit_price = price.share(1, count, MAX_PRICE_DECIMALS)?;
            (unit_price.0.checked_mul(count.into())? == price.0).then(|| unit_price.trimmed())
        });
        let cause = "does not give an exact unit price: enter the price in a column `Unit price`, and remove this column";
        row.price = Some(exact.ok_or_else(|| self.table.error(record, index, cause))?);
        Ok(())
    }
}
