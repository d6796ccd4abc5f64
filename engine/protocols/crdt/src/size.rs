//! The size of a document's encoding, which is what a server stores and sends.

use crate::{
    document::{Document, SizeBound},
    update::{Id, StateVector, Update},
    wire::Malformed,
};

impl Document {
    /// Returns whether the whole document encodes to more than `limit` bytes.
    pub fn encodes_to_more_than(&mut self, limit: usize) -> bool {
        if self.size_bound.bytes > limit && self.size_bound.measured_at != self.edits() {
            self.size_bound = SizeBound {
                bytes: self.encode(&StateVector::default()).len(),
                measured_at: self.edits(),
            };
        }
        self.size_bound.bytes > limit
    }

    /// Returns the bytes of content that an update deletes or overwrites.
    ///
    /// # Errors
    /// Fails if the update is malformed.
    pub fn freed_size(&self, update: &[u8]) -> Result<usize, Malformed> {
        let mut freed = 0;
        for (client, mut ranges) in Update::decode(update)?.deletions.0 {
            ranges.sort_unstable();
            // Ranges may overlap, and no unit must count twice.
            let mut clock = 0;
            for (start, length) in ranges {
                clock = start.max(clock);
                while clock < start + length
                    && let Some(item) = self.item_at(Id { client, clock })
                {
                    let end = item.end().min(start + length);
                    if !item.is_deleted() {
                        let share = u64::from(item.bytes) * u64::from(end - clock);
                        freed += (share / u64::from(item.length)) as usize;
                    }
                    clock = end;
                }
            }
        }
        Ok(freed)
    }
}
