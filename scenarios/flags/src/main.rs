//! The worker of this crate's scenario.

use holdfast_flags_scenario::{CATALOG, Flags};

holdfast_harness::worker!(&[&Flags], CATALOG.services);
