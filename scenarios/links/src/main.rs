//! The worker of this crate's scenario.

use holdfast_links_scenario::{BrokenLinks, CATALOG};

holdfast_harness::worker!(&[&BrokenLinks], CATALOG.services);
