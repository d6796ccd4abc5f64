//! Splits text into tokens.

use super::{Token, Tokens};
use crate::options::{Options, instead};
use std::ops::Range;
use unicode_segmentation::UnicodeSegmentation;

/// The maximum token length in characters. Longer words are split, as in Lucene.
const MAX_WORD: usize = 255;
const KNOWN: [&str; 8] = [
    "pattern",
    "standard",
    "whitespace",
    "letter",
    "keyword",
    "ngram",
    "edge_ngram",
    "path_hierarchy",
];

#[derive(Clone)]
pub(super) enum Tokenizer {
    /// Unicode word segmentation (UAX #29).
    Standard,
    /// Runs of characters that match the predicate.
    Runs(fn(char) -> bool),
    /// The whole text.
    Keyword,
    /// N-grams of the runs of characters in these classes, or of the whole text if there is no class.
    Grams(Grams, Vec<fn(char) -> bool>),
    /// Every prefix that ends before this delimiter, and the whole text.
    Path(char),
}

/// N-gram settings, with lengths in characters.
#[derive(Clone, Copy)]
pub(super) struct Grams {
    least: usize,
    most: usize,
    /// The number of leading positions at which n-grams may start.
    starts: usize,
}

impl Grams {
    pub fn read(kind: &str, options: &Options<'_>) -> Result<Grams, String> {
        let (least, most) = (
            options.count("min_gram")?.unwrap_or(1),
            options.count("max_gram")?.unwrap_or(2),
        );
        if least == 0 || least > most || most > MAX_WORD {
            return Err(format!(
                "[{kind}] requires 1 <= min_gram <= max_gram <= {MAX_WORD}"
            ));
        }
        Ok(Grams {
            least,
            most,
            starts: if kind == "ngram" { usize::MAX } else { 1 },
        })
    }

    pub fn of(self, word: &str) -> impl Iterator<Item = Range<usize>> {
        word.char_indices()
            .take(self.starts)
            .flat_map(move |(begin, _)| {
                let lasts = word[begin..]
                    .char_indices()
                    .take(self.most)
                    .skip(self.least - 1);
                lasts.map(move |(last, letter)| begin..begin + last + letter.len_utf8())
            })
    }
}

impl Tokenizer {
    pub fn read(kind: &str, options: &Options<'_>) -> Result<Tokenizer, String> {
        let class = |name: &String| -> Result<fn(char) -> bool, String> {
            match name.as_str() {
                "letter" => Ok(char::is_alphabetic),
                "digit" => Ok(char::is_numeric),
                "whitespace" => Ok(char::is_whitespace),
                "symbol" => Ok(is_symbol),
                "punctuation" => Ok(|letter| {
                    !(letter.is_alphanumeric() || letter.is_whitespace() || is_symbol(letter))
                }),
                _ => Err(options.wrong(
                    "token_chars",
                    "letter, digit, whitespace, symbol or punctuation",
                )),
            }
        };
        Ok(match kind {
            "standard" => Tokenizer::Standard,
            "whitespace" => Tokenizer::Runs(|letter| {
                !letter.is_whitespace() || "\u{85}\u{a0}\u{2007}\u{202f}".contains(letter)
            }),
            "letter" => Tokenizer::Runs(char::is_alphabetic),
            // Only the default pattern, `\W+`, is supported.
            "pattern" => Tokenizer::Runs(|letter| letter.is_ascii_alphanumeric() || letter == '_'),
            "keyword" => Tokenizer::Keyword,
            "ngram" | "edge_ngram" => {
                let classes = options
                    .texts("token_chars")?
                    .iter()
                    .map(class)
                    .collect::<Result<_, _>>()?;
                Tokenizer::Grams(Grams::read(kind, options)?, classes)
            }
            "path_hierarchy" => {
                Tokenizer::Path(options.parsed("delimiter", "one character")?.unwrap_or('/'))
            }
            _ => {
                return Err(format!(
                    "unknown tokenizer [{kind}]{}",
                    instead(kind, &KNOWN)
                ));
            }
        })
    }

