//! The worker of this crate's scenario.

use holdfast_documents_scenario::{CATALOG, Documents};

holdfast_harness::worker!(&[&Documents], CATALOG.services);
