//! Token filters that look at one term at a time. Data version 22 added them.

use super::error::AnalysisError;
use super::{
    Token, Tokens, regex,
    terms::{Original, lowercase},
};
use crate::options::Options;
use ::regex::Regex;
use frostem::Stemmer;
use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet},
    ops::RangeInclusive,
};
use unicode_normalization::{UnicodeNormalization, char::is_combining_mark};

pub(super) const KNOWN: [&str; 19] = [
    "apostrophe",
    "arabic_normalization",
    "cjk_width",
    "decimal_digit",
    "dictionary_decompounder",
    "german_normalization",
    "icu_folding",
    "keep",
    "keyword_marker",
    "keyword_repeat",
    "kstem",
    "pattern_capture",
    "pattern_replace",
    "persian_normalization",
    "reverse",
    "scandinavian_folding",
    "stemmer_override",
    "truncate",
    "uppercase",
];
/// The digit 0 of the scripts whose digits are converted.
const ZEROS: [u32; 19] = [
    0x660, 0x6f0, 0x7c0, 0x966, 0x9e6, 0xa66, 0xae6, 0xb66, 0xbe6, 0xc66, 0xce6, 0xd66, 0xde6,
    0xe50, 0xed0, 0xf20, 0x1040, 0x17e0, 0xff10,
];

#[derive(Clone)]
pub(super) enum Rewrite {
    /// Maps characters. It also applies to patterns and ranges.
    Normalize(fn(&str) -> String),
    Map(fn(&str) -> String),
    Stem(fn(&str) -> String),
    /// Stems a word as written, and as typed without accents, and removes the accents from both stems.
    StemAndFold(Stemmer),
    Truncate(usize),
    Replace(Regex, String, usize),
    Capture(Vec<Regex>, Original),
    Keep(Words),
    Protect(Words),
    /// Emits each term as protected, and again for stemming.
    Repeat,
    Override(BTreeMap<String, String>),
    Decompound(Decompounder),
}

#[derive(Clone)]
pub(super) struct Words {
    words: BTreeSet<String>,
    ignores_case: bool,
}

impl Words {
    fn read(
        options: &Options<'_>,
        list: &'static str,
        case: &'static str,
    ) -> Result<Words, AnalysisError> {
        options
            .get(list)
            .ok_or_else(|| options.wrong(list, "a list of words"))?;
        let ignores_case = options.flag(case)?.unwrap_or(false);
        let words = options.texts(list)?.into_iter();
        let words = words.map(|word| if ignores_case { lowercase(&word) } else { word });
        Ok(Words {
            words: words.collect(),
            ignores_case,
        })
    }

    fn has(&self, term: &str) -> bool {
        if self.ignores_case {
            self.words.contains(&lowercase(term))
        } else {
            self.words.contains(term)
        }
    }
}

/// Adds the dictionary words that occur within a word.
#[derive(Clone)]
pub(super) struct Decompounder {
    words: Words,
    min_word: usize,
    lengths: RangeInclusive<usize>,
    /// The number of words that may start at one place, longest first.
    per_start: usize,
}

impl Decompounder {
    fn read(options: &Options<'_>) -> Result<Decompounder, AnalysisError> {
        Ok(Decompounder {
            words: Words::read(options, "word_list", "word_list_case")?,
            min_word: options.count("min_word_size")?.unwrap_or(5),
            lengths: options.count("min_subword_size")?.unwrap_or(2)
                ..=options.count("max_subword_size")?.unwrap_or(15).min(255),
            per_start: if options.flag("only_longest_match")? == Some(true) {
                1
            } else {
                usize::MAX
            },
        })
    }

    fn split(&self, term: &str, add: &mut dyn FnMut(&str)) {
        add(term);
        let bounds: Vec<usize> = term
            .char_indices()
            .map(|(at, _)| at)
            .chain([term.len()])
            .collect();
        for start in (0..bounds.len()).filter(|_| bounds.len() > self.min_word) {
            let parts = self
                .lengths
                .clone()
                .filter_map(|length| Some(&term[bounds[start]..*bounds.get(start + length)?]));
            let found: Vec<&str> = parts.filter(|part| self.words.has(part)).collect();
            found[found.len().saturating_sub(self.per_start)..]
                .iter()
                .for_each(|part| add(part));
        }
    }
}

