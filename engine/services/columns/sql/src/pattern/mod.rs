//! `LIKE` and regular expressions.

mod compile;
mod posix;

use crate::{Array, Bitmap, ErrorKind, Result};
pub(crate) use compile::regex;
use memchr::memmem::Finder;
pub(crate) use posix::{Groups, Posix};
use regex::bytes::Regex;

/// The syntax of a pattern.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Syntax {
    /// `LIKE`, with the character that escapes `%` and `_`.
    Like(Option<char>),
    LikeIgnoringCase(Option<char>),
    Similar(Option<char>),
    Regex,
    /// A regular expression in the syntax of PostgreSQL.
    Posix,
}

#[derive(Debug)]
pub(crate) struct Pattern {
    pub source: String,
    syntax: Syntax,
    matcher: Matcher,
}

#[derive(Debug)]
enum Matcher {
    /// The literal segments that `%` separates. There are at least two.
    Segments(Vec<Finder<'static>>),
    Regex(Regex),
}

impl PartialEq for Pattern {
    fn eq(&self, other: &Pattern) -> bool {
        (&self.source, self.syntax) == (&other.source, other.syntax)
    }
}

/// Converts a `SIMILAR TO` pattern to a regular expression.
fn similar(source: &str, escape: Option<char>) -> String {
    let mut result = "^(?:".to_owned();
    let mut is_in_class = false;
    let mut letters = source.chars();
    while let Some(letter) = letters.next() {
        match letter {
            _ if Some(letter) == escape => {
                result.extend(letters.next().into_iter().flat_map(|next| ['\\', next]))
            }
            '%' if !is_in_class => result += ".*",
            '_' if !is_in_class => result.push('.'),
            '.' | '^' | '$' | '\\' if !is_in_class => result.extend(['\\', letter]),
            _ => {
                is_in_class = letter == '[' || is_in_class && letter != ']';
                result.push(letter);
            }
        }
    }
    result + ")$"
}

impl Pattern {
    pub fn new(source: &str, syntax: Syntax) -> Result<Pattern> {
        let matcher = match syntax {
            Syntax::Regex => Matcher::Regex(regex(source)?),
            Syntax::Posix => Matcher::Regex(Posix::new(source, "")?.into_regex()),
            Syntax::Similar(escape) => Matcher::Regex(regex(&similar(source, escape))?),
            Syntax::Like(escape) => like(source, escape, "")?,
            Syntax::LikeIgnoringCase(escape) => like(source, escape, "(?i)")?,
        };
        Ok(Pattern {
            source: source.to_owned(),
            syntax,
            matcher,
        })
    }

    pub fn is_match(&self, text: &[u8]) -> bool {
        let segments = match &self.matcher {
            Matcher::Regex(regex) => return regex.is_match(text),
            Matcher::Segments(segments) => segments,
        };
        let first = segments[0].needle();
        let last = segments[segments.len() - 1].needle();
        let within = text
            .strip_prefix(first)
            .and_then(|rest| rest.strip_suffix(last));
        within
            .and_then(|within| {
                segments[1..segments.len() - 1]
                    .iter()
                    .try_fold(within, |rest, segment| {
                        Some(&rest[segment.find(rest)? + segment.needle().len()..])
                    })
            })
            .is_some()
    }

    pub fn matches(&self, array: &Array) -> Bitmap {
        let Array::Text(texts) = array else {
            unreachable!("patterns apply only to text");
        };
        texts
            .values_iter()
            .map(|text| self.is_match(text))
            .collect()
    }
}

fn like(source: &str, escape: Option<char>, flags: &str) -> Result<Matcher> {
    let mut expression = format!("{flags}^");
    let mut segments = vec![String::new()];
    let mut is_plain = flags.is_empty();
    let mut letters = source.chars();
    while let Some(mut letter) = letters.next() {
        match letter {
            _ if Some(letter) == escape => {
                letter = letters.next().ok_or_else(|| {
                    ErrorKind::Value.because("LIKE pattern must not end with the escape character")
                })?
            }
            '%' => {
                expression += ".*";
                segments.push(String::new());
                continue;
            }
            '_' => {
                expression.push('.');
                is_plain = false;
                continue;
            }
            _ => {}
        }
        expression += &regex::escape(&letter.to_string());
        segments.last_mut().expect("there is one").push(letter);
    }
    Ok(if is_plain && segments.len() > 1 {
        Matcher::Segments(
            segments
                .iter()
                .map(|segment| Finder::new(segment).into_owned())
                .collect(),
        )
    } else {
        Matcher::Regex(regex(&(expression + "$"))?)
    })
}
