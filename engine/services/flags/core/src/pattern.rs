//! Regular expressions that ignore the case of all letters. `regex_lite` folds only ASCII.

use regex_lite::{Regex, RegexBuilder};

/// The warning for a pattern that [is inexact](Pattern::is_inexact).
pub(crate) const INEXACT: &str = "is case-insensitive only for ASCII letters, because it contains an escaped code point or a non-ASCII range: list both cases";

/// A regular expression.
#[derive(Clone, Debug)]
pub(crate) struct Pattern {
    regex: Regex,
    folding: Folding,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Folding {
    /// The regex engine needs no extra case folding.
    Unneeded,
    /// The pattern is folded, and each input must be.
    Input,
    /// Folding the pattern's text could change its meaning.
    Impossible,
}

impl Pattern {
    /// Compiles a case-sensitive pattern. Returns `None` if the syntax is invalid or unsupported.
    pub fn exact(source: &str) -> Option<Pattern> {
        Some(Pattern {
            regex: Regex::new(source).ok()?,
            folding: Folding::Unneeded,
        })
    }

    /// Compiles a case-insensitive pattern. Returns `None` if the syntax is invalid or unsupported.
    pub fn ignoring_case(source: &str) -> Option<Pattern> {
        let has_escape = ["\\u", "\\U", "\\x"]
            .iter()
            .any(|escape| source.contains(escape));
        let has_range = source.split('[').skip(1).any(|rest| {
            let class = rest.split(']').next().unwrap_or_default();
            let mut ends = class.split('-').skip(1);
            ends.any(|end| end.starts_with(|letter: char| !letter.is_ascii()))
        });
        let (source, folding) = if has_escape || has_range {
            (source.to_owned(), Folding::Impossible)
        } else if source.is_ascii() {
            (source.to_owned(), Folding::Unneeded)
        } else {
            (fold(source), Folding::Input)
        };

        let regex = RegexBuilder::new(&source)
            .case_insensitive(true)
            .build()
            .ok()?;
        Some(Pattern { regex, folding })
    }

    /// Returns whether non-ASCII letters are still matched case-sensitively.
    pub fn is_inexact(&self) -> bool {
        self.folding == Folding::Impossible
    }

    pub fn is_match(&self, text: &str) -> bool {
        if self.folding == Folding::Input {
            self.regex.is_match(&fold(text))
        } else {
            self.regex.is_match(text)
        }
    }
}

/// Maps non-ASCII letters to upper case as JavaScript's regular expressions do: only to a single non-ASCII letter.
fn fold(text: &str) -> String {
    let letters = text.chars().map(|letter| {
        let mut upper = letter.to_uppercase();
        match (upper.next(), upper.next()) {
            (Some(upper), None) if !upper.is_ascii() => upper,
            _ => letter,
        }
    });
    letters.collect()
}
