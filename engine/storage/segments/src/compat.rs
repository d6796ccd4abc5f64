//! Deprecated aliases for released names.

use crate::{Segment, Segments, SegmentsError, Version};
use holdfast_host::Disk;

#[doc(hidden)]
#[deprecated(note = "renamed to `mark_corrupt`")]
pub use crate::mark_corrupt as note_damage;

#[doc(hidden)]
#[deprecated(note = "renamed to `marked_corrupt`")]
pub use crate::marked_corrupt as noted_damage;

impl Segments {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `retained`")]
    pub fn kept(&self) -> impl Iterator<Item = &Version> {
        self.retained()
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `read_range`")]
    pub fn piece(
        &self,
        disk: &mut dyn Disk,
        segment: Segment,
        offset: u64,
        length: usize,
    ) -> Result<Vec<u8>, SegmentsError> {
        self.read_range(disk, segment, offset, length)
    }
}
