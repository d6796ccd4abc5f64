//! The worker of this crate's scenario.

use holdfast_experiments_scenario::Experiments;

holdfast_harness::worker!(&[&Experiments], holdfast_node::OFFERED);
