//! The worker of this crate's scenario.

use holdfast_discovery_scenario::Discovery;

holdfast_harness::worker!(&[&Discovery], holdfast_node::OFFERED);
