//! The worker of this crate's scenarios.

use holdfast_documents_scenario::{CATALOG, DocumentLifecycle, Documents};

holdfast_harness::worker!(&[&Documents, &DocumentLifecycle], CATALOG.services);
