//! Parsing of numbers and currencies in locale-specific formats.

use super::{Record, SheetError, Table};
use crate::{Currency, Number};
use holdfast_tabular::{Mark, Numeral, is_gap, is_minus};
use rust_decimal::Decimal;

/// Currency symbols and names, in lower case, with the currencies that each can denote.
const SIGNS: [(&[&str], &str); 10] = [
    (&["€", "euro", "euros"], "EUR"),
    (&["£"], "GBP"),
    (&["$"], "USD CAD AUD NZD SGD HKD MXN"),
    (&["us$", "$us"], "USD"),
    (&["¥", "￥"], "JPY CNY"),
    (&["fr", "sfr"], "CHF"),
    (&["kr"], "DKK NOK SEK ISK"),
    (&["zł"], "PLN"),
    (&["kč"], "CZK"),
    (&["₹"], "INR"),
];

/// The non-empty set of currencies that a symbol can denote.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Currencies(Vec<Currency>);

impl Currencies {
    /// Parses a code such as `EUR`, or a symbol such as `$`.
    pub fn of_sign(sign: &str) -> Option<Currencies> {
        let sign = sign.trim_end_matches('.').to_lowercase();
        let known = SIGNS
            .iter()
            .find(|(signs, _)| signs.contains(&sign.as_str()));
        let codes = known.map_or(sign.as_str(), |(_, codes)| codes).split(' ');
        let currencies: Result<_, _> = codes.map(str::parse).collect();
        currencies.ok().map(Currencies)
    }

    /// Splits a header such as `Price (EUR)` or `Preis/€` into the remaining text and the currency.
    pub fn split_off(header: &str) -> (String, Option<Currencies>) {
        let is_sign = |c: char| "€£$¥₹".contains(c);
        let mut rest = String::new();
        let mut found = None;
        for part in header.split_inclusive(|c: char| !c.is_alphabetic()) {
            let word = part.trim_end_matches(|c: char| !c.is_alphabetic());
            let sign = part.rmatches(is_sign).next().and_then(Currencies::of_sign);
            match Currencies::of_sign(word) {
                Some(named) => {
                    found = Some(named);
                    rest += &part[word.len()..];
                }
                None => {
                    found = found.or(sign);
                    rest += part;
                }
            }
        }
        (rest, found)
    }

    /// Returns the intersection of the two sets, or `None` if it is empty.
    pub fn and(&self, other: &Currencies) -> Option<Currencies> {
        let both: Vec<_> = self
            .0
            .iter()
            .copied()
            .filter(|currency| other.0.contains(currency))
            .collect();
        (!both.is_empty()).then_some(Currencies(both))
    }

    /// Returns whether the symbol can denote `currency`.
    pub fn allows(&self, currency: Currency) -> bool {
        self.0.contains(&currency)
    }

    /// Returns the currency, if only one is possible.
    pub fn only(&self) -> Option<Currency> {
        (self.0.len() == 1).then(|| self.0[0])
    }
}

/// A numeric cell whose decimal mark may be ambiguous.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Figure {
    with_point: Option<Number>,
    with_comma: Option<Number>,
    /// The text around the number, such as `%`, `EUR` or `hours`.
    pub label: String,
}

impl Figure {
    /// Parses a cell such as `1.234,50 €`, `(12.00)`, `12,50-` or `19 %`.
    pub fn parse(cell: &str) -> Option<Figure> {
        let numeral = Numeral::parse(cell)?;
        let factor = power_of_ten(numeral.exponent())?;
        let read = |mark| {
            let mantissa: Number = numeral.mantissa(mark)?.parse().ok()?;
            Some(Number(mantissa.0.checked_mul(factor)?))
        };
        let figure = Figure {
            with_point: read(Mark::Point),
            with_comma: read(Mark::Comma),
            label: numeral.label().collect(),
        };
        figure.with_point.or(figure.with_comma).map(|_| figure)
    }

    /// Returns the number, if the cell has this decimal mark or none.
    pub fn with_mark(&self, mark: Mark) -> Option<Number> {
        match mark {
            Mark::Point => self.with_point,
            Mark::Comma => self.with_comma,
        }
    }

    /// Returns the decimal mark, if only one yields a valid number.
    fn mark(&self) -> Option<Mark> {
        match (self.with_point, self.with_comma) {
            (Some(_), None) => Some(Mark::Point),
            (None, Some(_)) => Some(Mark::Comma),
            _ => None,
        }
    }

    /// Returns the number. `usual` is used only if the two marks yield different values.
    pub fn value(&self, usual: Option<Mark>) -> Option<Number> {
        match self.mark().or(usual) {
            Some(mark) => self.with_mark(mark),
            None => self
                .with_point
                .filter(|_| self.with_point == self.with_comma),
        }
    }
}

fn power_of_ten(exponent: i16) -> Option<Decimal> {
    let size = u32::from(exponent.unsigned_abs());
    if exponent < 0 {
        return Decimal::try_new(1, size).ok();
    }
    10_i64.checked_pow(size).map(Decimal::from)
}

