//! The worker of this crate's scenario.

use holdfast_kv_scenario::RaftKv;
use holdfast_runtime::catalog::MINIMAL;

holdfast_harness::worker!(&[&RaftKv], MINIMAL.services);
