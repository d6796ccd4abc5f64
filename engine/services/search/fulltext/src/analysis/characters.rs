//! Character filters, which transform text before tokenization. Tokens keep their offsets in the original text.

use super::error::AnalysisError;
use super::{Tokenizer, Tokens, regex};
use crate::{legacy::Edition, options::Options};
use ::regex::Regex;
use std::borrow::Cow;

/// The maximum factor by which a filter may lengthen a text. Short texts get extra room.
const MAX_GROWTH: usize = 16;
/// Elements that do not end a word.
const INLINE: [&str; 11] = [
    "a", "abbr", "b", "code", "em", "i", "span", "strong", "sub", "sup", "u",
];

#[derive(Clone)]
pub(super) enum CharacterFilter {
    /// Removes tags, scripts and comments, and decodes entities. The listed tags stay.
    Html(Vec<String>),
    /// Replaces the matches of a pattern.
    Pattern(Regex, String),
    /// Replaces strings. The rules are sorted longest first.
    Mapping(Vec<(String, String)>),
}

impl CharacterFilter {
    pub fn read(
        kind: &str,
        options: &Options<'_>,
        edition: Edition,
    ) -> Result<CharacterFilter, AnalysisError> {
        let side = |text: &str| {
            serde_json::from_str(&format!("\"{}\"", text.trim()))
                .unwrap_or_else(|_| text.trim().to_owned())
        };
        let rule = |rule: &String| match rule.split_once("=>") {
            Some((from, to)) if !from.trim().is_empty() => Ok((side(from), side(to))),
            _ => Err(AnalysisError::InvalidMapping { rule: rule.clone() }),
        };
        match kind {
            "html_strip" if edition.has_all_options() => {
                // The size of a buffer.
                options.count("read_ahead")?;
                Ok(CharacterFilter::Html(options.texts("escaped_tags")?))
            }
            "html_strip" => Ok(CharacterFilter::Html(Vec::new())),
            "pattern_replace" if edition.has_all_options() => Ok(CharacterFilter::Pattern(
                regex::compile(&options.required("pattern")?, options)?,
                regex::replacement(options)?,
            )),
            "mapping" => {
                let mut rules: Vec<(String, String)> = options
                    .texts("mappings")?
                    .iter()
                    .map(rule)
                    .collect::<Result<_, _>>()?;
                rules.sort_by_key(|(from, _)| std::cmp::Reverse(from.len()));
                Ok(CharacterFilter::Mapping(rules))
            }
            _ => Err(AnalysisError::unknown(
                "character filter",
                kind,
                &["html_strip", "mapping", "pattern_replace"],
            )),
        }
    }

    /// Returns the number of leading bytes to replace, and the replacement.
    fn replacement(&self, text: &str) -> Option<(usize, Cow<'_, str>)> {
        match self {
            CharacterFilter::Mapping(rules) => {
                let (from, to) = rules.iter().find(|(from, _)| text.starts_with(from))?;
                Some((from.len(), to.into()))
            }
            CharacterFilter::Pattern(..) => None,
            CharacterFilter::Html(_) if text.starts_with('&') => {
                let length = text.bytes().take(32).position(|byte| byte == b';')? + 1;
                let entity = Some(&text[..length]).filter(|entity| !entity.contains([' ', '<']))?;
                match html5gum::Tokenizer::new(entity).next()? {
                    Ok(html5gum::Token::String(letters)) => Some((
                        length,
                        String::from_utf8_lossy(&letters).into_owned().into(),
                    )),
                    _ => None,
                }
            }
            CharacterFilter::Html(preserved) => {
                tag(text, preserved).map(|(length, gap)| (length, gap.into()))
            }
        }
    }
}

fn tag(text: &str, preserved: &[String]) -> Option<(usize, &'static str)> {
    let inner = text.strip_prefix('<').filter(|inner| {
        inner.starts_with(|letter: char| letter.is_ascii_alphabetic() || "/!?".contains(letter))
    })?;
    let name = inner
        .trim_start_matches('/')
        .split(|letter: char| !letter.is_ascii_alphanumeric())
        .next()?;
    let small = name.to_ascii_lowercase();
    let end = match small.as_str() {
        _ if preserved
            .iter()
            .any(|preserved| preserved.eq_ignore_ascii_case(name)) =>
        {
            return None;
        }
        _ if inner.starts_with("!--") => "-->".to_owned(),
        "script" | "style" if !inner.starts_with('/') => format!("</{name}>"),
        _ => {
            let end = inner
                .find(['<', '>'])
                .filter(|end| inner[*end..].starts_with('>'))?;
            return Some((
                end + 2,
                if INLINE.contains(&small.as_str()) {
                    ""
                } else {
                    "\n"
                },
            ));
        }
    };
    Some((
        text.find(&end).map_or(text.len(), |at| at + end.len()),
        "\n",
    ))
}

/// Applies the filters and tokenizes the result.
pub(super) fn cut(filters: &[CharacterFilter], tokenizer: &Tokenizer, text: &str) -> Tokens {
    cut_within(filters, tokenizer, text, MAX_GROWTH * (text.len() + 64))
}

fn cut_within(
    filters: &[CharacterFilter],
    tokenizer: &Tokenizer,
    text: &str,
    limit: usize,
) -> Tokens {
    let Some((filter, others)) = filters.split_first() else {
        return tokenizer.cut(text);
    };
    // For each byte of the filtered text, its byte range in the original.
    let mut changed = String::new();
    let mut origins = Vec::new();
    let mut at = 0;
    let mut matches = match filter {
        CharacterFilter::Pattern(pattern, replacement) => {
            Some((pattern.captures_iter(text).peekable(), replacement))
        }
        _ => None,
    };
    while at < text.len() && changed.len() < limit {
        if let Some((matches, replacement)) = &mut matches
            && let Some(found) = matches.next_if(|found| found.get_match().start() == at)
        {
            found.expand(replacement, &mut changed);
            origins.resize(changed.len(), (at as u32, found.get_match().end() as u32));
            at = found.get_match().end();
            continue;
        }
        let letter = &text[at..text.ceil_char_boundary(at + 1)];
        let (length, new) = filter
            .replacement(&text[at..])
            .unwrap_or((letter.len(), letter.into()));
        changed.push_str(&new);
        origins.resize(changed.len(), (at as u32, (at + length) as u32));
        at += length;
    }
    let mut tokens = cut_within(others, tokenizer, &changed, limit);
    tokens.has_overflowed |= at < text.len();
    for token in &mut tokens.list {
        let origins = &origins[token.bytes()];
        token.written = origins
            .first()
            .zip(origins.last())
            .map_or((0, 0), |(first, last)| (first.0, last.1));
    }
    tokens
}
