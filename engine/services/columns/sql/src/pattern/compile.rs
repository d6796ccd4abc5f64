//! Compiles regular expressions with the `regex` crate.

use crate::{ErrorKind, Result, excerpt};
use regex::bytes::{Regex, RegexBuilder};

/// The maximum size of a compiled regular expression.
pub(super) const MAX_REGEX_BYTES: usize = 4 << 20;

/// The syntax of PostgreSQL's regular expressions that the `regex` crate lacks, or limits to ASCII.
const TRANSLATIONS: [(&str, &str); 10] = [
    ("[:alpha:]", r"\p{Alphabetic}"),
    ("[:alnum:]", r"\p{Alphabetic}0-9"),
    ("[:upper:]", r"\p{Uppercase}"),
    ("[:lower:]", r"\p{Lowercase}"),
    (r"\y", r"\b"),
    (r"\Y", r"\B"),
    (r"\m", r"\b{start}"),
    (r"\M", r"\b{end}"),
    (r"\Z", r"\z"),
    (r"\\", r"\\"),
];

fn translated(mut source: &str) -> String {
    let mut result = String::new();
    while let Some(first) = source.chars().next() {
        let same = &source[..first.len_utf8()];
        let found = TRANSLATIONS
            .into_iter()
            .find(|(from, _)| source.starts_with(from));
        let (from, to) = found.unwrap_or((same, same));
        result += to;
        source = &source[from.len()..];
    }
    result
}

pub(crate) fn regex(source: &str) -> Result<Regex> {
    compile(&translated(source), source)
}

/// Compiles an expression in the syntax of the `regex` crate. An error shows the `source` from which it was translated.
pub(super) fn compile(expression: &str, source: &str) -> Result<Regex> {
    RegexBuilder::new(expression)
        .dot_matches_new_line(true)
        .size_limit(MAX_REGEX_BYTES)
        .build()
        .map_err(|error| {
            let reason = error.to_string();
            ErrorKind::Value.because(format!(
                "invalid regular expression \"{}\": {}",
                excerpt(source),
                reason
                    .lines()
                    .last()
                    .unwrap_or_default()
                    .trim_start_matches("error: ")
            ))
        })
}
