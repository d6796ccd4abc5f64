//! Checks a spreadsheet's totals against its lines, and applies a VAT rate stated only in the totals to the lines.

use super::{
    MAX_RATE, Reader, Row,
    columns::cell,
    layout::{Sum, marks_tax_included},
    line_total, rate,
};
use crate::Prices;
use holdfast_money::{
    Number, rounded,
    table::{Figure, Record, SheetError},
};
use holdfast_tabular::Mark;
use rust_decimal::Decimal;
use std::collections::BTreeMap;

/// A summary row with its values.
struct Stated<'a> {
    record: &'a Record,
    sum: Sum,
    /// The column and the amount.
    amount: Option<(usize, Decimal)>,
    rate: Option<Decimal>,
}

/// The sums over a range of lines.
#[derive(Clone, Copy, Default)]
struct Sums {
    /// The sum of the line amounts as entered, net or gross.
    amount: Decimal,
    /// The minimum and maximum VAT. They differ if a rate is a word such as `reduced`.
    tax: [Decimal; 2],
    lines: i64,
    lines_without_rate: i64,
}

impl Sums {
    fn of(row: &Row, prices: Prices) -> Option<Sums> {
        let amount = line_total(row, row.price?)?;
        // The bound keeps every sum within a `Decimal`.
        if amount.abs() > holdfast_money::MAX_AMOUNT.into() {
            return None;
        }
        let rates = rate(row).map_or([Decimal::ZERO, MAX_RATE.into()], |rate| [rate; 2]);
        let [left, other] = rates.map(|rate| tax_of(amount, rate, prices).unwrap_or_default());
        Some(Sums {
            amount,
            tax: [left.min(other), left.max(other)],
            lines: 1,
            lines_without_rate: row.tax.is_none().into(),
        })
    }

    /// Adds other sums, or subtracts them if `sign` is -1.
    fn plus(self, other: Sums, sign: i64) -> Sums {
        let factor = Decimal::from(sign);
        Sums {
            amount: self.amount + other.amount * factor,
            tax: [0, 1].map(|end| self.tax[end] + other.tax[end] * factor),
            lines: self.lines + other.lines * sign,
            lines_without_rate: self.lines_without_rate + other.lines_without_rate * sign,
        }
    }

    /// Returns whether these sums match a stated amount, allowing for per-line rounding.
    fn give(self, sum: Sum, stated: Decimal, prices: Prices, decimals: u32) -> bool {
        let slack = Decimal::new(5 * (self.lines + 1), decimals + 1);
        let within = |[low, high]: [Decimal; 2]| (low - slack..=high + slack).contains(&stated);
        let taxed = |range| self.lines_without_rate == 0 && within(range);
        let (amount, [low, high]) = (self.amount, self.tax);
        let (net, gross) = match prices {
            Prices::Net => (within([amount; 2]), taxed([amount + low, amount + high])),
            Prices::Gross => (taxed([amount - high, amount - low]), within([amount; 2])),
        };
        match sum {
            Sum::Net => net,
            Sum::Gross => gross,
            Sum::Either => net || gross,
            Sum::Tax => taxed(self.tax),
        }
    }
}

/// Returns the VAT on a net amount, or in a gross one.
pub(super) fn tax_of(amount: Decimal, rate: Decimal, prices: Prices) -> Option<Decimal> {
    let divisor = match prices {
        Prices::Net => Decimal::ONE_HUNDRED,
        Prices::Gross => Decimal::ONE_HUNDRED + rate,
    };
    amount.checked_mul(rate)?.checked_div(divisor)
}

/// Reads the number before a `%`.
fn percentage(text: &str) -> Option<Decimal> {
    let before = text.split_once('%')?.0.trim_end();
    let start = before.trim_end_matches(|c: char| c.is_ascii_digit() || c == '.' || c == ',');
    let digits = before[start.len()..].trim_start_matches(['.', ',']);
    let rate: Number = digits.replace(',', ".").parse().ok()?;
    (rate <= 100.into()).then(|| rate.trimmed().0)
}