impl Rewrite {
    /// Parses a filter whose type is in [`KNOWN`].
    pub fn read(kind: &str, options: &Options<'_>) -> Result<Rewrite, AnalysisError> {
        Ok(match kind {
            "uppercase" => Rewrite::Normalize(|term| term.chars().map(uppercase).collect()),
            "arabic_normalization" => {
                Rewrite::Normalize(|term| term.chars().filter_map(arabic).collect())
            }
            "persian_normalization" => {
                Rewrite::Normalize(|term| term.chars().filter_map(persian).collect())
            }
            "decimal_digit" => Rewrite::Normalize(|term| term.chars().map(latin_digit).collect()),
            "cjk_width" => Rewrite::Normalize(standard_width),
            "german_normalization" => Rewrite::Normalize(german),
            "scandinavian_folding" => Rewrite::Normalize(scandinavian),
            "icu_folding" => Rewrite::Normalize(|term| {
                without_accents(&term.nfkc().collect::<String>().to_lowercase()).replace('ß', "ss")
            }),
            "reverse" => Rewrite::Map(|term| term.chars().rev().collect()),
            "apostrophe" => {
                Rewrite::Map(|term| term.split(['\'', '’']).next().unwrap_or(term).to_owned())
            }
            "kstem" => Rewrite::Stem(uninflected),
            "truncate" => Rewrite::Truncate(
                options
                    .count("length")?
                    .filter(|length| *length > 0)
                    .ok_or_else(|| options.wrong("length", "above 0"))?,
            ),
            "pattern_replace" => {
                let limit = usize::from(options.flag("all")? == Some(false));
                Rewrite::Replace(
                    regex::compile(&options.required("pattern")?, options)?,
                    regex::replacement(options)?,
                    limit,
                )
            }
            "pattern_capture" => {
                let patterns = options
                    .texts("patterns")?
                    .into_iter()
                    .map(|pattern| regex::compile(&pattern, options));
                let original = if options.flag("preserve_original")? == Some(false) {
                    Original::Dropped
                } else {
                    Original::Preserved
                };
                Rewrite::Capture(patterns.collect::<Result<_, _>>()?, original)
            }
            "keep" => Rewrite::Keep(Words::read(options, "keep_words", "keep_words_case")?),
            "keyword_marker" => Rewrite::Protect(Words::read(options, "keywords", "ignore_case")?),
            "keyword_repeat" => Rewrite::Repeat,
            "stemmer_override" => Rewrite::Override(read_overrides(options)?),
            _ => Rewrite::Decompound(Decompounder::read(options)?),
        })
    }

    pub fn apply(&self, tokens: &mut Tokens) {
        match self {
            Rewrite::Normalize(change) | Rewrite::Map(change) => {
                tokens.map(|term| change(term).into())
            }
            Rewrite::Stem(stem) => tokens.stem(|term| stem(term).into()),
            Rewrite::StemAndFold(stemmer) => stem_and_fold(stemmer, tokens),
            Rewrite::Truncate(length) => tokens.map(|term| {
                term.char_indices()
                    .nth(*length)
                    .map_or(term, |(end, _)| &term[..end])
                    .into()
            }),
            Rewrite::Replace(pattern, replacement, limit) => {
                tokens.map(|term| pattern.replacen(term, *limit, replacement))
            }
            Rewrite::Capture(patterns, original) => tokens
                .expand(Original::Dropped, |term, add| {
                    capture(patterns, *original, term, add)
                }),
            Rewrite::Keep(words) => tokens.retain(|term| words.has(term)),
            Rewrite::Decompound(decompounder) => {
                tokens.expand(Original::Dropped, |term, add| decompounder.split(term, add))
            }
            Rewrite::Protect(_) | Rewrite::Repeat | Rewrite::Override(_) => {
                for (term, token) in tokens.take().iter() {
                    let protected = match self {
                        Rewrite::Protect(words) => words.has(term).then_some(term),
                        Rewrite::Override(stems) => stems
                            .get(term)
                            .map(String::as_str)
                            .filter(|_| !token.is_protected),
                        _ => Some(term),
                    };
                    if let Some(term) = protected {
                        tokens.push(
                            term,
                            Token {
                                is_protected: true,
                                ..*token
                            },
                        );
                    }
                    if protected.is_none() || matches!(self, Rewrite::Repeat) {
                        tokens.push(term, *token);
                    }
                }
            }
        }
    }
}

