//! Regular expressions in Java's syntax, for tokenizers and filters.

use super::error::AnalysisError;
use crate::options::{Options, excerpt};
use regex::{Regex, RegexBuilder};

/// The maximum size of a compiled expression.
const MAX_BYTES: usize = 1 << 20;
/// Classes that are limited to ASCII in Java, with their members.
const CLASSES: [(&str, &str); 10] = [
    ("w", "0-9A-Za-z_"),
    ("d", "0-9"),
    ("s", r"\t-\r\x20"),
    ("p{Alpha}", "A-Za-z"),
    ("p{Alnum}", "0-9A-Za-z"),
    ("p{Digit}", "0-9"),
    ("p{Lower}", "a-z"),
    ("p{Upper}", "A-Z"),
    ("p{Punct}", "[:punct:]"),
    ("p{Space}", r"\t-\r\x20"),
];

/// Compiles a pattern with the `flags` of a tokenizer or filter.
pub(super) fn compile(pattern: &str, options: &Options<'_>) -> Result<Regex, AnalysisError> {
    let flags = options.text("flags")?.unwrap_or_default().to_uppercase();
    let flags: Vec<&str> = flags
        .split('|')
        .map(str::trim)
        .filter(|flag| !flag.is_empty())
        .collect();
    let known = [
        "CASE_INSENSITIVE",
        "UNICODE_CASE",
        "UNICODE_CHARACTER_CLASS",
        "MULTILINE",
        "DOTALL",
        "COMMENTS",
    ];
    if !flags.iter().all(|flag| known.contains(flag)) {
        return Err(options.wrong("flags", &known.join(" or ")).into());
    }

    let translated = if flags.contains(&"UNICODE_CHARACTER_CLASS") {
        pattern.to_owned()
    } else {
        with_ascii_classes(pattern)
    };
    RegexBuilder::new(&translated)
        .case_insensitive(flags.contains(&"CASE_INSENSITIVE"))
        .multi_line(flags.contains(&"MULTILINE"))
        .dot_matches_new_line(flags.contains(&"DOTALL"))
        .ignore_whitespace(flags.contains(&"COMMENTS"))
        .size_limit(MAX_BYTES)
        .build()
        .map_err(|error| {
            let message = error.to_string();
            AnalysisError::UnsupportedPattern {
                pattern: excerpt(pattern),
                reason: message.lines().last().unwrap_or_default().to_owned(),
            }
        })
}

fn with_ascii_classes(mut pattern: &str) -> String {
    let mut translated = String::new();
    while let Some((before, escaped)) = pattern.split_once('\\') {
        translated.push_str(before);
        let class = CLASSES.iter().find_map(|(name, members)| {
            let negated = name[..1].to_uppercase() + &name[1..];
            let plain = escaped
                .strip_prefix(name)
                .map(|rest| (format!("[{members}]"), rest));
            plain.or_else(|| Some((format!("[^{members}]"), escaped.strip_prefix(&negated)?)))
        });
        let (letter, rest) = escaped.split_at(escaped.ceil_char_boundary(1));
        let (replacement, rest) = class.unwrap_or((format!("\\{letter}"), rest));
        translated.push_str(&replacement);
        pattern = rest;
    }
    translated + pattern
}

/// Converts a replacement, in which `$1` is a group and `\$` is a dollar sign.
pub(super) fn replacement(options: &Options<'_>) -> Result<String, AnalysisError> {
    let text = options.text("replacement")?.unwrap_or_default();
    let mut letters = text.chars().peekable();
    let mut converted = String::new();
    while let Some(letter) = letters.next() {
        match (
            letter,
            letters.next_if(|next| letter == '\\' || letter == '$' && next.is_ascii_digit()),
        ) {
            ('\\', Some('$')) => converted.push_str("$$"),
            ('$', Some(digit)) => converted.push_str(&format!("${{{digit}}}")),
            (_, escaped) => converted.push(escaped.unwrap_or(letter)),
        }
    }
    Ok(converted)
}
