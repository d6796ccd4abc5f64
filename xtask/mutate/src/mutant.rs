//! A mutant, its id, and the sampling of mutants.

use serde::Serialize;
use std::fmt;
use std::ops::{Range, RangeInclusive};

/// The kinds of mutation. Where two apply to the same code, the rewrite of the earlier kind encloses the other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Kind {
    DroppedStatement,
    SwallowedError,
    SwappedLogic,
    FlippedComparison,
    OffByOne,
}

impl Kind {
    pub(super) fn name(self) -> &'static str {
        match self {
            Kind::DroppedStatement => "dropped statement",
            Kind::SwallowedError => "swallowed error",
            Kind::SwappedLogic => "swapped && and ||",
            Kind::FlippedComparison => "flipped comparison",
            Kind::OffByOne => "off by one",
        }
    }

    /// Returns the operator that replaces `operator`, if this kind applies to it.
    pub(super) fn replacement(self, operator: &str) -> Option<&'static str> {
        let pairs: &[(&str, &str)] = match self {
            Kind::DroppedStatement | Kind::SwallowedError => &[],
            Kind::SwappedLogic => &[("&&", "||")],
            Kind::FlippedComparison => &[("==", "!="), ("<", ">="), (">", "<=")],
            Kind::OffByOne => &[("<", "<="), (">", ">=")],
        };
        let mut both_ways = pairs.iter().flat_map(|&(a, b)| [(a, b), (b, a)]);
        both_ways.find_map(|(from, to)| (from == operator).then_some(to))
    }
}

/// One mutation of one expression or statement.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Mutant {
    /// A hash of the file, the function and the mutated code, so that edits elsewhere do not change it.
    pub id: String,
    pub kind: Kind,
    /// The path from the root of the workspace.
    pub file: String,
    pub line: usize,
    pub function: String,
    pub before: String,
    pub after: String,
    #[serde(skip)]
    pub location: Location,
}

impl fmt::Display for Mutant {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Mutant { id, file, line, .. } = self;
        write!(out, "{id}  {file}:{line}  {}", self.kind.name())
    }
}

/// The position of a mutant in its file.
#[derive(Clone, Debug)]
pub(super) struct Location {
    pub bytes: Range<usize>,
    /// The bytes of the operator. They are empty for a dropped statement.
    pub operator: Range<usize>,
    pub lines: RangeInclusive<usize>,
    pub function_lines: RangeInclusive<usize>,
}

/// Returns a hash that is the same in every release of Rust: FNV-1a, then the finalizer of SplitMix64.
pub(super) fn hash(text: &str) -> u64 {
    let mut hash = text.bytes().fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
    });
    hash = (hash ^ (hash >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    hash = (hash ^ (hash >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    hash ^ (hash >> 31)
}

/// Returns `count` mutants in random order. The rank of each depends only on its id and the seed, so a larger sample starts
/// with the smaller one.
pub(super) fn sample(mutants: &[Mutant], seed: u64, count: usize) -> Vec<&Mutant> {
    let mut ranked = Vec::from_iter(mutants);
    ranked.sort_by_cached_key(|mutant| hash(&format!("{seed} {}", mutant.id)));
    ranked.truncate(count);
    ranked
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::find;

    fn ids(sample: Vec<&Mutant>) -> Vec<&str> {
        sample.iter().map(|mutant| mutant.id.as_str()).collect()
    }

    #[test]
    fn a_sample_depends_only_on_its_seed_and_extends_a_smaller_one() {
        let source = format!("fn f() {{ {} }}", "g();".repeat(100));
        let mutants = find::mutants("a.rs", &source).unwrap();
        let reversed = Vec::from_iter(mutants.iter().rev().cloned());
        let ten = ids(sample(&mutants, 1, 10));

        assert_eq!(ten, ids(sample(&reversed, 1, 10)));
        assert_eq!(ten, ids(sample(&mutants, 1, 20))[..10]);
        assert_ne!(ten, ids(sample(&mutants, 2, 10)));
        assert_eq!(sample(&mutants, 1, 500).len(), 100);
    }
}
