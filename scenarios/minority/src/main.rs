//! The worker of this crate's scenario.

use holdfast_minority_scenario::{CATALOG, FaultyMinority};

holdfast_harness::worker!(&[&FaultyMinority], CATALOG.services);
