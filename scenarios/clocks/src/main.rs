//! The worker of this crate's scenario.

use holdfast_clocks_scenario::{CATALOG, Clocks};

holdfast_harness::worker!(&[&Clocks], CATALOG.services);
