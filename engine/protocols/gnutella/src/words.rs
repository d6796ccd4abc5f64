//! Keyword extraction and hashing for file names and queries.

use crate::Sha1;
use std::cmp::Reverse;
use unicode_normalization::{UnicodeNormalization, char::is_combining_mark};

/// The minimum length, in bytes, of a keyword that other servents add to their QRP tables.
const ROUTED_BYTES: usize = 3;
/// The minimum length, in characters, of a word that also matches without its last character.
const STEMMED_LETTERS: usize = 5;
/// The maximum number of query keywords looked up in QRP tables.
const MAX_ROUTED: usize = 16;

/// Returns the QRP hash of a word. Its slot in a table of 2^n slots is the top n bits.
///
/// The hash uses the low byte of each UTF-16 code unit of the lower-cased word, as other servents do.
pub fn hash(word: &str) -> u32 {
    let mix =
        |folded, (position, byte): (usize, u8)| folded ^ u32::from(byte) << (position % 4 * 8);
    let folded: u32 = if word.is_ascii() {
        word.bytes()
            .map(|byte| byte.to_ascii_lowercase())
            .enumerate()
            .fold(0, mix)
    } else {
        word.to_lowercase()
            .encode_utf16()
            .map(|unit| unit as u8)
            .enumerate()
            .fold(0, mix)
    };
    folded.wrapping_mul(0x4f1b_bcdc)
}

/// Normalized text: lower case, without accents, and with spaces in place of non-alphanumeric characters.
#[derive(Clone, Debug)]
pub(crate) struct Folded(String);

impl Folded {
    pub fn of(text: &str) -> Folded {
        let mut folded = String::with_capacity(text.len());
        if text.is_ascii() {
            let plain = |byte: u8| {
                if byte.is_ascii_alphanumeric() {
                    byte.to_ascii_lowercase()
                } else {
                    b' '
                }
            };
            folded.extend(text.bytes().map(|byte| char::from(plain(byte))));
            return Folded(folded);
        }
        for letter in text.nfkd().flat_map(char::to_lowercase) {
            match letter {
                'ß' => folded.push_str("ss"),
                'æ' => folded.push_str("ae"),
                'œ' => folded.push_str("oe"),
                'ς' => folded.push('σ'),
                'ł' => folded.push('l'),
                'ı' => folded.push('i'),
                'ø' => folded.push('o'),
                'đ' => folded.push('d'),
                _ if is_combining_mark(letter) => {}
                _ if letter.is_alphanumeric() => folded.push(letter),
                _ => folded.push(' '),
            }
        }
        // Only Hangul jamo are recomposed, into syllables.
        Folded(folded.nfc().collect())
    }

    /// Normalizes a file name and adds alternative spellings that users may type.
    pub fn of_name(name: &str) -> Folded {
        let mut others = String::new();
        add_parts(name, &mut others);
        add_joined(name, &mut others);
        if others.is_empty() {
            Folded::of(name)
        } else {
            Folded::of(&format!("{name}{others}"))
        }
    }

    /// Returns the runs of letters and digits.
    fn runs(&self) -> impl Iterator<Item = &str> {
        self.0.split_ascii_whitespace()
    }

    /// Returns the words: the alphanumeric runs, or single characters for scripts written without spaces.
    pub fn words(&self) -> impl Iterator<Item = &str> {
        let is_ascii = self.0.is_ascii();
        self.runs().flat_map(move |mut run| {
            std::iter::from_fn(move || {
                let find_standalone = |run: &str| {
                    run.char_indices()
                        .find(|(_, letter)| is_standalone(*letter))
                };
                let end = match if is_ascii { None } else { find_standalone(run) } {
                    Some((0, letter)) => letter.len_utf8(),
                    Some((at, _)) => at,
                    None => run.len(),
                };
                let (word, rest) = run.split_at(end);
                run = rest;
                Some(word).filter(|word| !word.is_empty())
            })
        })
    }

    /// Returns the QRP hashes for a file with this name. May contain duplicates.
    pub fn hashes(&self) -> impl Iterator<Item = u32> {
        let whole_runs = self.runs().filter(|run| !run.is_ascii());
        let words = self.words().chain(whole_runs);
        words
            .flat_map(|word| [Some(word), stem(word)])
            .flatten()
            .map(hash)
    }
}

/// Adds the parts of words such as `MyPhotos2019` and `S01E02`: each part alone, and each letter group with the number
/// that follows it.
fn add_parts(name: &str, others: &mut String) {
    if !name.contains(|letter: char| letter.is_uppercase() || letter.is_ascii_digit()) {
        return;
    }
    for run in name.split(|letter: char| !letter.is_alphanumeric()) {
        let pairs = run.chars().zip(run.char_indices().skip(1));
        let is_cut = |last: char, next: char| {
            last.is_ascii_digit() != next.is_ascii_digit()
                || (last.is_lowercase() && next.is_uppercase())
        };
        let cuts: Vec<usize> = pairs
            .filter(|(last, (_, next))| is_cut(*last, *next))
            .map(|(_, (at, _))| at)
            .collect();
        if cuts.is_empty() {
            continue;
        }
        let mut before = 0;
        let mut start = 0;
        for end in cuts.into_iter().chain([run.len()]) {
            others.extend([" ", &run[start..end]]);
            if start > 0 && run.as_bytes()[start].is_ascii_digit() {
                others.extend([" ", &run[before..end]]);
            }
            before = start;
            start = end;
        }
    }
}

