//! `to_char` of numbers.

use super::template::{Field, Item, items, ordinal_suffix, pattern};
use crate::{Error, Result, Type, Value, convert::cast_value, functions::definition::Call};

const PATTERNS: &[&str] = &[
    "9", "0", ".", ",", "D", "G", "FM", "MI", "PL", "PR", "SG", "S", "TH", "B", "C", "EEEE", "L",
    "RN", "V",
];
/// The patterns that depend on a locale, or change the notation.
const UNSUPPORTED: &[&str] = &["B", "C", "EEEE", "L", "RN", "V"];

fn field(template: &str) -> Option<(Field<'_>, usize)> {
    pattern(template, PATTERNS).map(|field| (field, field.name.len()))
}

fn is_digit(name: &str) -> bool {
    matches!(name, "9" | "0")
}

/// The patterns of a template, without its text.
struct Layout {
    names: Vec<&'static str>,
    /// The digit patterns before and after the decimal point.
    whole: Vec<&'static str>,
    fraction: Vec<&'static str>,
}

impl Layout {
    /// Returns `None` if the template is not supported.
    fn of(items: &[Item<'_>]) -> Option<Layout> {
        let names: Vec<&str> = items
            .iter()
            .filter_map(|item| {
                if let Item::Field(field) = item {
                    Some(field.name)
                } else {
                    None
                }
            })
            .collect();
        let mut sides = names
            .split(|name| matches!(*name, "." | "D"))
            .map(|side| side.iter().copied().filter(|name| is_digit(name)).collect());
        let whole: Vec<_> = sides.next()?;
        let fraction = sides.next().map_or(Some(Vec::new()), |digits: Vec<_>| {
            (!digits.is_empty()).then_some(digits)
        })?;
        let signs = names
            .iter()
            .filter(|name| matches!(**name, "S" | "MI" | "PL" | "SG" | "PR"))
            .count();
        let is_supported = sides.next().is_none()
            && signs <= 1
            && !whole.is_empty()
            && !names.iter().any(|name| UNSUPPORTED.contains(name));
        is_supported.then_some(Layout {
            names,
            whole,
            fraction,
        })
    }

    fn has(&self, name: &str) -> bool {
        self.names.contains(&name)
    }

    /// Returns the character for each digit pattern and the point, or a space. Places that are omitted are missing at the end.
    fn cells(&self, digits: &str) -> Vec<char> {
        let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
        // A float may have no digits left for its fraction.
        let has_point = (self.has(".") || self.has("D")) && !fraction.is_empty();
        if whole.len() > self.whole.len() {
            let point = if has_point { "." } else { "" };
            return format!(
                "{}{point}{}",
                "#".repeat(self.whole.len()),
                "#".repeat(fraction.len())
            )
            .chars()
            .collect();
        }

        let required = self
            .fraction
            .iter()
            .rposition(|name| *name == "0")
            .map_or(0, |last| last + 1);
        let length = if self.has("FM") {
            fraction.trim_end_matches('0').len().max(required)
        } else {
            fraction.len()
        };
        let fraction = &fraction[..length.min(fraction.len())];
        // A zero before the point is omitted, unless nothing else would be left.
        let whole = if whole == "0" && !fraction.is_empty() {
            ""
        } else {
            whole
        };
        let first_zero = self
            .whole
            .iter()
            .position(|name| *name == "0")
            .unwrap_or(usize::MAX);
        let padding = (0..self.whole.len() - whole.len())
            .map(|index| if index < first_zero { ' ' } else { '0' });
        padding
            .chain(whole.chars())
            .chain(has_point.then_some('.'))
            .chain(fraction.chars())
            .collect()
    }

    /// Returns the texts that directly precede and follow the number.
    fn signs(&self, sign: char) -> [&'static str; 2] {
        let blank = if self.has("FM") { "" } else { " " };
        let symbol = if sign == '-' { "-" } else { "+" };
        if let Some(index) = self.names.iter().position(|name| *name == "S") {
            let is_leading = self.names[..index]
                .iter()
                .filter(|name| is_digit(name))
                .count()
                < self.whole.len();
            return if is_leading {
                [symbol, ""]
            } else {
                ["", symbol]
            };
        }
        match sign {
            _ if self.has("MI") || self.has("SG") => ["", ""],
            '-' if self.has("PR") => ["<", ">"],
            '-' => ["-", ""],
            _ if self.has("PR") => [blank, blank],
            _ => [blank, ""],
        }
    }
}

/// Returns the first argument with a number of decimal places. A float has no more than its precision allows.
fn rounded(call: &Call, decimals: usize) -> Result<String> {
    let ty = call.types[0];
    match call.values[0] {
        Value::Float(number) if number.is_finite() => {
            let precision = if ty == Type::Float32 {
                f32::DIGITS
            } else {
                f64::DIGITS
            };
            let decimals = decimals
                .min((precision as usize).saturating_sub(format!("{:.0}", number.abs()).len()));
            Ok(format!("{number:.decimals$}"))
        }
        Value::Float(_) => Err(Error::unsupported("to_char of a number that is not finite")),
        _ => {
            let scale = decimals.min(ty.scale().into());
            let exact = Type::Decimal(Type::MAX_DIGITS, scale as u8);
            let point = if scale == 0 && decimals > 0 { "." } else { "" };
            Ok(format!(
                "{}{point}{}",
                exact.show(&cast_value(call.values[0].clone(), ty, exact)?),
                "0".repeat(decimals - scale)
            ))
        }
    }
}

pub(super) fn to_char(call: &mut Call) -> Result<Value> {
    let template = call.text(1);
    let items = items(&template, field);
    let layout = Layout::of(&items)
        .ok_or_else(|| Error::unsupported(format!("to_char format \"{template}\"")))?;
    let number = rounded(call, layout.fraction.len())?;
    let (sign, digits) = number
        .strip_prefix('-')
        .map_or(('+', &*number), |digits| ('-', digits));

    let [mut prefix, suffix] = layout.signs(sign);
    let cells = layout.cells(digits);
    let mut remaining = cells.iter();
    let blank = if layout.has("FM") { "" } else { " " };
    let mut has_begun = false;
    let mut result = String::new();
    for item in items {
        let field = match item {
            Item::Field(field) => field,
            Item::Plain(letter) | Item::Quoted(letter) => {
                result.push(letter);
                continue;
            }
        };
        match (field.name, sign) {
            ("9" | "0" | "." | "D", _) => match remaining.next() {
                Some(' ') => result += blank,
                Some(cell) => {
                    has_begun = true;
                    result += std::mem::take(&mut prefix);
                    result.push(*cell);
                    result += if remaining.len() == 0 { suffix } else { "" };
                }
                None => {}
            },
            ("," | "G", _) => {
                result += if has_begun && (remaining.len() > 0 || !layout.has("FM")) {
                    ","
                } else {
                    blank
                }
            }
            ("MI", '-') | ("PL", '+') | ("SG", _) => result.push(sign),
            ("MI" | "PL", _) => result += blank,
            ("TH", '+') if cells.iter().all(|cell| !"#.".contains(*cell)) => {
                result += &ordinal_suffix(digits, field.written)
            }
            _ => {}
        }
    }
    Ok(result.into())
}
