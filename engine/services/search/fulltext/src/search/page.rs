//! A request for a page of hits, its sort order, and its result.

use super::{Address, Key};
use std::cmp::Ordering;

/// A request for a page of hits.
#[derive(Clone, Debug, Default)]
pub struct Page<'a> {
    /// The page size.
    pub size: usize,
    /// The sort order; by score if empty. Ties are broken by write order.
    pub sort: Vec<Sort>,
    /// The [keys](Hit::keys) of the last hit of the previous page, or a prefix of them.
    pub after: Vec<Key>,
    /// Counting may stop above this number of matches.
    pub counted: u64,
    /// The minimum score of a match.
    pub least_score: Option<f32>,
    /// Restricts the search to these documents, which must be sorted.
    pub within: Option<&'a [Address]>,
}

/// A page of hits.
#[derive(Clone, Debug, PartialEq)]
pub struct Hits {
    /// The number of matches on all pages, or one more than [`Page::counted`].
    pub total: u64,
    /// The hits.
    pub hits: Vec<Hit>,
}

/// A document that matches.
#[derive(Clone, Debug, PartialEq)]
pub struct Hit {
    /// The document's address.
    pub address: Address,
    /// The score.
    pub score: f32,
    /// The sort values, ending with that of [`By::Written`].
    pub keys: Vec<Key>,
}

/// One sort key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sort {
    /// The value to sort by.
    pub by: By,
    /// Whether the order is descending.
    pub is_descending: bool,
}

/// A value to sort by.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum By {
    /// The score.
    Score,
    /// The order in which documents were last written.
    Written,
    /// The minimum value of a field.
    Least(String, Missing),
    /// The maximum value of a field.
    Greatest(String, Missing),
}

/// The position of documents without a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Missing {
    /// Before all others.
    First,
    /// After all others.
    Last,
}

impl Sort {
    /// Returns the name of the sort field, if any.
    pub fn field(&self) -> Option<&str> {
        match &self.by {
            By::Least(name, _) | By::Greatest(name, _) => Some(name),
            By::Score | By::Written => None,
        }
    }

    /// Maps a value so that the first hit has the lowest rank.
    pub(super) fn rank(&self, value: Option<i128>) -> i128 {
        match (value, &self.by) {
            (Some(value), _) if self.is_descending => -value,
            (Some(value), _) => value,
            (None, By::Least(_, Missing::First) | By::Greatest(_, Missing::First)) => i128::MIN,
            (None, _) => i128::MAX,
        }
    }

    pub(super) fn compare(&self, left: &Key, other: &Key) -> Ordering {
        let rank = |key: &Key, value| self.rank((*key != Key::Missing).then_some(value));
        rank(left, left.cmp(other) as i128).cmp(&rank(other, 0))
    }
}
