//! The operations on terms that token filters share.

use super::Tokens;
use std::borrow::Cow;

/// Whether the original token is kept alongside the tokens derived from it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Original {
    Preserved,
    Dropped,
}

/// Lowercases each character independently, as Lucene does, so that a prefix stays a prefix.
pub(super) fn lowercase(text: &str) -> String {
    text.chars()
        .filter_map(|letter| letter.to_lowercase().next())
        .collect()
}

impl Tokens {
    /// Like [`map`](Self::map), but keeps protected terms.
    pub(super) fn stem(&mut self, stem: impl Fn(&str) -> Cow<'_, str>) {
        for (term, token) in self.take().iter() {
            self.push(
                &if token.is_protected {
                    term.into()
                } else {
                    stem(term)
                },
                *token,
            );
        }
    }

    pub(super) fn map(&mut self, change: impl Fn(&str) -> Cow<'_, str>) {
        for (term, token) in self.take().iter() {
            self.push(&change(term), *token);
        }
    }

    pub(super) fn retain(&mut self, mut keep: impl FnMut(&str) -> bool) {
        let mut list = std::mem::take(&mut self.list);
        list.retain(|token| keep(self.term(token)));
        self.list = list;
    }

    /// Replaces each term with any number of terms at the same position.
    pub(super) fn expand(
        &mut self,
        original: Original,
        mut make: impl FnMut(&str, &mut dyn FnMut(&str)),
    ) {
        for (term, token) in self.take().iter() {
            let mut is_missing = original == Original::Preserved;
            make(term, &mut |derived| {
                is_missing &= derived != term;
                self.push(derived, *token);
            });
            if is_missing {
                self.push(term, *token);
            }
            if self.has_overflowed {
                return;
            }
        }
    }
}