impl Reader<'_> {
    /// Checks the summary rows. Returns whether prices are net or gross, if `prices` or these rows determine it.
    pub(super) fn check_totals(
        &self,
        closings: &[(&Record, Sum)],
        rows: &mut [Row],
        prices: Option<Prices>,
    ) -> Result<Option<Prices>, SheetError> {
        let stated = closings
            .iter()
            .map(|(record, sum)| self.stated(record, *sum));
        let stated = stated.collect::<Result<Vec<_>, _>>()?;
        carry_rate(&stated, rows)?;
        let is_remark = |total: &Stated| {
            total.sum == Sum::Tax && total.amount.is_none() && marks_tax_included(total.record)
        };
        let prices = prices.or(stated.iter().any(is_remark).then_some(Prices::Gross));
        match (
            self.compare(&stated, rows, prices.unwrap_or(Prices::Net)),
            prices,
        ) {
            (Ok(()), _) => Ok(prices),
            (Err(_), None) if self.compare(&stated, rows, Prices::Gross).is_ok() => {
                Ok(Some(Prices::Gross))
            }
            (Err(error), _) => Err(error),
        }
    }

    fn stated<'r>(&self, record: &'r Record, sum: Sum) -> Result<Stated<'r>, SheetError> {
        let columns = self.columns;
        let of_tax = if sum == Sum::Tax {
            &columns.tax_amount
        } else {
            &None
        };
        let holds_amount = |text: &str| {
            !text.contains('%')
                && Figure::parse(text)
                    .and_then(|figure| figure.value(Some(Mark::Point)))
                    .is_some()
        };
        let column = [&columns.total, of_tax, &columns.price]
            .into_iter()
            .find(|column| cell(record, column).is_some_and(holds_amount));
        let amount = match column {
            Some(Some(column)) => {
                let read = self.marks.read(self.table, record, column.index)?;
                read.map(|(number, _)| (column.index, number.0))
            }
            _ => None,
        };
        let is_about_tax = matches!(sum, Sum::Tax | Sum::Gross | Sum::Net);
        Ok(Stated {
            record,
            sum,
            amount,
            rate: record
                .filled()
                .find_map(percentage)
                .filter(|_| is_about_tax),
        })
    }

    /// Compares each stated amount with the sum of its section, of the lines above it, of all lines, and of the lines of its rate.
    fn compare(&self, stated: &[Stated], rows: &[Row], prices: Prices) -> Result<(), SheetError> {
        let mut running = vec![Sums::default()];
        let mut by_rate: BTreeMap<Option<Decimal>, Sums> = BTreeMap::new();
        for (at, row) in rows.iter().enumerate() {
            // A product's price may exist only in the catalog.
            let Some(sums) = Sums::of(row, prices) else {
                return Ok(());
            };
            running.push(running[at].plus(sums, 1));
            let of_rate = by_rate.entry(rate(row)).or_default();
            *of_rate = of_rate.plus(sums, 1);
        }
        let all = running[rows.len()];
        let decimals = self.decimals();
        let mut start = 0;
        let mut end = 0;
        for total in stated {
            let above = rows.partition_point(|row| row.row < total.record.number);
            if above > end {
                start = end;
                end = above;
            }
            let Some((column, amount)) = total.amount else {
                continue;
            };
            let of_rate = total
                .rate
                .and_then(|_| by_rate.get(&total.rate).or(by_rate.get(&None)));
            let mut candidates = vec![running[end].plus(running[start], -1), running[end], all];
            // A template may list a rate that no line has.
            candidates.extend(total.rate.map(|_| of_rate.copied().unwrap_or_default()));
            if candidates
                .iter()
                .any(|sums| sums.give(total.sum, amount, prices, decimals))
            {
                continue;
            }
            let lines = rounded(all.amount, decimals);
            let cause = match (all.lines_without_rate, total.sum) {
                (0, Sum::Tax) => {
                    "does not match the VAT of the lines: correct it or their rates".to_owned()
                }
                (_, Sum::Tax) => {
                    "is VAT at a rate that the lines do not state: add a column `VAT %`".to_owned()
                }
                (0, _) => format!(
                    "does not match the lines, which add up to {lines}: correct them, or remove this row"
                ),
                _ => format!(
                    "does not match the lines, which add up to {lines}: correct them, add a column `VAT %`, or remove this row"
                ),
            };
            return Err(self.table.error(total.record, column, cause));
        }
        Ok(())
    }
}

/// Applies the summary rows' rate to lines that have none. Fails if it is ambiguous which lines the rate applies to.
fn carry_rate(stated: &[Stated], rows: &mut [Row]) -> Result<(), SheetError> {
    // A template may list rates that it does not use.
    let is_unused = |total: &Stated| {
        total.amount.is_some_and(|(_, amount)| amount.is_zero())
            && total.rate != Some(Decimal::ZERO)
    };
    let used = stated.iter().filter(|total| !is_unused(total));
    let rates: Vec<_> = used
        .filter_map(|total| Some((total.record.number, total.rate?)))
        .collect();
    let Some(&(row, first)) = rates.first() else {
        return Ok(());
    };
    if rows.iter().all(|row| row.tax.is_some()) {
        return Ok(());
    }
    if rows.iter().any(|row| row.tax.is_some()) || rates.iter().any(|(_, rate)| *rate != first) {
        let cause = "the totals do not show which lines have this rate: give each line its rate in a column `VAT %`";
        return Err(SheetError::of_row(row, cause));
    }
    for row in rows {
        row.tax = Some(first.to_string());
    }
    Ok(())
}