/// The decimal mark of each numeric column: the one its cells use consistently, or else that of the whole file.
pub struct Marks {
    columns: Vec<(usize, Option<Mark>)>,
    /// The mark that is consistent with all cells, if any.
    pub of_file: Option<Mark>,
    requested: Option<Mark>,
}

impl Marks {
    /// Detects the decimal marks of `columns`.
    pub fn of(table: &Table, columns: impl IntoIterator<Item = usize>) -> Marks {
        let seen = |column| {
            let marks = table
                .column(column)
                .filter_map(|cell| Figure::parse(cell)?.mark());
            (column, marks.collect::<Vec<Mark>>())
        };
        let agreed = |marks: &[Mark]| {
            marks
                .first()
                .copied()
                .filter(|first| marks.iter().all(|mark| mark == first))
        };
        let seen: Vec<(usize, Vec<Mark>)> = columns.into_iter().map(seen).collect();
        let all: Vec<Mark> = seen.iter().flat_map(|(_, marks)| marks).copied().collect();
        let of_file = agreed(&all);
        let columns = seen
            .iter()
            .map(|(column, marks)| (*column, agreed(marks).or(of_file)));
        Marks {
            columns: columns.collect(),
            of_file,
            requested: None,
        }
    }

    /// Requires every cell to use the `requested` mark, if given.
    #[must_use]
    pub fn requiring(self, requested: Option<Mark>) -> Marks {
        Marks { requested, ..self }
    }

    /// Parses a cell into its number and label. Returns `None` for an empty cell.
    pub fn read(
        &self,
        table: &Table,
        row: &Record,
        column: usize,
    ) -> Result<Option<(Number, String)>, SheetError> {
        let Some(cell) = row.get(column) else {
            return Ok(None);
        };
        let Some(figure) = Figure::parse(cell) else {
            // The accounting format shows 0 as `€ -`.
            let sign = cell.replace(|c| is_minus(c) || is_gap(c), "");
            if cell.contains(is_minus) && Currencies::of_sign(&sign).is_some() {
                return Ok(Some((Number::ZERO, sign)));
            }
            return Err(table.error(
                row,
                column,
                "is not a valid number, such as 1234.50 or 1.234,50",
            ));
        };
        if let Some(mark) = self.requested {
            let cause = "does not use the decimal mark set by `decimal`";
            let number = figure.with_mark(mark);
            let number = number.ok_or_else(|| table.error(row, column, cause))?;
            return Ok(Some((number, figure.label)));
        }

        let usual = self.columns.iter().find(|(own, _)| *own == column);
        let Some(number) = figure.value(usual.and_then(|(_, mark)| *mark)) else {
            let both = [figure.with_point, figure.with_comma].map(Option::unwrap_or_default);
            let (small, large) = if both[0].0.abs() < both[1].0.abs() {
                (both[0], both[1])
            } else {
                (both[1], both[0])
            };
            let cause = format!(
                "may have a decimal mark or a thousands separator, and the other cells do not resolve the ambiguity: \
                 write {small}0 or {large}"
            );
            return Err(table.error(row, column, cause));
        };
        Ok(Some((number, figure.label)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(cell: &str, usual: Option<Mark>) -> Option<String> {
        let figure = Figure::parse(cell)?;
        Some(format!("{}{}", figure.value(usual)?, figure.label))
    }

    #[test]
    fn unambiguous_numbers_parse_without_a_decimal_mark_hint() {
        for (cell, expected) in [
            ("1234", "1234"),
            ("1,234.50", "1234.50"),
            ("1.234,50 €", "1234.50€"),
            ("1\u{202F}234,567", "1234.567"),
            ("Fr. 1'234.–", "1234Fr."),
            ("12,34,567.00", "1234567.00"),
            ("1.234.567", "1234567"),
            ("0,125", "0.125"),
            ("1234.567", "1234.567"),
            (".5", "0.5"),
            ("1.25E+01", "12.50"),
            ("-5e-2 EUR", "-0.05EUR"),
            ("($12.00)", "-12.00$"),
            ("12,50-", "-12.50"),
            ("− EUR 3", "-3EUR"),
            ("+19 %", "19%"),
            ("2,5 m2", "2.5m2"),
        ] {
            assert_eq!(read(cell, None).as_deref(), Some(expected), "{cell}");
        }
    }

    #[test]
    fn ambiguous_thousands_separator_requires_a_decimal_mark_hint() {
        assert_eq!(read("1,234", None), None);
        assert_eq!(read("1,234", Some(Mark::Point)).as_deref(), Some("1234"));
        assert_eq!(read("1,234", Some(Mark::Comma)).as_deref(), Some("1.234"));
    }

    #[test]
    fn non_numeric_cells_are_rejected() {
        for cell in [
            "n/a",
            "1.2.3",
            "31.01.2027",
            "12 34",
            "--5",
            "1,23,4",
            "2027-01-31",
        ] {
            assert_eq!(read(cell, Some(Mark::Point)), None, "{cell}");
        }
    }
}
