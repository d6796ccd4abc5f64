//! Splits text into tokens.

use super::error::AnalysisError;
use super::{Token, Tokens, regex};
use crate::{legacy::Edition, options::Options};
use ::regex::Regex;
use icu_segmenter::WordSegmenter;
use std::{ops::Range, sync::LazyLock};
use unicode_segmentation::UnicodeSegmentation;

/// The maximum token length in characters. Longer words are split, as in Lucene.
const MAX_WORD: usize = 255;
const KNOWN: [&str; 13] = [
    "char_group",
    "simple_pattern",
    "simple_pattern_split",
    "thai",
    "uax_url_email",
    "pattern",
    "standard",
    "whitespace",
    "letter",
    "keyword",
    "ngram",
    "edge_ngram",
    "path_hierarchy",
];

static EMOJI: LazyLock<Regex> =
    LazyLock::new(|| built_in(r"^[\p{Extended_Pictographic}\p{Regional_Indicator}]|\u{20e3}"));
static THAI: LazyLock<Regex> = LazyLock::new(|| built_in(r"[\u{e01}-\u{e3a}\u{e40}-\u{e4e}]+"));
static URL_OR_EMAIL: LazyLock<Regex> = LazyLock::new(|| {
    built_in(
        r#"(?i:https?|ftp|file)://[^\s<>"]*[^\s<>".,;:!?')\]]|[0-9A-Za-z][0-9A-Za-z._%+'-]*@[0-9A-Za-z-]+(?:\.[0-9A-Za-z-]+)+"#,
    )
});

fn built_in(pattern: &str) -> Regex {
    Regex::new(pattern).expect("the pattern is valid")
}

/// Whether emoji are words.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Emoji {
    Preserved,
    Dropped,
}

#[derive(Clone)]
pub(super) enum Tokenizer {
    /// Unicode word segmentation (UAX #29).
    Standard(Emoji),
    /// Like [`Standard`](Self::Standard), but splits Thai by a dictionary.
    Thai,
    /// Like [`Standard`](Self::Standard), but keeps URLs and email addresses whole.
    UrlEmail,
    /// The text between the matches of a pattern.
    Split(Regex),
    /// This group of each match of a pattern.
    Matches(Regex, usize),
    /// Runs of characters that are in none of these classes, and are not listed.
    Between(Vec<fn(char) -> bool>, Vec<char>),
    /// Runs of characters that match the predicate.
    Runs(fn(char) -> bool),
    /// The whole text.
    Keyword,
    /// N-grams of the runs of characters in these classes or in the string, or of the whole text if both are empty.
    Grams(Grams, Vec<fn(char) -> bool>, String),
    /// Every prefix that ends before this delimiter, and the whole text.
    Path(char),
}

/// N-gram settings, with lengths in characters.
#[derive(Clone, Copy)]
pub(super) struct Grams {
    min: usize,
    max: usize,
    /// The number of leading positions at which n-grams may start.
    starts: usize,
}

impl Grams {
    pub fn read(kind: &str, options: &Options<'_>) -> Result<Grams, AnalysisError> {
        let min = options.count("min_gram")?.unwrap_or(1);
        let max = options.count("max_gram")?.unwrap_or(2);
        if min == 0 || min > max || max > MAX_WORD {
            return Err(AnalysisError::InvalidGramSizes {
                kind: kind.to_owned(),
                limit: MAX_WORD,
            });
        }
        Ok(Grams {
            min,
            max,
            starts: if kind == "ngram" { usize::MAX } else { 1 },
        })
    }

    pub fn of(self, word: &str) -> impl Iterator<Item = Range<usize>> {
        word.char_indices()
            .take(self.starts)
            .flat_map(move |(begin, _)| {
                let lasts = word[begin..]
                    .char_indices()
                    .take(self.max)
                    .skip(self.min - 1);
                lasts.map(move |(last, letter)| begin..begin + last + letter.len_utf8())
            })
    }
}