fn read_overrides(options: &Options<'_>) -> Result<BTreeMap<String, String>, AnalysisError> {
    let mut stems = BTreeMap::new();
    for rule in options.texts("rules")? {
        let (words, stem) = rule
            .split_once("=>")
            .ok_or_else(|| AnalysisError::InvalidOverride { rule: rule.clone() })?;
        stems.extend(
            words
                .split(',')
                .map(|word| (word.trim().to_owned(), stem.trim().to_owned())),
        );
    }
    Ok(stems)
}

fn capture(patterns: &[Regex], original: Original, term: &str, add: &mut dyn FnMut(&str)) {
    let mut groups = Vec::new();
    for captures in patterns
        .iter()
        .flat_map(|pattern| pattern.captures_iter(term))
    {
        groups.extend(
            captures
                .iter()
                .skip(1)
                .flatten()
                .filter(|group| !group.is_empty()),
        );
    }
    groups.retain(|group| original == Original::Dropped || group.len() < term.len());
    groups.sort_by_key(|group| group.start());
    if original == Original::Preserved || groups.is_empty() {
        add(term);
    }
    groups.iter().for_each(|group| add(group.as_str()));
}

fn stem_and_fold(stemmer: &Stemmer, tokens: &mut Tokens) {
    for (term, token) in tokens.take().iter() {
        let stem = |word| {
            if token.is_protected {
                Cow::Borrowed(word)
            } else {
                stemmer.stem(word)
            }
        };
        if term.is_ascii() {
            tokens.push(&without_accents(&stem(term)), *token);
            continue;
        }
        let typed = without_accents(term);
        let stems = [term, &typed].map(|word| without_accents(&stem(word)));
        tokens.push(&stems[0], *token);
        if stems[1] != stems[0] {
            tokens.push(&stems[1], *token);
        }
    }
}

/// Removes the marks from Latin, Greek and Cyrillic letters.
fn without_accents(term: &str) -> String {
    if term.is_ascii() {
        return term.to_owned();
    }
    let letters = term
        .nfd()
        .filter(|letter| !(is_combining_mark(*letter) && *letter < '\u{370}'));
    letters
        .nfc()
        .collect::<String>()
        .replace('œ', "oe")
        .replace('æ', "ae")
}

fn uppercase(letter: char) -> char {
    let mut upper = letter.to_uppercase();
    upper.next().filter(|_| upper.len() == 0).unwrap_or(letter)
}

fn latin_digit(letter: char) -> char {
    let digit = ZEROS
        .iter()
        .find_map(|zero| char::from_digit(u32::from(letter).checked_sub(*zero)?, 10));
    digit.unwrap_or(letter)
}

/// Unifies the forms of alef, yeh and heh, and removes vowel marks and elongation.
fn arabic(letter: char) -> Option<char> {
    match letter {
        '\u{622}' | '\u{623}' | '\u{625}' => Some('\u{627}'),
        '\u{649}' => Some('\u{64a}'),
        '\u{629}' => Some('\u{647}'),
        '\u{640}' | '\u{64b}'..='\u{652}' => None,
        _ => Some(letter),
    }
}

/// Replaces the Persian forms of yeh, kaf and heh with the Arabic ones.
fn persian(letter: char) -> Option<char> {
    match letter {
        '\u{6cc}' | '\u{6d2}' => Some('\u{64a}'),
        '\u{6a9}' => Some('\u{643}'),
        '\u{6c0}' | '\u{6c1}' => Some('\u{647}'),
        '\u{654}' => None,
        _ => Some(letter),
    }
}

/// Converts full-width ASCII and half-width katakana.
fn standard_width(term: &str) -> String {
    let is_odd = |letter: char| matches!(letter, '\u{ff01}'..='\u{ff5e}' | '\u{ff65}'..='\u{ff9f}');
    if term.contains(is_odd) {
        term.nfkc().collect()
    } else {
        term.to_owned()
    }
}

