//! The worker of this crate's scenario.

use holdfast_ledger_scenario::{CATALOG, Ledger};

holdfast_harness::worker!(&[&Ledger], CATALOG.services);
