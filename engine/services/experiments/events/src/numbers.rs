//! Parses event values.

use crate::{
    Decimal, MAX_VALUE, Options,
    cells::{is_missing, quote},
    evidence::{Conflict, Evidence},
};
use holdfast_money::table::{Currencies, Figure};
use holdfast_tabular::Mark;

const TRUE: [&str; 5] = ["true", "yes", "wahr", "vrai", "verdadero"];
const FALSE: [&str; 5] = ["false", "no", "falsch", "faux", "falso"];
/// Powers of ten. Dividing an integer of up to 15 digits by one of them rounds only once.
const POWERS: [f64; 16] = [
    1e0, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11, 1e12, 1e13, 1e14, 1e15,
];

/// The reason why a value is invalid.
#[derive(Debug, thiserror::Error)]
pub enum NumberError {
    #[error("the decimal mark of {} contradicts {conflict}", quote(.cell))]
    ConflictingMark { cell: String, conflict: Conflict },
    #[error("{} is ambiguous, because its separator could be a decimal mark or a thousands separator: set `decimal` to \
             `point` or `comma`", quote(.cell))]
    AmbiguousMark { cell: String },
    #[error("the file contains two currencies, {} and {}: convert all values to one currency", quote(.first), quote(.second))]
    MixedCurrencies { first: String, second: String },
    #[error("{} is out of range (±{MAX_VALUE:e})", quote(.cell))]
    OutOfRange { cell: String },
    #[error("{} is not a valid number: expected a format such as 1234.50 or 1.234,50", quote(.cell))]
    Malformed { cell: String },
}

/// The possible interpretations of a cell.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Reading {
    /// The decimal mark does not matter.
    Whole(f64),
    /// The cell is valid with only one of the decimal marks.
    Marked(f64, Mark),
    /// The two marks give different numbers.
    Open { point: f64, comma: f64 },
}

/// Reads the values of one file.
pub struct Numbers {
    mark: Evidence<Mark>,
    /// The currencies consistent with all rows so far, and the last symbol read.
    currency: Option<(Currencies, String)>,
    /// The first line on which a number such as `1.234` was read without evidence.
    assumed: Option<u64>,
}

impl Numbers {
    pub fn new(options: &Options) -> Numbers {
        let mark = options.decimal.map(|decimal| match decimal {
            Decimal::Point => Mark::Point,
            Decimal::Comma => Mark::Comma,
        });
        Numbers {
            mark: Evidence::new(mark),
            currency: None,
            assumed: None,
        }
    }

    /// Resets all state except the evidence for the decimal mark.
    pub fn restart(&mut self) {
        (self.currency, self.assumed) = (None, None);
    }

    /// Reads a cell. Returns `None` if it is missing.
    #[inline]
    pub fn read(
        &mut self,
        cell: &str,
        line: u64,
        customary: Mark,
    ) -> Result<Option<f64>, NumberError> {
        let reading = match short(cell.as_bytes()) {
            Some(reading) => reading,
            None if is_missing(cell) => return Ok(None),
            None => {
                let (reading, sign) = spelled(cell).ok_or_else(|| no_number(cell))?;
                self.check_currency(&sign)?;
                reading
            }
        };
        let value = match reading {
            Reading::Whole(value) => value,
            Reading::Marked(value, mark) => {
                self.prove(mark, cell, line)?;
                value
            }
            Reading::Open { point, comma } => match self.decide(cell, line, customary)? {
                Mark::Point => point,
                Mark::Comma => comma,
            },
        };
        within_bounds(value, cell).map(Some)
    }

    #[inline]
    fn prove(&mut self, mark: Mark, cell: &str, line: u64) -> Result<(), NumberError> {
        let proved = match self.assumed {
            Some(first) if mark == Mark::Comma => Err(Conflict::AssumedPoint { first }),
            _ => self.mark.prove(mark, line, "decimal"),
        };
        proved.map_err(|conflict| NumberError::ConflictingMark {
            cell: cell.to_owned(),
            conflict,
        })
    }

    fn decide(&mut self, cell: &str, line: u64, customary: Mark) -> Result<Mark, NumberError> {
        if let Some(mark) = self.mark.choice() {
            return Ok(mark);
        }
        // In semicolon-separated files, other importers read 1.250 as 1250.
        if self.mark.is_open() && customary == Mark::Point && cell.parse::<f64>().is_ok() {
            self.assumed.get_or_insert(line);
            return Ok(Mark::Point);
        }
        Err(NumberError::AmbiguousMark {
            cell: cell.to_owned(),
        })
    }

    /// Checks that a currency symbol or code, if present, is consistent with the earlier ones.
    #[inline]
    pub fn check_currency(&mut self, sign: &str) -> Result<(), NumberError> {
        if sign.is_empty() || self.currency.as_ref().is_some_and(|(_, last)| last == sign) {
            return Ok(());
        }
        let Some(named) = currencies(sign) else {
            return Ok(());
        };
        let allowed = match &self.currency {
            None => named,
            Some((before, last)) => {
                before
                    .and(&named)
                    .ok_or_else(|| NumberError::MixedCurrencies {
                        first: last.clone(),
                        second: sign.to_owned(),
                    })?
            }
        };
        self.currency = Some((allowed, sign.to_owned()));
        Ok(())
    }

