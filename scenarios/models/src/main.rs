//! The worker of this crate's scenario.

use holdfast_models_scenario::Models;

holdfast_harness::worker!(&[&Models], holdfast_node::OFFERED);
