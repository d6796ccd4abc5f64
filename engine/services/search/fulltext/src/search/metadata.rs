//! Plans queries on metadata fields, which have no slot in the index.

use super::{
    View,
    plan::{Condition, Plan},
    selector::Selector,
};
use crate::{
    Error,
    definition::{METADATA, ROUTING},
    options::fits,
};
use holdfast_lucene::{Number, Test};

impl View {
    /// Plans a test on a field that is not in the index. Unless it is a metadata field, it matches nothing.
    pub(super) fn plan_metadata(
        &self,
        name: &str,
        test: &Test,
        score: f32,
    ) -> Result<Plan<'static>, Error> {
        match (name, test) {
            _ if !METADATA.contains(&name) || self.version == 0 => Ok(Plan::Nothing),
            ("_index" | "_seq_no" | "_version", Test::Exists) => Ok(Plan::All(score)),
            ("_index", _) if self.has_name(test)? => Ok(Plan::All(score)),
            ("_index", _) => Ok(Plan::Nothing),
            ("_seq_no", Test::Numbers(ranges)) => {
                // Sequence number n corresponds to version n + 1.
                let versions = ranges.iter().filter_map(|range| match *range {
                    (Number::Whole(from), Number::Whole(to @ 0..)) => Some(from.max(0) as u64 + 1..=to as u64 + 1),
                    _ => None,
                });
                Ok(Plan::Set(0, Condition::Versions(versions.collect()), score))
            }
            (ROUTING, _) => Err(format!(
                "[_routing] cannot be searched: no document in [{}] has a stored routing value; put the value in a keyword field",
                self.name
            )
            .into()),
            _ => Err(format!("metadata field [{name}] cannot be searched").into()),
        }
    }

    /// Returns whether the index name or one of its aliases passes a test.
    fn has_name(&self, test: &Test) -> Result<bool, Error> {
        let selector = Selector::of(test)?;
        let passes = |name: &String| match test {
            Test::Term(pattern) => fits(pattern, name),
            Test::AnyOf(patterns) => patterns.iter().any(|pattern| fits(pattern, name)),
            _ => selector.as_ref().is_some_and(|selector| selector.has(name)),
        };
        Ok(self.aliases.iter().chain([&self.name]).any(passes))
    }
}
