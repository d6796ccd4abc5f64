//! Formats numbers, and parses dates, according to a template.

use super::definition::{Call, Function, INT, ParameterType, TEXT, function, invalid};
use crate::{
    Error, Result,
    Type::{self, Text, Timestamp},
    Value,
    convert::cast_value,
    excerpt,
    time::{self, DAY, HOUR, MINUTE, MONTHS, SECOND},
};

pub(super) const ALL: &[Function] = &[
    function(
        ":to_char",
        &[ParameterType::Number, TEXT],
        Text,
        number_to_char,
    ),
    function(":to_timestamp", &[TEXT, TEXT], Timestamp, |c| {
        let text = c.text(0);
        let template = c.text(1);
        match read_timestamp(&text, &template)? {
            Some(micros) => Ok(micros.into()),
            None => invalid(format!(
                "\"{}\" is not a valid date in the format \"{}\"",
                excerpt(&text),
                excerpt(&template)
            )),
        }
    }),
    function("to_number", &[TEXT, TEXT], Type::NUMERIC, to_number),
    function("pg_size_pretty", &[INT], Text, |c| {
        let bytes = i128::from(c.int(0));
        if bytes.abs() < 10 << 10 {
            return Ok(format!("{bytes} bytes").into());
        }
        let in_units = |power: usize| crate::numeric::round_division(bytes, 1 << (10 * power));
        let power = (1..5)
            .find(|power| in_units(*power).abs() < 10 << 10)
            .unwrap_or(5);
        Ok(format!("{} {}B", in_units(power), &" kMGTP"[power..=power]).into())
    }),
];

/// Supports `FM`, `9`, `0`, separators and a trailing `%`.
fn number_to_char(call: &mut Call) -> Result<Value> {
    let written = call.text(1);
    let template = written.to_uppercase().replace('G', ",").replace('D', ".");
    let (is_trimmed, template) = match template.strip_prefix("FM") {
        Some(rest) => (true, rest),
        None => (false, &*template),
    };
    let (template, suffix) = template.split_at(template.trim_end_matches('%').len());
    let (whole, fraction) = template.split_once('.').unwrap_or((template, ""));
    let consists_of =
        |text: &str, allowed: &str| text.chars().all(|letter| allowed.contains(letter));
    if !whole.starts_with(['9', '0'])
        || !consists_of(whole, "90,")
        || !consists_of(fraction, "90")
        || fraction.len() > Type::NARROW_DIGITS.into()
        || template.ends_with(['.', ','])
    {
        return Err(Error::unsupported(format!("to_char format \"{written}\"")));
    }

    let shown = match &call.values[0] {
        Value::Float(number) if number.is_finite() => format!("{number:.*}", fraction.len()),
        number => {
            let ty = Type::Decimal(Type::MAX_DIGITS, fraction.len() as u8);
            ty.show(&cast_value(number.clone(), call.types[0], ty)?)
        }
    };
    let (sign, shown) = shown.split_at(usize::from(shown.starts_with('-')));
    let (digits, decimals) = shown.split_once('.').unwrap_or((shown, ""));
    // A zero before the point is omitted, unless nothing else would be left.
    let required = fraction.trim_end_matches('9').len();
    let decimals = if is_trimmed {
        &decimals[..decimals.trim_end_matches('0').len().max(required)]
    } else {
        decimals
    };
    let digits = if digits == "0" && !decimals.is_empty() {
        ""
    } else {
        digits
    };

    let number = if digits.len() > whole.matches(['9', '0']).count() {
        template.replace(['9', '0'], "#")
    } else {
        let point = if fraction.is_empty() { "" } else { "." };
        format!("{}{point}{decimals}", fill(whole, digits))
    };
    let width = if is_trimmed { 0 } else { template.len() + 1 };
    Ok(format!("{:>width$}{suffix}", sign.to_owned() + &number).into())
}

/// Supports `9`, `0`, separators, signs and a currency symbol.
fn to_number(call: &mut Call) -> Result<Value> {
    let text = call.text(0);
    let written = call.text(1);
    let template = written
        .to_uppercase()
        .replace("FM", "")
        .replace("MI", "S")
        .replace('D', ".");
    if !template.chars().all(|letter| "90,.GSL$ ".contains(letter)) {
        return Err(Error::unsupported(format!(
            "to_number format \"{written}\""
        )));
    }

    let number: String = text
        .chars()
        .filter(|letter| letter.is_ascii_digit() || *letter == '.')
        .collect();
    let digits = |text: &str| {
        let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
        [whole, fraction].map(|part| part.matches(char::is_numeric).count())
    };
    let found = digits(&number);
    let allowed = digits(&template);
    // PostgreSQL would drop the digits that do not fit.
    if found[0] > allowed[0]
        || found[1] > allowed[1]
        || text.contains(char::is_alphabetic)
        || text.contains(',') && !template.contains([',', 'G'])
    {
        return invalid(format!(
            "\"{}\" is not a valid number in the format \"{written}\"",
            excerpt(&text)
        ));
    }
    Type::NUMERIC.read(&format!(
        "{}{number}",
        if text.contains('-') { "-" } else { "" }
    ))
}