impl Tokenizer {
    pub fn read(
        kind: &str,
        options: &Options<'_>,
        edition: Edition,
    ) -> Result<Tokenizer, AnalysisError> {
        let has_all_options = edition.has_all_options();
        let class = |name: &String| -> Result<fn(char) -> bool, AnalysisError> {
            match name.as_str() {
                "letter" => Ok(char::is_alphabetic),
                "digit" => Ok(char::is_numeric),
                "whitespace" => Ok(char::is_whitespace),
                "symbol" => Ok(is_symbol),
                "punctuation" => Ok(|letter| {
                    !(letter.is_alphanumeric() || letter.is_whitespace() || is_symbol(letter))
                }),
                _ => Err(options
                    .wrong(
                        "token_chars",
                        "letter, digit, whitespace, symbol or punctuation",
                    )
                    .into()),
            }
        };
        Ok(match kind {
            "standard" if edition >= Edition::Version22 => {
                options.choice("max_token_length", &[("255", ())])?;
                Tokenizer::Standard(Emoji::Preserved)
            }
            "standard" => Tokenizer::Standard(Emoji::Dropped),
            "thai" if has_all_options => Tokenizer::Thai,
            "uax_url_email" if has_all_options => Tokenizer::UrlEmail,
            "pattern" | "simple_pattern" | "simple_pattern_split"
                if has_all_options && options.get("pattern").is_some() =>
            {
                Tokenizer::read_pattern(kind, options)?
            }
            "char_group" if has_all_options => {
                let (letters, names): (Vec<_>, Vec<_>) = options
                    .texts("tokenize_on_chars")?
                    .into_iter()
                    .partition(|name| unescaped(name).is_some());
                Tokenizer::Between(
                    names.iter().map(class).collect::<Result<_, _>>()?,
                    letters.iter().filter_map(|name| unescaped(name)).collect(),
                )
            }
            "whitespace" => Tokenizer::Runs(|letter| {
                !letter.is_whitespace() || "\u{85}\u{a0}\u{2007}\u{202f}".contains(letter)
            }),
            "letter" => Tokenizer::Runs(char::is_alphabetic),
            // The default pattern is `\W+`.
            "pattern" => Tokenizer::Runs(|letter| letter.is_ascii_alphanumeric() || letter == '_'),
            "keyword" => Tokenizer::Keyword,
            "ngram" | "edge_ngram" => {
                let mut names = options.texts("token_chars")?;
                let is_custom =
                    has_all_options && names.extract_if(.., |name| name == "custom").count() > 0;
                let custom = if is_custom {
                    options.required("custom_token_chars")?
                } else {
                    String::new()
                };
                Tokenizer::Grams(
                    Grams::read(kind, options)?,
                    names.iter().map(class).collect::<Result<_, _>>()?,
                    custom,
                )
            }
            "path_hierarchy" => {
                Tokenizer::Path(options.parsed("delimiter", "one character")?.unwrap_or('/'))
            }
            _ => {
                return Err(AnalysisError::unknown("tokenizer", kind, &KNOWN));
            }
        })
    }

    fn read_pattern(kind: &str, options: &Options<'_>) -> Result<Tokenizer, AnalysisError> {
        let pattern = regex::compile(&options.required("pattern")?, options)?;
        let group = match kind {
            "pattern" => options
                .parsed::<i32>("group", "an integer")?
                .and_then(|group| usize::try_from(group).ok()),
            _ => (kind == "simple_pattern").then_some(0),
        };
        match group {
            Some(group) if group >= pattern.captures_len() => {
                Err(options.wrong("group", "a group of the pattern").into())
            }
            Some(group) => Ok(Tokenizer::Matches(pattern, group)),
            None => Ok(Tokenizer::Split(pattern)),
        }
    }

