//! The worker of this crate's scenario.

use holdfast_payouts_scenario::Payouts;

holdfast_harness::worker!(&[&Payouts], holdfast_node::OFFERED);
