//! Free-form timestamps: a date, a time of day and a zone.

use super::{SECOND, fraction};
use crate::{cells::is_digits, zones};
use holdfast_money::table::Day;
use std::borrow::Cow;

/// The words allowed between a date and its time.
const FILLERS: [&str; 7] = ["t", "at", "um", "à", "a", "la", "las"];
/// The maximum length of a timestamp.
const MAX_LENGTH: usize = 128;

/// The parts of a time.
pub struct Spelling<'a> {
    pub date: Cow<'a, str>,
    /// The microseconds since midnight.
    pub clock: Option<i64>,
    pub zone: &'a str,
}

/// A date, with the formatting details that affect the order of its parts.
#[derive(Clone, Copy)]
pub struct WrittenDay {
    pub day: Day,
    /// The separator of a three-number date that ends with the year.
    pub separator: Option<char>,
    pub has_short_year: bool,
}

/// Splits a cell at its time of day.
pub fn split(cell: &str) -> Option<Spelling<'_>> {
    if cell.len() > MAX_LENGTH {
        return None;
    }
    if let Some(spelling) = compact(cell) {
        return Some(spelling);
    }
    let Some(start) = find_clock(cell) else {
        return Some(Spelling {
            date: cell.into(),
            clock: None,
            zone: "",
        });
    };
    let date = &cell[..start];
    let (clock, zone) = clock(&cell[start..])?;
    // C and Java write the year last: `Mon Mar 2 14:05:06 CET 2026`.
    let (before, last) = zone.rsplit_once(' ').unwrap_or(("", zone));
    let (date, zone) = if last.len() == 4 && is_digits(last) {
        (format!("{date} {last}").into(), before)
    } else {
        (date.into(), zone)
    };
    Some(Spelling {
        date,
        clock: Some(clock),
        zone,
    })
}

/// Reads `20260302T140506Z` and `20260302140506`.
fn compact(cell: &str) -> Option<Spelling<'_>> {
    let (date, rest) = cell
        .split_at_checked(8)
        .filter(|(date, _)| is_digits(date))?;
    let rest = rest.strip_prefix(['T', ' ', '_']).unwrap_or(rest);
    let (digits, rest) = rest
        .split_at_checked(6)
        .filter(|(digits, _)| is_digits(digits))?;
    let part = |at: usize| digits[at..at + 2].parse().ok();
    let (micros, zone) = split_fraction(rest);
    let clock = since_midnight(part(0)?, part(2)?, part(4)?, micros)?;
    Some(Spelling {
        date: date.into(),
        clock: Some(clock),
        zone,
    })
}

/// Finds the first hour: one or two digits before `:`, or before the `h` of `14h05`.
fn find_clock(cell: &str) -> Option<usize> {
    cell.match_indices([':', 'h']).find_map(|(at, _)| {
        let digits = cell[..at]
            .bytes()
            .rev()
            .take_while(u8::is_ascii_digit)
            .count();
        matches!(digits, 1 | 2).then(|| at - digits)
    })
}

/// Reads a time of day into microseconds, and returns the text after it.
fn clock(text: &str) -> Option<(i64, &str)> {
    let (hour, rest) = text.split_once([':', 'h'])?;
    let (minute, rest) = two_digits(rest)?;
    let (second, (micros, rest)) = match rest.strip_prefix(':') {
        Some(rest) => two_digits(rest).map(|(second, rest)| (second, split_fraction(rest)))?,
        None => (0, (0, rest)),
    };
    let rest = rest.trim_start();
    let after = |words: &[&str]| {
        words.iter().find_map(|word| {
            let (head, tail) = rest.split_at_checked(word.len())?;
            (head.eq_ignore_ascii_case(word) && !tail.starts_with(char::is_alphabetic))
                .then(|| tail.trim_start())
        })
    };
    let (hour, rest) = match (
        hour.parse().ok()?,
        after(&["am", "a.m.", "a. m."]),
        after(&["pm", "p.m.", "p. m."]),
    ) {
        (hour @ 0..=12, Some(rest), _) => (hour % 12, rest),
        (hour @ 1..=23, _, Some(rest)) => (hour % 12 + 12, rest),
        (hour, None, None) => (hour, after(&["uhr", "h"]).unwrap_or(rest)),
        _ => return None,
    };
    Some((since_midnight(hour, minute, second, micros)?, rest))
}

