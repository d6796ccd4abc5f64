//! The filters `word_delimiter` and `word_delimiter_graph`, which split words such as `PowerShot-500`.

use super::error::AnalysisError;
use super::{Token, Tokens};
use crate::options::Options;
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

#[derive(Clone, Copy, PartialEq, Eq)]
enum Class {
    Lower,
    Upper,
    /// A letter without case.
    Letter,
    Digit,
    Delimiter,
}

/// The handling of the parts that consist of letters, or of digits.
#[derive(Clone, Copy)]
struct Parts {
    are_emitted: bool,
    are_joined: bool,
}

#[derive(Clone)]
pub(super) struct Delimiter {
    /// Whether the original and the joined parts are alternatives to the whole sequence of parts, not to its first.
    is_graph: bool,
    words: Parts,
    numbers: Parts,
    joins_all: bool,
    keeps_original: bool,
    splits_on_case: bool,
    splits_on_digits: bool,
    drops_possessive: bool,
    adjusts_offsets: bool,
    skips_protected: bool,
    protected: BTreeSet<String>,
    classes: BTreeMap<char, Class>,
}

/// A term to emit, with its byte range in the word.
type Fragment = (String, Range<usize>);

fn read_class(rule: &str) -> Option<(char, Class)> {
    let (letter, class) = rule.rsplit_once("=>")?;
    let letter = letter.trim();
    let code = letter
        .strip_prefix("\\u")
        .and_then(|code| char::from_u32(u32::from_str_radix(code, 16).ok()?));
    let classes = [
        ("LOWER", Class::Lower),
        ("UPPER", Class::Upper),
        ("ALPHA", Class::Letter),
        ("DIGIT", Class::Digit),
        ("SUBWORD_DELIM", Class::Delimiter),
    ];
    Some((
        code.or(letter.parse().ok())?,
        classes.iter().find(|(name, _)| *name == class.trim())?.1,
    ))
}

impl Delimiter {
    pub fn read(kind: &str, options: &Options<'_>) -> Result<Delimiter, AnalysisError> {
        let flag = |name, default| options.flag(name).map(|flag| flag.unwrap_or(default));
        let classes: Option<_> = options
            .texts("type_table")?
            .iter()
            .map(|rule| read_class(rule))
            .collect();
        Ok(Delimiter {
            is_graph: kind == "word_delimiter_graph",
            words: Parts {
                are_emitted: flag("generate_word_parts", true)?,
                are_joined: flag("catenate_words", false)?,
            },
            numbers: Parts {
                are_emitted: flag("generate_number_parts", true)?,
                are_joined: flag("catenate_numbers", false)?,
            },
            joins_all: flag("catenate_all", false)?,
            keeps_original: flag("preserve_original", false)?,
            splits_on_case: flag("split_on_case_change", true)?,
            splits_on_digits: flag("split_on_numerics", true)?,
            drops_possessive: flag("stem_english_possessive", true)?,
            adjusts_offsets: flag("adjust_offsets", true)?,
            skips_protected: flag("ignore_keywords", false)?,
            protected: options.texts("protected_words")?.into_iter().collect(),
            classes: classes.ok_or_else(|| {
                options.wrong(
                    "type_table",
                    "rules such as `# => ALPHA`, with LOWER, UPPER, ALPHA, DIGIT or SUBWORD_DELIM",
                )
            })?,
        })
    }

    fn class(&self, letter: char) -> Class {
        match self.classes.get(&letter) {
            Some(class) => *class,
            None if letter.is_numeric() => Class::Digit,
            None if letter.is_uppercase() => Class::Upper,
            None if letter.is_lowercase() => Class::Lower,
            // As in Lucene, a character outside the Basic Multilingual Plane, such as an emoji, is never a delimiter.
            None if letter.is_alphabetic()
                || letter > '\u{ffff}'
                || unicode_normalization::char::is_combining_mark(letter) =>
            {
                Class::Letter
            }
            None => Class::Delimiter,
        }
    }

    /// Returns the byte ranges of the parts of a word.
    fn split(&self, word: &str) -> Vec<Range<usize>> {
        let mut parts: Vec<Range<usize>> = Vec::new();
        let mut previous = Class::Delimiter;
        let mut letters = word.char_indices();
        while let Some((at, letter)) = letters.next() {
            let class = self.class(letter);
            let after_s = word[at..]
                .strip_prefix("'s")
                .or(word[at..].strip_prefix("'S"));
            let is_possessive = after_s.is_some_and(|rest| {
                rest.chars()
                    .next()
                    .is_none_or(|next| self.class(next) == Class::Delimiter)
            });
            if is_possessive
                && self.drops_possessive
                && !matches!(previous, Class::Digit | Class::Delimiter)
            {
                letters.next();
                previous = Class::Delimiter;
                continue;
            }

            let begins = previous == Class::Delimiter
                || self.splits_on_case && (previous, class) == (Class::Lower, Class::Upper)
                || self.splits_on_digits && (previous == Class::Digit) != (class == Class::Digit);
            match parts.last_mut() {
                _ if class == Class::Delimiter => {}
                Some(part) if !begins => part.end = at + letter.len_utf8(),
                _ => parts.push(at..at + letter.len_utf8()),
            }
            previous = class;
        }
        parts
    }