/// Adds words without their apostrophes, and abbreviations such as `R.E.M.` and `AC_DC` without their punctuation.
fn add_joined(name: &str, others: &mut String) {
    const APOSTROPHES: [char; 3] = ['\'', '’', '`'];
    if name.contains(APOSTROPHES) {
        let words =
            name.split(|letter: char| !letter.is_alphanumeric() && !APOSTROPHES.contains(&letter));
        for word in words.filter(|word| word.contains(APOSTROPHES)) {
            others.extend([" "].into_iter().chain(word.split(APOSTROPHES)));
        }
    }
    if name.contains(char::is_uppercase) {
        let is_initials = |part: &&str| {
            (1..=2).contains(&part.len()) && part.bytes().all(|byte| byte.is_ascii_uppercase())
        };
        for chunk in name.split(' ') {
            let parts: Vec<&str> = chunk.split(['.', '_', '-']).collect();
            for initials in parts
                .split(|part| !is_initials(part))
                .filter(|initials| initials.len() > 1)
            {
                others.extend([" "].iter().chain(initials).copied());
            }
        }
    }
}

/// Returns whether a character is a word by itself: Thai, Lao, kana, CJK ideographs and Hangul syllables.
fn is_standalone(letter: char) -> bool {
    matches!(u32::from(letter), 0x0e00..=0x0eff | 0x3040..=0x30ff | 0x3400..=0x9fff | 0xac00..=0xd7a3 | 0x2_0000..=0x3_ffff)
}

/// Returns a long word without its last character, so that `river` matches `rivers`.
pub(crate) fn stem(word: &str) -> Option<&str> {
    if word.is_ascii() {
        return (word.len() >= STEMMED_LETTERS).then(|| &word[..word.len() - 1]);
    }
    word.chars().nth(STEMMED_LETTERS - 1)?;
    word.char_indices().next_back().map(|(at, _)| &word[..at])
}

/// The criteria of a query: keywords, or the hash of one file.
#[derive(Clone, Debug)]
pub struct Keywords {
    text: Folded,
    sha1: Option<Sha1>,
    /// The hashes that a Holdfast servent's QRP table contains if the servent has a match.
    needed: Vec<u32>,
    /// The keyword hashes as tokenized by other servents.
    usual: Vec<u32>,
    /// Whether the two lists differ.
    is_cut_otherwise: bool,
}

impl Keywords {
    /// Parses a query. Returns `None` if it is too broad: no hash and fewer than two letters.
    pub fn new(text: &str, sha1: Option<Sha1>) -> Option<Keywords> {
        let text = Folded::of(text);
        if sha1.is_none() && text.runs().map(str::len).sum::<usize>() < 2 {
            return None;
        }
        // Long words are rare, so checking them first rules out most tables and indexes in one lookup.
        let mut runs: Vec<&str> = text.runs().collect();
        runs.sort_by_key(|run| Reverse(run.len()));
        let text = Folded(runs.join(" "));
        let is_long = |word: &&str| word.len() >= ROUTED_BYTES;
        let usual: Vec<u32> = text
            .runs()
            .filter(is_long)
            .take(MAX_ROUTED)
            .map(hash)
            .collect();
        let needed = match sha1 {
            Some(sha1) => vec![hash(&sha1.urn())],
            None => {
                // An ultrapeer's table lacks the short words of third-party leaves.
                let words = text
                    .words()
                    .filter(|word| usual.is_empty() || is_long(word));
                words.take(MAX_ROUTED).map(hash).collect()
            }
        };
        Some(Keywords {
            is_cut_otherwise: needed != usual,
            text,
            sha1,
            needed,
            usual,
        })
    }

    /// Returns whether a file matches: by hash if the query has one, otherwise by having all keywords in its name.
    pub fn matches(&self, name: &str, sha1: Option<Sha1>) -> bool {
        if self.sha1.is_some() {
            return self.sha1 == sha1;
        }
        let name = Folded::of_name(name);
        self.words().all(|keyword| {
            name.words()
                .any(|word| word == keyword || stem(word) == Some(keyword))
        })
    }

    pub(crate) fn words(&self) -> impl Iterator<Item = &str> {
        self.text.words()
    }

    pub(crate) fn sha1(&self) -> Option<Sha1> {
        self.sha1
    }

    /// Returns the hash that is looked up first in QRP tables.
    pub(crate) fn first_hash(&self) -> u32 {
        self.needed.first().copied().unwrap_or(0)
    }

    /// Returns whether a Holdfast servent may have a match. `has` tests its QRP table for a hash.
    #[inline]
    pub(crate) fn are_all_in(&self, has: impl Fn(u32) -> bool) -> bool {
        let all = |hashes: &[u32]| !hashes.is_empty() && hashes.iter().all(|hash| has(*hash));
        all(&self.needed) || (self.is_cut_otherwise && all(&self.usual))
    }

    /// Returns whether a servent of any vendor may have a match. By convention, two thirds of the keywords suffice if
    /// there are three or more.
    pub(crate) fn are_mostly_in(&self, has: impl Fn(u32) -> bool) -> bool {
        let present = self.usual.iter().filter(|hash| has(**hash)).count();
        (self.usual.len() >= 3 && present * 3 >= self.usual.len() * 2) || self.are_all_in(has)
    }
}