fn two_digits(text: &str) -> Option<(i64, &str)> {
    let (digits, rest) = text
        .split_at_checked(2)
        .filter(|(digits, _)| is_digits(digits))?;
    Some((digits.parse().ok()?, rest))
}

fn split_fraction(text: &str) -> (i64, &str) {
    match text.as_bytes() {
        [b'.' | b',', b'0'..=b'9', ..] => {
            let (micros, length) = fraction(&text.as_bytes()[1..]);
            (micros, &text[1 + length..])
        }
        _ => (0, text),
    }
}

/// Converts a time of day to microseconds. A leap second counts as the preceding second, and 24:00 is the next
/// midnight.
fn since_midnight(hour: i64, minute: i64, second: i64, micros: i64) -> Option<i64> {
    let exists = (hour < 24 && minute < 60 && second <= 60)
        || (hour, minute, second, micros) == (24, 0, 0, 0);
    exists.then(|| (hour * 3600 + minute * 60 + second.min(59)) * SECOND + micros)
}

/// Parses an offset followed by a name, as in `+01:00[Europe/Paris]`, `+0100 CET` or
/// `GMT+0100 (Central European Time)`.
pub fn offset_before_name(zone: &str) -> Option<i32> {
    let (offset, name) = zone.split_at(zone.find([' ', '[', '('])?);
    let name = name.trim_start();
    let is_half_of_day = ["am", "pm"]
        .iter()
        .any(|half| half.eq_ignore_ascii_case(name));
    let is_word = name.starts_with(char::is_alphabetic) && !name.contains(' ') && !is_half_of_day;
    let is_name =
        is_word || name.starts_with(['[', '(']) || zones::offset(name) == zones::offset(offset);
    zones::offset(offset).filter(|_| is_name)
}

/// Parses a date. Unlike [`Day::parse`], rejects a date followed by more numbers or words.
pub fn day(text: &str) -> Option<WrittenDay> {
    let tokens = tokens(text);
    let first = tokens.iter().position(|token| is_digits(token))?;
    let last = tokens.iter().rposition(|token| is_digits(token))?;
    let is_filler = |word: &&str| FILLERS.contains(&word.to_lowercase().as_str());
    if !tokens[last + 1..].iter().all(is_filler) {
        return None;
    }
    let core = &tokens[first..=last];
    let numbers: Vec<&str> = core
        .iter()
        .copied()
        .filter(|token| is_digits(token))
        .collect();
    let plain = |day| WrittenDay {
        day,
        separator: None,
        has_short_year: false,
    };
    match numbers[..] {
        [all] if all.len() == 8 && first == 0 => Day::parse(all).map(plain),
        // The words before the first number are a weekday, unless the month is among them.
        [leading, other] if leading.len() <= 4 => {
            let day = Day::parse(&core.join(" "))
                .or_else(|| Day::parse(&tokens[first.saturating_sub(1)..=last].join(" ")))?;
            Some(WrittenDay {
                has_short_year: leading.len() < 4 && other.len() < 4,
                ..plain(day)
            })
        }
        [year, _, _] if year.len() == 4 && core.len() == 3 => {
            Day::parse(&core.join("/")).map(plain)
        }
        [leading, _, year] if leading.len() <= 2 && core.len() == 3 => Some(WrittenDay {
            day: Day::parse(&core.join("/"))?,
            separator: text.split_once(leading)?.1.chars().next(),
            has_short_year: year.len() < 4,
        }),
        _ => None,
    }
}

/// Splits a text into its runs of digits and of letters.
fn tokens(text: &str) -> Vec<&str> {
    let mut tokens = Vec::new();
    for mut word in text.split(|c: char| !c.is_alphanumeric()) {
        while !word.is_empty() {
            let is_number = word.starts_with(|c: char| c.is_ascii_digit());
            let end = word
                .find(|c: char| c.is_ascii_digit() != is_number)
                .unwrap_or(word.len());
            tokens.push(&word[..end]);
            word = &word[end..];
        }
    }
    tokens
}
