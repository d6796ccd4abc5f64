//! The worker of this crate's scenarios.

use holdfast_invoices_scenario::{Business, Invoices};

holdfast_harness::worker!(&[&Invoices, &Business], holdfast_node::OFFERED);
