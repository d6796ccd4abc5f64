//! The worker of this crate's scenario.

use holdfast_search_scenario::{CATALOG, FullText};

holdfast_harness::worker!(&[&FullText], CATALOG.services);
