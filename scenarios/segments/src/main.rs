//! The worker of this crate's scenario.

use holdfast_segments_scenario::SegmentFiles;

holdfast_harness::worker!(&[&SegmentFiles], &[]);
