use crate::{Flag, FlagEvaluation, FlagSet};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// A flag that differs between two sets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Difference {
    /// The flag.
    pub flag: String,
    /// Whether the flag is in the old set.
    pub was_there: bool,
    /// Whether the flag is in the new set.
    pub is_there: bool,
    /// The changed results, each with the affected contexts.
    pub moves: Vec<Move>,
}

/// A change of result and the contexts that it affects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Move {
    /// The variant before, or the reason why there was none.
    pub from: String,
    /// The variant afterwards, or the reason why there is none.
    pub to: String,
    /// The indexes of the contexts.
    pub contexts: Vec<usize>,
}

/// Returns the flags that differ between two sets, and the affected contexts. `time` is in seconds since the epoch.
pub fn difference(old: &FlagSet, new: &FlagSet, contexts: &[Value], time: u64) -> Vec<Difference> {
    let keys: BTreeSet<&str> = old.flags().chain(new.flags()).map(Flag::key).collect();
    let mut all = Vec::new();
    for key in keys {
        let was = old.get(key);
        let is = new.get(key);
        let is_same_text = was.map(|flag| &flag.source) == is.map(|flag| &flag.source);
        let is_independent = is.is_none_or(|flag| flag.needs.is_empty());
        let is_same_rest = old.shared_source == new.shared_source && old.algorithm == new.algorithm;
        if is_same_text && is_independent && is_same_rest {
            continue;
        }
        // Results are not compared for added or removed flags.
        let contexts = if was.is_some() && is.is_some() {
            contexts
        } else {
            &[]
        };
        let mut moves: BTreeMap<(String, String), Vec<usize>> = BTreeMap::new();
        for (at, context) in contexts.iter().enumerate() {
            let from = old.evaluate(key, context, time);
            let to = new.evaluate(key, context, time);
            if (from.value, from.variant) != (to.value, to.variant) {
                moves
                    .entry((describe(&from), describe(&to)))
                    .or_default()
                    .push(at);
            }
        }
        if is_same_text && moves.is_empty() {
            continue;
        }
        let moves = moves.into_iter();
        all.push(Difference {
            flag: key.to_owned(),
            was_there: was.is_some(),
            is_there: is.is_some(),
            moves: moves
                .map(|((from, to), contexts)| Move { from, to, contexts })
                .collect(),
        });
    }
    all
}

fn describe(evaluation: &FlagEvaluation<'_>) -> String {
    match (evaluation.variant, &evaluation.error) {
        (Some(variant), _) => variant.to_owned(),
        (None, Some((code, _))) => code.as_str().to_owned(),
        (None, None) => evaluation.reason.as_str().to_owned(),
    }
}
