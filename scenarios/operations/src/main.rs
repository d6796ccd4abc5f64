//! The worker of this crate's scenario.

use holdfast_operations_scenario::Operations;

holdfast_harness::worker!(&[&Operations], holdfast_node::OFFERED);
