//! Operations on updates that need no document.

use crate::{
    update::{Block, Id, Kind, Parent, StateVector, Update},
    wire::Malformed,
};
use std::collections::BTreeMap;

/// The units that an update involves.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Extent {
    /// Covers every unit that the update inserts, deletes or depends on.
    pub units: StateVector,
    /// Whether it inserts all of those units itself, as the export of a document does.
    pub is_complete: bool,
    /// Whether it inserts any.
    pub inserts: bool,
}

impl Extent {
    /// Reads the extent of an update.
    ///
    /// # Errors
    /// Fails if the update is malformed.
    pub fn of(update: &[u8]) -> Result<Extent, Malformed> {
        let Update { blocks, deletions } = Update::decode(update)?;
        let mut units = StateVector::default();
        let mut raise = |client, end: u32| {
            let known = units.0.entry(client).or_default();
            *known = end.max(*known);
        };

        // The units that the update has without a gap, from each client's first.
        let mut prefixes: BTreeMap<u64, u32> = BTreeMap::new();
        for (client, runs) in &blocks {
            for run in runs.iter().filter(|run| run.kind != Kind::Skip) {
                let end = run.clock + run.length;
                raise(*client, end);
                let prefix = prefixes.entry(*client).or_default();
                if run.clock <= *prefix {
                    *prefix = end.max(*prefix);
                }

                let parent = match run.parent {
                    Parent::Unit(id) => Some(id),
                    Parent::Root(_) | Parent::OfNeighbours => None,
                };
                for Id { client, clock } in
                    [run.origin, run.right_origin, parent].into_iter().flatten()
                {
                    raise(client, clock.saturating_add(1));
                }
            }
        }
        for (client, ranges) in &deletions.0 {
            for (clock, length) in ranges.iter().filter(|(_, length)| *length > 0) {
                raise(*client, clock + length);
            }
        }

        Ok(Extent {
            is_complete: units.0 == prefixes,
            inserts: !prefixes.is_empty(),
            units,
        })
    }
}

/// Combines updates into one that has the same effect, like `Y.mergeUpdates`. Their dependencies may be missing.
///
/// # Errors
/// Fails if an update is malformed.
pub fn merge_updates<'a>(
    updates: impl IntoIterator<Item = &'a [u8]>,
) -> Result<Vec<u8>, Malformed> {
    let mut by_client: BTreeMap<u64, Vec<_>> = BTreeMap::new();
    let mut merged = Update::default();
    for update in updates {
        let Update { blocks, deletions } = Update::decode(update)?;
        for (client, runs) in blocks {
            by_client.entry(client).or_default().extend(runs);
        }
        for (client, ranges) in deletions.0 {
            merged.deletions.0.entry(client).or_default().extend(ranges);
        }
    }

    let sorted = |(client, mut runs): Block<'a>| {
        runs.sort_by_key(|run| run.clock);
        (client, runs)
    };
    merged.blocks = by_client.into_iter().rev().map(sorted).collect();
    merged.deletions.join();
    Ok(merged.encode())
}