    pub fn cut(&self, text: &str) -> Tokens {
        // Terms are slices of a copy of the text until a filter replaces them.
        let mut tokens = Tokens {
            terms: text.to_owned(),
            list: Vec::with_capacity(text.len() / 5 + 1),
            has_overflowed: false,
        };
        match self {
            Tokenizer::Standard(emoji) => words(text, 0..text.len(), *emoji, &mut tokens),
            Tokenizer::Thai => words_around(&THAI, text, &mut tokens, |run, tokens| {
                let bounds: Vec<usize> = WordSegmenter::new_dictionary(Default::default())
                    .segment_str(&text[run.clone()])
                    .collect();
                bounds
                    .windows(2)
                    .for_each(|word| tokens.mark_word(run.start + word[0]..run.start + word[1]));
            }),
            Tokenizer::UrlEmail => {
                words_around(&URL_OR_EMAIL, text, &mut tokens, |found, tokens| {
                    tokens.mark_word(found)
                })
            }
            Tokenizer::Split(pattern) => {
                let mut start = 0;
                for gap in pattern
                    .find_iter(text)
                    .map(|found| found.range())
                    .chain(std::iter::once(text.len()..text.len()))
                {
                    if start < gap.start {
                        tokens.mark(start..gap.start);
                    }
                    start = gap.end;
                }
            }
            Tokenizer::Matches(pattern, group) => {
                let found = pattern
                    .captures_iter(text)
                    .filter_map(|found| found.get(*group));
                found
                    .filter(|found| !found.is_empty())
                    .for_each(|found| tokens.mark(found.range()));
            }
            Tokenizer::Between(classes, letters) => {
                runs(text, |letter| {
                    !letters.contains(&letter) && !classes.iter().any(|class| class(letter))
                })
                .for_each(|run| tokens.mark_word(run));
            }
            Tokenizer::Runs(belongs) => runs(text, belongs).for_each(|run| tokens.mark_word(run)),
            Tokenizer::Keyword => tokens.mark(0..text.len()),
            Tokenizer::Grams(grams, classes, custom) => {
                for run in runs(text, |letter| {
                    classes.is_empty() && custom.is_empty()
                        || custom.contains(letter)
                        || classes.iter().any(|class| class(letter))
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

/// Parses one character, which may be an escape such as `\n`.
fn unescaped(text: &str) -> Option<char> {
    text.parse().ok().or_else(|| {
        serde_json::from_str::<String>(&format!("\"{text}\""))
            .ok()?
            .parse()
            .ok()
    })
}

/// Passes the matches of a pattern to `special`, and splits the text between them into words.
fn words_around(
    pattern: &Regex,
    text: &str,
    tokens: &mut Tokens,
    special: impl Fn(Range<usize>, &mut Tokens),
) {
    let mut start = 0;
    for found in pattern.find_iter(text) {
        words(text, start..found.start(), Emoji::Preserved, tokens);
        special(found.range(), tokens);
        start = found.end();
    }
    words(text, start..text.len(), Emoji::Preserved, tokens);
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
fn words(text: &str, within: Range<usize>, emoji: Emoji, tokens: &mut Tokens) {
    let bytes = &text.as_bytes()[..within.end];
    let mut at = within.start;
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
            let mark = |(from, word): (usize, &str)| {
                tokens.mark_word(begin + from..begin + from + word.len())
            };
            let run = &text[begin..at];
            if emoji == Emoji::Dropped || run.is_ascii() {
                run.unicode_word_indices().for_each(mark);
            } else {
                let is_word = |word: &str| {
                    word.contains(char::is_alphanumeric) || !word.is_ascii() && EMOJI.is_match(word)
                };
                run.split_word_bound_indices()
                    .filter(|(_, word)| is_word(word))
                    .for_each(mark);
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
        let written = (bytes.start as u32, bytes.end as u32);
        let position = self.list.len() as u32;
        match self.list.len() {
            super::MAX_TOKENS => self.has_overflowed = true,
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
