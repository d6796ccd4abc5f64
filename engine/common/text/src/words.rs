//! Compares words regardless of case, accents and punctuation.

use std::collections::BTreeMap;
use unicode_normalization::{UnicodeNormalization, char::is_combining_mark};

/// Returns whether `c` is an invisible formatting character, such as a soft hyphen or a directional mark.
pub fn is_invisible(c: char) -> bool {
    matches!(c, '\u{AD}' | '\u{200B}'..='\u{200F}' | '\u{202A}'..='\u{202E}' | '\u{2060}'..='\u{2069}' | '\u{FEFF}')
}

/// Splits text into lower-case words without accents, for comparison with a vocabulary. `%` and `#` count as words.
pub fn words(text: &str) -> Vec<String> {
    let plain = normalize(text);
    plain.split_whitespace().map(str::to_owned).collect()
}

/// Joins the [`words`] of a text, so that `Stück-Preis`, `STUECKPREIS` and `stuck_preis` are equal.
pub fn key(text: &str) -> String {
    let mut plain = normalize(text);
    plain.retain(|c| c != ' ');
    plain
}

/// Returns the [`words`] of a text, separated by one or more spaces.
fn normalize(text: &str) -> String {
    let mut plain = String::with_capacity(text.len());
    let mut previous = ' ';
    let push = |c: char| {
        if !c.is_ascii() && is_combining_mark(c) {
            return;
        }
        match c {
            // `ae`, `oe` and `ue` stand for umlauts.
            'e' if matches!(previous, 'a' | 'o' | 'u') => {}
            'ß' => plain += "ss",
            '%' | '#' => plain.extend([' ', c, ' ']),
            c if c.is_alphanumeric() => plain.push(c),
            _ => plain.push(' '),
        }
        previous = c;
    };
    if text.is_ascii() {
        text.chars().map(|c| c.to_ascii_lowercase()).for_each(push);
    } else {
        text.nfkd().flat_map(char::to_lowercase).for_each(push);
    }
    plain
}

/// A map from phrases to values, looked up by [`key`].
pub struct Vocabulary<T>(BTreeMap<String, (T, usize)>);

impl<T: Copy> Vocabulary<T> {
    /// Builds a vocabulary from pairs of a value and its `|`-separated phrases.
    pub fn new(meanings: &[(T, &str)]) -> Vocabulary<T> {
        let mut known = BTreeMap::new();
        for (meaning, phrases) in meanings {
            for (rank, phrase) in phrases.split('|').enumerate() {
                known.entry(key(phrase)).or_insert((*meaning, rank));
            }
        }
        Vocabulary(known)
    }

    /// Returns the value for a [`key`].
    pub fn get(&self, key: &str) -> Option<T> {
        self.ranked(key).map(|(meaning, _)| meaning)
    }

    /// Returns the value, and the phrase's index among the phrases for that value.
    pub fn ranked(&self, key: &str) -> Option<(T, usize)> {
        self.0.get(key).copied()
    }
}

#[cfg(test)]
mod tests {
    use super::{key, words};

    #[test]
    fn case_accents_umlauts_and_punctuation_are_ignored() {
        for (text, expected) in [
            ("STUECKPREIS", &["stuckpreis"][..]),
            (" Stück-Preis ", &["stuck", "preis"]),
            ("Größe, Groesse", &["grosse", "grosse"]),
            ("VAT% #1", &["vat", "%", "#", "1"]),
            ("queue aee a_e", &["quu", "ae", "a", "e"]),
            ("Üe Ｎｏ²", &["u", "no2"]),
            ("-", &[]),
        ] {
            assert_eq!(words(text), expected, "{text}");
            assert_eq!(key(text), expected.concat(), "{text}");
        }
    }
}