    /// Describes the assumptions that were made.
    pub fn note(&self) -> Option<String> {
        match (self.mark.proof(), self.assumed) {
            (Some((Mark::Comma, line)), _) => Some(format!(
                "Values are read with a decimal comma, as inferred from line {line}."
            )),
            (None, Some(line)) => Some(format!(
                "The point in the value on line {line} is read as a decimal point: set `decimal` to `comma` if it is a \
                 thousands separator."
            )),
            _ => None,
        }
    }
}

/// Parses a JSON number, whose decimal mark is always the point.
pub fn of_json(number: &str) -> Result<f64, NumberError> {
    within_bounds(number.parse().map_err(|_| no_number(number))?, number)
}

#[inline]
fn within_bounds(value: f64, cell: &str) -> Result<f64, NumberError> {
    if value.abs() <= MAX_VALUE {
        // Adding 0 normalizes -0 to 0.
        Ok(value + 0.0)
    } else {
        Err(NumberError::OutOfRange {
            cell: cell.to_owned(),
        })
    }
}

fn no_number(cell: &str) -> NumberError {
    NumberError::Malformed {
        cell: cell.to_owned(),
    }
}

fn currencies(sign: &str) -> Option<Currencies> {
    Currencies::of_sign(match sign {
        "R$" => "BRL",
        "A$" | "AU$" => "AUD",
        "C$" | "CA$" => "CAD",
        "₩" => "KRW",
        "₺" => "TRY",
        "₽" => "RUB",
        other => other,
    })
}

/// Parses up to 15 digits with at most one separator between them, without allocating.
#[inline]
fn short(cell: &[u8]) -> Option<Reading> {
    let (sign, digits) = match cell {
        [b'-', rest @ ..] => (-1.0, rest),
        _ => (1.0, cell),
    };
    if digits.is_empty() || digits.len() > 15 {
        return None;
    }
    let mut mantissa = 0_i64;
    let mut mark = None;
    for (at, &byte) in digits.iter().enumerate() {
        match byte {
            b'0'..=b'9' => {
                mantissa = mantissa
                    .wrapping_mul(10)
                    .wrapping_add(i64::from(byte - b'0'))
            }
            b'.' | b',' if mark.is_none() && at > 0 && at + 1 < digits.len() => mark = Some(at),
            _ => return None,
        }
    }
    let mantissa = sign * mantissa as f64;
    let Some(at) = mark else {
        return Some(Reading::Whole(mantissa));
    };
    let decimals = digits.len() - at - 1;
    let value = mantissa / POWERS[decimals];
    let may_be_thousands = decimals == 3 && at <= 3 && digits[0] != b'0';
    Some(match (digits[at], may_be_thousands) {
        (b'.', true) => Reading::Open {
            point: value,
            comma: mantissa,
        },
        (_, true) => Reading::Open {
            point: mantissa,
            comma: value,
        },
        (b'.', false) => Reading::Marked(value, Mark::Point),
        (_, false) => Reading::Marked(value, Mark::Comma),
    })
}

/// Parses a number in any format, and returns it with its currency symbol.
fn spelled(cell: &str) -> Option<(Reading, String)> {
    let is_among = |words: [&str; 5]| words.iter().any(|word| word.eq_ignore_ascii_case(cell));
    if is_among(TRUE) || is_among(FALSE) {
        return Some((Reading::Whole(f64::from(is_among(TRUE))), String::new()));
    }
    // Machine-written floats have more digits and larger exponents than a monetary amount.
    let is_float = cell.len() > 15 || cell.contains(['e', 'E']);
    if is_float && let Ok(value) = cell.parse::<f64>() {
        let reading = if cell.contains('.') {
            Reading::Marked(value, Mark::Point)
        } else {
            Reading::Whole(value)
        };
        return Some((reading, String::new()));
    }
    let figure = Figure::parse(cell)?;
    if !figure.label.is_empty() {
        currencies(&figure.label)?;
    }
    let read = |mark| figure.value(Some(mark))?.to_string().parse::<f64>().ok();
    let point = read(Mark::Point)?;
    let comma = read(Mark::Comma)?;
    let reading = if point == comma {
        only_mark(cell, point)
    } else {
        Reading::Open { point, comma }
    };
    Some((reading, figure.label))
}

/// Finds the decimal mark of an unambiguous cell. It is the last separator, unless that one repeats and is therefore a
/// thousands separator.
fn only_mark(cell: &str, value: f64) -> Reading {
    let digits = cell.trim_matches(|c: char| !c.is_ascii_digit());
    let Some(last) = digits.chars().rfind(|c| matches!(c, '.' | ',')) else {
        return Reading::Whole(value);
    };
    match (last, digits.matches(last).count()) {
        ('.', 1) | (',', 2..) => Reading::Marked(value, Mark::Point),
        _ => Reading::Marked(value, Mark::Comma),
    }
}

#[cfg(test)]
mod tests {
    use rand::{RngExt, SeedableRng};

    #[test]
    fn the_fast_path_agrees_with_the_slow_one() {
        let mut rng = rand_chacha::ChaCha8Rng::seed_from_u64(1);
        let mut compared = 0;
        for _ in 0..50_000 {
            let length = rng.random_range(1..17);
            let cell: String = (0..length)
                .map(|_| char::from(b"00123456789123456789.,-"[rng.random_range(0..23)]))
                .collect();
            if let Some(fast) = super::short(cell.as_bytes()) {
                assert_eq!(Some((fast, String::new())), super::spelled(&cell), "{cell}");
                compared += 1;
            }
        }
        assert!(compared > 10_000);
    }
}