/// Writes digits into a template from the right. Its first `0` and all places after it are filled with zeros.
fn fill(template: &str, digits: &str) -> String {
    let zeros = template.find('0').unwrap_or(template.len());
    let mut digits = digits.chars().rev().peekable();
    let mut filled = Vec::new();
    for (at, symbol) in template.char_indices().rev() {
        match symbol {
            _ if digits.peek().is_none() && at < zeros => break,
            ',' => filled.push(','),
            _ => filled.push(digits.next().unwrap_or('0')),
        }
    }
    filled.iter().rev().collect()
}

/// The fields of a date template, with the index of the part that each sets and its maximum number of digits.
const FIELDS: [(&str, usize, usize); 14] = [
    ("YYYY", 0, 4),
    ("MONTH", 1, 0),
    ("MON", 1, 0),
    ("MM", 1, 2),
    ("DD", 2, 2),
    ("HH24", 3, 2),
    ("HH12", 3, 2),
    ("HH", 3, 2),
    ("MI", 4, 2),
    ("SS", 5, 2),
    ("MS", 6, 3),
    ("US", 6, 6),
    ("AM", 7, 0),
    ("PM", 7, 0),
];

/// Returns `None` if the text does not match the template.
fn read_timestamp(text: &str, written: &str) -> Result<Option<i64>> {
    let text = text.to_ascii_uppercase();
    let template = written.to_ascii_uppercase();
    let mut text = text.trim();
    let mut template = template.trim();
    // The year, month, day, hour, minute, second and microsecond, and the hours that PM adds.
    let mut parts = [0, 1, 1, 0, 0, 0, 0, 0];
    let mut has_12_hours = false;
    let mut is_set = parts.map(|_| false);

    while let Some(first) = template.chars().next() {
        if let Some(quoted) = template.strip_prefix('"') {
            let (literal, rest) = quoted.split_once('"').unwrap_or((quoted, ""));
            text = text.strip_prefix(literal).unwrap_or(text);
            template = rest;
        } else if !first.is_alphanumeric() {
            let is_separator = |letter: char| !letter.is_alphanumeric();
            text = text.strip_prefix(is_separator).unwrap_or(text).trim_start();
            template = &template[first.len_utf8()..];
        } else {
            let field = FIELDS.iter().find(|(name, ..)| template.starts_with(name));
            // A repeated field is part of a longer one, such as `SSSS`.
            let field = field.filter(|(_, part, _)| !std::mem::replace(&mut is_set[*part], true));
            let Some(&(name, part, max_digits)) = field else {
                return Err(Error::unsupported(format!("date format \"{written}\"")));
            };
            template = &template[name.len()..];
            // Trailing fields may be missing.
            if !text.is_empty() {
                let Some(value) = take_field(&mut text, name, max_digits) else {
                    return Ok(None);
                };
                parts[part] = value;
                has_12_hours |= matches!(name, "HH" | "HH12" | "AM" | "PM");
            }
        }
    }

    let [year, month, day, hour, minute, second, micros, afternoon] = parts;
    let hours = if has_12_hours { 1..=12 } else { 0..=23 };
    let is_valid = hours.contains(&hour) && minute < 60 && second < 60;
    let hour = if has_12_hours {
        hour % 12 + afternoon
    } else {
        hour
    };
    let date = time::date(year, month, day).filter(|_| is_valid);
    Ok(date.map(|date| date * DAY + hour * HOUR + minute * MINUTE + second * SECOND + micros))
}

fn take_field(text: &mut &str, name: &str, max_digits: usize) -> Option<i64> {
    let words: Vec<(String, i64)> = match name {
        "MONTH" => MONTHS
            .iter()
            .map(|month| month.to_uppercase())
            .zip(1..)
            .collect(),
        "MON" => MONTHS
            .iter()
            .map(|month| month[..3].to_uppercase())
            .zip(1..)
            .collect(),
        "AM" | "PM" => vec![("AM".into(), 0), ("PM".into(), 12)],
        _ => {
            let before = text.len();
            let number = time::number(text, 1..=max_digits)?;
            let missing = (6 + text.len() - before) as u32;
            return Some(
                number
                    * if matches!(name, "MS" | "US") {
                        10i64.pow(missing)
                    } else {
                        1
                    },
            );
        }
    };
    let (word, value) = words.into_iter().find(|(word, _)| text.starts_with(word))?;
    *text = &text[word.len()..];
    Some(value)
}