    /// Returns the alternative sequences of terms for a word. In each, a term has the index of its position.
    fn alternatives(&self, word: &str, parts: &[Range<usize>]) -> Vec<Vec<(u32, Fragment)>> {
        let joined = |run: &[Range<usize>]| {
            (
                run.iter().map(|part| &word[part.clone()]).collect(),
                run[0].start..run[run.len() - 1].end,
            )
        };
        let is_number = |part: &Range<usize>| {
            word[part.clone()].starts_with(|letter| self.class(letter) == Class::Digit)
        };
        let mut split = Vec::new();
        let mut catenated = Vec::new();
        let mut position = 0;
        for run in parts.chunk_by(|previous, next| is_number(previous) == is_number(next)) {
            let handling = if is_number(&run[0]) {
                self.numbers
            } else {
                self.words
            };
            let emitted = run
                .iter()
                .filter(|_| handling.are_emitted || parts.len() == 1);
            let emitted: Vec<(u32, Fragment)> = (position..)
                .zip(emitted.map(|part| joined(std::slice::from_ref(part))))
                .collect();
            if handling.are_joined && (run.len() > 1 || emitted.is_empty()) {
                catenated.push((position, joined(run)));
            } else if self.is_graph {
                catenated.extend(emitted.iter().cloned());
            }
            position += emitted.len().max(handling.are_joined.into()) as u32;
            split.extend(emitted);
        }

        let original = self
            .keeps_original
            .then(|| (0, (word.to_owned(), 0..word.len())));
        let all = (self.joins_all && !parts.is_empty()).then(|| (0, joined(parts)));
        let mut alternatives = Vec::new();
        for sequence in [
            Vec::from_iter(original),
            Vec::from_iter(all),
            catenated,
            split,
        ] {
            if !sequence.is_empty() && !alternatives.contains(&sequence) {
                alternatives.push(sequence);
            }
        }
        alternatives
    }

    pub fn apply(&self, tokens: &mut Tokens) {
        let old = tokens.take();
        let mut shift = 0_i32;
        for stacked in old
            .list
            .chunk_by(|previous, next| previous.position == next.position)
        {
            let position = stacked[0].position.saturating_add_signed(shift);
            let widths = stacked.iter().map(|token| {
                self.emit(
                    old.term(token),
                    Token {
                        position: position.max(token.step),
                        ..*token
                    },
                    tokens,
                )
            });
            shift += widths.fold(0, u32::max) as i32 - 1;
        }
    }

    /// Pushes the terms for a word. Returns the number of positions that they take.
    fn emit(&self, word: &str, token: Token, tokens: &mut Tokens) -> u32 {
        let parts = self.split(word);
        if parts.first() == Some(&(0..word.len()))
            || self.protected.contains(word)
            || self.skips_protected && token.is_protected
        {
            tokens.push(word, token);
            return 1;
        }

        let alternatives = self.alternatives(word, &parts);
        let width =
            |sequence: &Vec<(u32, Fragment)>| sequence.last().map_or(0, |(step, _)| step + 1);
        let longest = alternatives.iter().map(width).max().unwrap_or(0);
        let has_offsets = self.adjusts_offsets && token.bytes().len() == word.len();
        let mut emitted = Vec::new();
        for (wording, sequence) in (1..).zip(&alternatives) {
            for (step, (term, bytes)) in sequence {
                let written = if has_offsets {
                    (
                        token.written.0 + bytes.start as u32,
                        token.written.0 + bytes.end as u32,
                    )
                } else {
                    token.written
                };
                let plain = Token {
                    written,
                    position: token.position + step,
                    ..Token::default()
                };
                let first = sequence[0].0;
                let is_alternative = self.is_graph && alternatives.len() > 1 && first == 0;
                emitted.push((
                    term,
                    if is_alternative {
                        Token {
                            wording,
                            step: *step,
                            slack: longest - width(sequence),
                            ..plain
                        }
                    } else {
                        plain
                    },
                ));
            }
        }
        emitted.sort_by_key(|(_, token)| token.position - token.step);
        emitted
            .into_iter()
            .for_each(|(term, token)| tokens.push(term, token));
        longest
    }
}
