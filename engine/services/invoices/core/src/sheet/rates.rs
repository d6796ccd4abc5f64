//! Distinguishes VAT rates from VAT amounts.

use super::{Reader, Row, columns::cell, line_total, rate, totals::tax_of};
use crate::Prices;
use holdfast_money::{
    Number,
    table::{Figure, Record, SheetError},
};
use holdfast_tabular::Mark;
use rust_decimal::Decimal;

/// The most common rates in Europe, in tenths of a percent.
const COMMON: [i64; 15] = [
    50, 55, 60, 70, 81, 90, 100, 190, 200, 210, 220, 230, 240, 250, 270,
];
/// The non-integer rates in Europe, in hundredths of a percent.
const BROKEN: [i64; 16] = [
    90, 105, 210, 250, 260, 370, 380, 480, 550, 770, 780, 810, 850, 950, 1350, 2550,
];

impl Reader<'_> {
    /// Returns the common rates that yield this VAT amount for a line.
    fn rates_giving(&self, row: &Row, tax: Number, prices: Prices) -> Vec<Decimal> {
        let amount = row.price.and_then(|price| line_total(row, price));
        let off = |rate| Some(tax_of(amount?, rate, prices)?.checked_sub(tax.0)?.abs());
        let rates = COMMON
            .into_iter()
            .map(|rate| Decimal::new(rate, 1).normalize());
        let half = Decimal::new(5, self.decimals() + 1);
        rates
            .filter(|rate| off(*rate).is_some_and(|off| off <= half))
            .collect()
    }

    /// Infers a line's missing rate from its VAT amount.
    pub(super) fn derive_rate(&mut self, record: &Record, row: &mut Row) -> Result<(), SheetError> {
        let columns = self.columns;
        let (None, Some(column)) = (&row.tax, &columns.tax_amount) else {
            return Ok(());
        };
        let Some(tax) = self.money(record, &columns.tax_amount)? else {
            return Ok(());
        };
        let (of_price, of_total) = self.stated_prices();
        let prices = of_price.or(of_total.filter(|_| columns.price.is_none()));
        row.tax = match self.rates_giving(row, tax, prices.unwrap_or(Prices::Net))[..] {
            _ if tax == Number::ZERO => Some("0".to_owned()),
            [rate] => Some(rate.to_string()),
            _ => {
                let cause = "does not determine the VAT rate: add a column `VAT %`";
                return Err(self.table.error(record, column.index, cause));
            }
        };
        Ok(())
    }

    /// Rejects unlabelled numbers under a header such as `Tax` if they may be amounts.
    pub(super) fn reject_tax_amounts(
        &self,
        lines: &[&Record],
        rows: &[Row],
    ) -> Result<(), SheetError> {
        let columns = self.columns;
        let is_settled = self.totals_add_tax || columns.tax_amount.is_some();
        let Some(column) = columns
            .tax
            .as_ref()
            .filter(|column| !column.is_percent && !is_settled)
        else {
            return Ok(());
        };
        let has_decimals = |text: &str| text.contains(['.', ',']);
        let mut doubtful = None;
        let mut may_be_amounts = true;
        let cause = "may be a rate or an amount: name the column `VAT %` or `VAT amount`";
        for (record, row) in lines.iter().zip(rows).filter(|(_, row)| row.tax.is_some()) {
            let text = record.get(column.index).unwrap_or_default();
            let bare = Figure::parse(text).filter(|figure| figure.label.is_empty());
            let number = bare.and_then(|figure| figure.value(Some(Mark::Point)));
            let (Some(number), Some(rate)) = (number, rate(row)) else {
                may_be_amounts = false;
                continue;
            };
            if !rate.is_integer() && !BROKEN.iter().any(|known| Decimal::new(*known, 2) == rate) {
                return Err(self.table.error(record, column.index, cause));
            }
            if rate.is_zero() {
                continue;
            }
            let rates = [Prices::Net, Prices::Gross]
                .map(|prices| self.rates_giving(row, number, prices))
                .concat();
            // Amounts would have decimals where the prices have them.
            let is_like_price =
                has_decimals(text) || !cell(record, &columns.price).is_some_and(has_decimals);
            may_be_amounts &= is_like_price && !rates.is_empty();
            if !rates.contains(&rate) {
                doubtful = doubtful.or(Some(record));
            }
        }
        match doubtful.filter(|_| may_be_amounts) {
            Some(record) => Err(self.table.error(record, column.index, cause)),
            None => Ok(()),
        }
    }
}