    pub fn cut(&self, text: &str) -> Tokens {
        // Terms are slices of a copy of the text until a filter replaces them.
        let mut tokens = Tokens {
            terms: text.to_owned(),
            list: Vec::with_capacity(text.len() / 5 + 1),
            has_overflown: false,
        };
        match self {
            Tokenizer::Standard => words(text, &mut tokens),
            Tokenizer::Runs(belongs) => runs(text, belongs).for_each(|run| tokens.mark_word(run)),
            Tokenizer::Keyword => tokens.mark(0..text.len()),
            Tokenizer::Grams(grams, classes) => {
                for run in runs(text, |letter| {
                    classes.is_empty() || classes.iter().any(|class| class(letter))
                }) {
                    grams
                        .of(&text[run.clone()])
                        .for_each(|gram| tokens.mark(run.start + gram.start..run.start + gram.end));
                }
            }
            Tokenizer::Path(delimiter) => {
                let ends = text
                    .match_indices(*delimiter)
                    .map(|(end, _)| end)
                    .chain([text.len()]);
                ends.filter(|end| *end > 0)
                    .for_each(|end| tokens.mark(0..end));
                tokens.list.iter_mut().for_each(|token| token.position = 0);
            }
        }
        tokens
    }
}

fn is_symbol(letter: char) -> bool {
    "$+<=>^`|~¢£¤¥©®°±×÷".contains(letter)
        || matches!(letter, '\u{20a0}'..='\u{2bff}' | '\u{1f000}'..='\u{1faff}')
}

fn runs(text: &str, belongs: impl Fn(char) -> bool) -> impl Iterator<Item = Range<usize>> {
    let mut end = 0;
    std::iter::from_fn(move || {
        let begin = end + text[end..].find(&belongs)?;
        end = text[begin..]
            .find(|letter| !belongs(letter))
            .map_or(text.len(), |length| begin + length);
        Some(begin..end)
    })
}

/// Applies Unicode's rules only where a run of ASCII letters and digits could be part of a longer word.
fn words(text: &str, tokens: &mut Tokens) {
    let (bytes, mut at) = (text.as_bytes(), 0);
    let is_wordy = |at: usize| {
        bytes
            .get(at)
            .is_some_and(|byte| byte.is_ascii_alphanumeric() || *byte == b'_' || !byte.is_ascii())
    };
    while at < bytes.len() {
        let begin = at;
        at += bytes[at..]
            .iter()
            .take_while(|byte| byte.is_ascii_alphanumeric())
            .count();
        let may_join = at > begin
            && matches!(bytes.get(at), Some(b'.' | b',' | b';' | b':' | b'\''))
            && is_wordy(at + 1);
        if may_join || is_wordy(at) {
            at += bytes[at..]
                .iter()
                .take_while(|byte| !byte.is_ascii_whitespace())
                .count();
            for (from, word) in text[begin..at].unicode_word_indices() {
                tokens.mark_word(begin + from..begin + from + word.len());
            }
        } else if at > begin {
            tokens.mark_word(begin..at);
        }
        at += 1;
    }
}

impl Tokens {
    #[inline]
    fn mark(&mut self, bytes: Range<usize>) {
        let (written, position) = (
            (bytes.start as u32, bytes.end as u32),
            self.list.len() as u32,
        );
        match self.list.len() {
            super::MAX_TOKENS => self.has_overflown = true,
            _ => self.list.push(Token {
                term: written,
                written,
                position,
                ..Token::default()
            }),
        }
    }

    #[inline]
    fn mark_word(&mut self, mut bytes: Range<usize>) {
        while bytes.len() > MAX_WORD
            && let Some((length, _)) = self.terms[bytes.clone()].char_indices().nth(MAX_WORD)
        {
            self.mark(bytes.start..bytes.start + length);
            bytes.start += length;
        }
        self.mark(bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    proptest::proptest! {
        #![proptest_config(crate::seeded())]

        #[test]
        fn the_short_way_finds_the_words_of_unicode(text in "[aZ19 \n._,;:'’\"(é日カ-]{0,24}") {
            let tokens = Tokenizer::Standard.cut(&text);
            let found: Vec<&str> = tokens.iter().map(|(term, _)| term).collect();
            assert_eq!(found, text.unicode_words().collect::<Vec<_>>());
        }
    }
}
