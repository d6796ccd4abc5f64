//! The range of a column's values in each block of documents. Where values follow the write order, as times do, a range
//! or a sort has to read only a few blocks.

use super::{Bits, PartField};
use std::ops::{Range, RangeInclusive};

/// The number of documents in a block. Builds with debug assertions use small ones, so that tests have many.
const ZONE_DOCUMENTS: u32 = if cfg!(debug_assertions) { 16 } else { 2048 };

/// A block of documents that have one value each.
pub(crate) struct Zone {
    pub docs: Range<u32>,
    pub lowest: u64,
    pub highest: u64,
}

impl PartField {
    /// Returns the blocks, or `None` unless every document has exactly one value.
    pub fn zones(&self) -> Option<&[Zone]> {
        let values = &self
            .column
            .as_ref()
            .filter(|column| column.get_cardinality().is_full())?
            .values;
        Some(self.zones.get_or_init(|| {
            let mut codes = Vec::new();
            let zone = |first: u32| {
                let docs = first..values.num_vals().min(first + ZONE_DOCUMENTS);
                codes.resize(docs.len(), 0);
                values.get_range(first.into(), &mut codes);
                let (lowest, highest) = codes.iter().fold((u64::MAX, 0), |(low, high), code| {
                    (low.min(*code), high.max(*code))
                });
                Zone {
                    docs,
                    lowest,
                    highest,
                }
            };
            (0..values.num_vals())
                .step_by(ZONE_DOCUMENTS as usize)
                .map(zone)
                .collect()
        }))
    }

    /// Adds the documents that have a code in a range. `documents` is the size of the part.
    pub fn add_within(&self, codes: &RangeInclusive<u64>, documents: u32, found: &mut Bits) {
        let Some(column) = self
            .column
            .as_ref()
            .filter(|column| column.values.num_vals() > 0)
        else {
            return;
        };
        let mut docs = Vec::new();
        let mut scan = |among: Range<u32>, found: &mut Bits| {
            let from = column.min_value().max(*codes.start());
            let to = column.max_value().min(*codes.end());
            if from <= to {
                docs.clear();
                column.get_docids_for_value_range(from..=to, among, &mut docs);
                docs.iter().for_each(|doc| found.insert(*doc));
            }
        };
        let Some(zones) = self.zones() else {
            return scan(0..documents, found);
        };
        for zone in zones
            .iter()
            .filter(|zone| zone.lowest <= *codes.end() && *codes.start() <= zone.highest)
        {
            if codes.contains(&zone.lowest) && codes.contains(&zone.highest) {
                found.insert_range(zone.docs.clone());
            } else {
                scan(zone.docs.clone(), found);
            }
        }
    }
}