/// Maps `ä` and `ae` to `a`, and so on. The `e` of `que`, `aue` and `eue` stays.
fn german(term: &str) -> String {
    let mut normal = String::with_capacity(term.len());
    let mut absorbs_e = false;
    let mut follows_vowel = false;
    for letter in term.chars() {
        match letter {
            'e' if absorbs_e => {}
            'ä' => normal.push('a'),
            'ö' => normal.push('o'),
            'ü' => normal.push('u'),
            'ß' => normal.push_str("ss"),
            _ => normal.push(letter),
        }
        absorbs_e = matches!(letter, 'a' | 'o') || letter == 'u' && !follows_vowel;
        follows_vowel = "aeiouyqäöü".contains(letter);
    }
    normal
}

/// Maps `å`, `ä`, `æ`, `aa`, `ae` and `ao` to `a`, and `ö`, `ø`, `oe` and `oo` to `o`.
fn scandinavian(term: &str) -> String {
    let mut letters = term.chars().peekable();
    let mut normal = String::with_capacity(term.len());
    while let Some(letter) = letters.next() {
        letters.next_if(|next| {
            "aA".contains(letter) && "aeoAEO".contains(*next)
                || "oO".contains(letter) && "eoEO".contains(*next)
        });
        let bases = [("åäæ", 'a'), ("ÅÄÆ", 'A'), ("öø", 'o'), ("ÖØ", 'O')];
        normal.push(
            bases
                .iter()
                .find(|(forms, _)| forms.contains(letter))
                .map_or(letter, |(_, base)| *base),
        );
    }
    normal
}

/// Removes the ending of an English plural, by the rules of Harman's S-stemmer.
pub(super) fn singular(word: &str) -> String {
    let ends = |endings: &[&str]| endings.iter().any(|ending| word.ends_with(ending));
    match word.strip_suffix('s') {
        Some(_) if word.len() > 3 && ends(&["ies"]) && !ends(&["aies", "eies"]) => {
            format!("{}y", &word[..word.len() - 3])
        }
        Some(stem) if word.len() > 2 && !ends(&["us", "ss", "ies", "aes", "oes", "ees"]) => {
            stem.to_owned()
        }
        _ => word.to_owned(),
    }
}

/// Removes the English endings of plurals, `-ed` and `-ing`, and keeps those that derive other words.
pub(super) fn uninflected(word: &str) -> String {
    let is_vowel = |letter: u8| b"aeiouy".contains(&letter);
    let without = |endings: &[&str], length: usize| {
        endings
            .iter()
            .any(|ending| word.ends_with(ending))
            .then(|| &word[..word.len() - length])
    };
    if word.len() < 4 || !word.bytes().all(|letter| letter.is_ascii_lowercase()) {
        return word.to_owned();
    }
    if let Some(stem) = without(&["ies", "ied"], 3).filter(|stem| stem.len() > 1) {
        return format!("{stem}y");
    }
    if let Some(stem) = without(&["sses", "shes", "ches", "xes", "zzes"], 2) {
        return stem.to_owned();
    }
    if let Some(stem) = word
        .strip_suffix('s')
        .filter(|stem| !stem.ends_with(['s', 'u', 'i']))
    {
        return stem.to_owned();
    }

    let stem = without(&["ing"], 3).or(without(&["ed"], 2).filter(|stem| !stem.ends_with('e')));
    let Some(stem) = stem.filter(|stem| stem.len() > 2 && stem.bytes().any(is_vowel)) else {
        return word.to_owned();
    };
    match *stem.as_bytes() {
        [.., _, _, previous, last] if previous == last && !b"aeiolszf".contains(&last) => {
            stem[..stem.len() - 1].to_owned()
        }
        [.., b'a', b't'] if !stem.ends_with("eat") && !stem.ends_with("oat") => format!("{stem}e"),
        [.., b'b', b'l'] | [.., b'i', b'z'] | [.., b'c' | b'v' | b'u'] => format!("{stem}e"),
        // A single short syllable had a silent `e`, or its consonant would have been doubled.
        [ref start @ .., vowel, last]
            if is_vowel(vowel)
                && !b"aeiouywx".contains(&last)
                && !start.iter().copied().any(is_vowel) =>
        {
            format!("{stem}e")
        }
        _ => stem.to_owned(),
    }
}
