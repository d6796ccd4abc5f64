//! Text in the encodings and spellings in which people save it.

use encoding_rs::{Encoding, UTF_16BE, UTF_16LE, WINDOWS_1252};
use std::{borrow::Cow, collections::BTreeMap};
use unicode_normalization::{UnicodeNormalization, char::is_combining_mark};

/// Decodes UTF-8 or UTF-16, with or without a byte order mark. Anything else is taken as windows-1252.
pub(crate) fn decode(bytes: &[u8]) -> Cow<'_, str> {
    let encoding = match (Encoding::for_bom(bytes), bytes) {
        (Some((encoding, _)), _) => encoding,
        (None, [1..=255, 0, _, 0, ..]) => UTF_16LE,
        (None, [0, 1..=255, 0, _, ..]) => UTF_16BE,
        (None, _) => match str::from_utf8(bytes) {
            Ok(text) => return text.into(),
            Err(_) => WINDOWS_1252,
        },
    };
    encoding.decode(bytes).0
}

/// Splits a text into lower-case words without accents, for comparison with a vocabulary. `%` and `#` are words.
pub(crate) fn words(text: &str) -> Vec<String> {
    let mut plain = String::with_capacity(text.len());
    for c in text.nfkd().flat_map(char::to_lowercase) {
        match c {
            'ß' => plain += "ss",
            '%' | '#' => plain.extend([' ', c, ' ']),
            c if is_combining_mark(c) => {}
            c if c.is_alphanumeric() => plain.push(c),
            _ => plain.push(' '),
        }
    }
    let without_umlauts = |word: &str| {
        word.replace("ae", "a")
            .replace("oe", "o")
            .replace("ue", "u")
    };
    plain.split_whitespace().map(without_umlauts).collect()
}

/// Joins the [`words`] of a text, so that `Stück-Preis`, `STUECKPREIS` and `stuck_preis` are equal.
pub(crate) fn key(text: &str) -> String {
    words(text).concat()
}

/// The meanings of phrases, which are looked up by their [`key`].
pub(crate) struct Vocabulary<T>(BTreeMap<String, (T, usize)>);

impl<T: Copy> Vocabulary<T> {
    /// Takes each meaning with its phrases, separated by `|`.
    pub fn new(meanings: &[(T, &str)]) -> Vocabulary<T> {
        let mut known = BTreeMap::new();
        for (meaning, phrases) in meanings {
            for (rank, phrase) in phrases.split('|').enumerate() {
                known.entry(key(phrase)).or_insert((*meaning, rank));
            }
        }
        Vocabulary(known)
    }

    pub fn get(&self, key: &str) -> Option<T> {
        self.ranked(key).map(|(meaning, _)| meaning)
    }

    /// Returns the meaning, and the phrase's position among those of that meaning.
    pub fn ranked(&self, key: &str) -> Option<(T, usize)> {
        self.0.get(key).copied()
    }
}
