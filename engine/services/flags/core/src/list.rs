//! Constant lists, such as allow-lists, with a lookup whose cost hardly depends on their length.

use crate::value::Val;
use serde_json::Value;
use std::cmp::Ordering;

/// A JSON array and an index of its items.
#[derive(Debug)]
pub(crate) struct ConstantList {
    array: Value,
    /// The positions of the items, sorted by [`compare`].
    sorted: Box<[usize]>,
}

impl ConstantList {
    pub fn new(items: Vec<Value>) -> ConstantList {
        let mut sorted: Box<[usize]> = (0..items.len()).collect();
        sorted.sort_by(|a, b| compare(&Val::from(&items[*a]), &Val::from(&items[*b])));
        ConstantList {
            array: items.into(),
            sorted,
        }
    }

    pub fn array(&self) -> &Value {
        &self.array
    }

    pub fn items(&self) -> &[Value] {
        self.array.as_array().map_or(&[], Vec::as_slice)
    }

    /// Whether an item is strictly equal to `needle`.
    pub fn contains(&self, needle: &Val<'_>) -> bool {
        if needle.is_rounded() {
            return self
                .items()
                .iter()
                .any(|item| Val::from(item).is_same(needle));
        }
        let item = |position: usize| Val::from(&self.items()[position]);
        let found = self
            .sorted
            .binary_search_by(|position| compare(&item(*position), needle));
        found.is_ok_and(|index| item(self.sorted[index]).is_same(needle))
    }
}

/// A total order: by type, then by value.
fn compare(left: &Val<'_>, other: &Val<'_>) -> Ordering {
    let rank = |value: &Val<'_>| match value {
        Val::Null => 0,
        Val::Bool(value) => 1 + u8::from(*value),
        Val::Number(_) => 3,
        Val::Text(_) => 4,
        Val::List(_) | Val::Json(_) => 5,
    };
    match (left, other) {
        // Adding zero turns -0 into 0.
        (Val::Number(left), Val::Number(other)) => (left + 0.0).total_cmp(&(other + 0.0)),
        (Val::Text(left), Val::Text(other)) => left.cmp(other),
        _ => rank(left).cmp(&rank(other)),
    }
}
