//! Compares words regardless of case, accents and punctuation.

use std::collections::BTreeMap;
use unicode_normalization::{UnicodeNormalization, char::is_combining_mark};

/// Returns true for a character that only steers the layout, such as a soft hyphen or a mark of direction.
pub fn is_invisible(c: char) -> bool {
    matches!(c, '\u{AD}' | '\u{200B}'..='\u{200F}' | '\u{202A}'..='\u{202E}' | '\u{2060}'..='\u{2069}' | '\u{FEFF}')
}

/// Splits a text into lower-case words without accents, for comparison with a vocabulary. `%` and `#` are words.
pub fn words(text: &str) -> Vec<String> {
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
pub fn key(text: &str) -> String {
    words(text).concat()
}

/// The meanings of phrases, which are looked up by their [`key`].
pub struct Vocabulary<T>(BTreeMap<String, (T, usize)>);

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

    /// Returns the meaning of a [`key`].
    pub fn get(&self, key: &str) -> Option<T> {
        self.ranked(key).map(|(meaning, _)| meaning)
    }

    /// Returns the meaning, and the phrase's position among those of that meaning.
    pub fn ranked(&self, key: &str) -> Option<(T, usize)> {
        self.0.get(key).copied()
    }
}
