//! Finds the features to which LightGBM's `pandas_categorical` lists belong.
//!
//! The file has one list for each `category` column of the training data, in order, but does not name those columns.
//! They are usually the categorical features. But LightGBM treats an ordered category as a number, and can be set to
//! treat integers as categorical. A feature gets a list only if every consistent assignment agrees on it.

use holdfast_tensor::categories::{Feature, Values};
use serde_json::Value;

/// The maximum number of pairs of a feature and a list that are examined.
const MAX_PAIRS: usize = 1 << 24;
/// Integers below this magnitude are exact as `f64`.
const EXACT_LIMIT: u128 = 1 << 53;

/// The values that a feature had in training.
#[derive(Clone, Copy)]
pub struct Observed {
    pub is_categorical: bool,
    /// The length of the shortest list of which they could be codes, or `None` if they cannot be codes.
    pub min_length: Option<usize>,
}

impl Observed {
    /// Parses an item of `feature_infos`: `none` for a constant, `[MIN:MAX]`, or categories separated by colons.
    pub fn parse(info: &str, is_listed: bool) -> Observed {
        let is_range = info.starts_with('[');
        let codes = (info.trim_matches(['[', ']']).split(':'))
            .filter(|item| *item != "none" && (is_range || *item != "-1"));
        let mut lengths = codes.map(|code| code.parse::<usize>().ok()?.checked_add(1));
        Observed {
            is_categorical: is_listed || !is_range && info != "none",
            min_length: lengths.try_fold(0, |longest, length| Some(length?.max(longest))),
        }
    }
}

/// Converts a list of categories from JSON. Returns `None` if one is not a scalar.
pub fn values(list: &[Value]) -> Option<Values> {
    let number = |value: &Value| match value {
        Value::Bool(flag) => Some(f64::from(*flag)),
        Value::Number(number) => number.as_f64().filter(|_| {
            (number.as_i128()).is_none_or(|integer| integer.unsigned_abs() < EXACT_LIMIT)
        }),
        _ => None,
    };
    let name = |value: &Value| match value {
        Value::String(name) => Some(name.clone()),
        Value::Number(number) => Some(number.to_string()),
        _ => None,
    };
    let numbers = list.iter().map(number).collect::<Option<_>>();
    (numbers.map(Values::Numbers)).or_else(|| {
        list.iter()
            .map(name)
            .collect::<Option<_>>()
            .map(Values::Names)
    })
}

/// Returns the features that have a list, or may have one.
pub fn assign(observed: &[Observed], lists: &[Vec<Value>]) -> Vec<Feature> {
    let categorical = || (0..observed.len()).filter(|index| observed[*index].is_categorical);
    let fits = |index: usize, list: usize| {
        (observed[index].min_length).is_some_and(|length| length <= lists[list].len())
    };
    let feature = |index, list: Option<usize>| Feature {
        index,
        values: list.and_then(|list| values(&lists[list])),
    };

    let count = categorical().count();
    if count == lists.len()
        && categorical()
            .zip(0..)
            .all(|(index, list)| fits(index, list))
    {
        let pairs = categorical().zip(0..);
        return pairs
            .map(|(index, list)| feature(index, Some(list)))
            .collect();
    }

    // With more lists than categorical features, the others are ordered. With fewer, some features were integers.
    let usual = Rules {
        may_take: &|index, list| {
            fits(index, list) && (count < lists.len() || observed[index].is_categorical)
        },
        may_skip: &|index| count > lists.len() || !observed[index].is_categorical,
    };
    let any = Rules {
        may_take: &fits,
        may_skip: &|_| true,
    };
    let options = [usual, any]
        .iter()
        .find_map(|rules| rules.options(observed.len(), lists.len()));
    let Some(options) = options else {
        return categorical().map(|index| feature(index, None)).collect();
    };
    let features = options.into_iter().enumerate();
    features
        .filter_map(|(index, options)| match options[..] {
            [None] => None,
            [list] => Some(feature(index, list)),
            _ => Some(feature(index, None)),
        })
        .collect()
}

/// The constraints on an assignment of lists to features.
struct Rules<'a> {
    /// Whether a feature can have a list.
    may_take: &'a dyn Fn(usize, usize) -> bool,
    /// Whether a feature can have none.
    may_skip: &'a dyn Fn(usize) -> bool,
}

impl Rules<'_> {
    /// Returns the lists that each feature has in some assignment that keeps their order, with `None` for no list.
    /// Returns `None` if there is no assignment, or the search is too large.
    fn options(&self, features: usize, lists: usize) -> Option<Vec<Vec<Option<usize>>>> {
        if features.saturating_mul(lists + 1) > MAX_PAIRS {
            return None;
        }
        // The moves of a feature when `used` lists are taken: its list, and the number taken afterwards.
        let moves = |index: usize, used: usize| {
            let skip = (self.may_skip)(index).then_some((None, used));
            let take = used < lists && (self.may_take)(index, used);
            skip.into_iter()
                .chain(take.then_some((Some(used), used + 1)))
        };

        // Whether the features from an index on can take the remaining lists.
        let mut can_finish = vec![vec![false; lists + 1]; features + 1];
        can_finish[features][lists] = true;
        for index in (0..features).rev() {
            for used in 0..=lists {
                can_finish[index][used] =
                    moves(index, used).any(|(_, next)| can_finish[index + 1][next]);
            }
        }

        let mut reached = vec![0];
        let mut options = Vec::new();
        for (index, can_finish) in can_finish[1..].iter().enumerate() {
            let valid = (reached.iter())
                .flat_map(|used| moves(index, *used))
                .filter(|(_, next)| can_finish[*next]);
            let mut choices: Vec<_>;
            (choices, reached) = valid.unzip();
            reached.dedup();
            choices.sort_unstable();
            choices.dedup();
            choices.truncate(2);
            options.push(choices);
        }
        can_finish[0][0].then_some(options)
    }
}
