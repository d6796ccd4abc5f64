//! The worker of this crate's scenario.

use holdfast_groups_scenario::Groups;
use holdfast_runtime::catalog::MINIMAL;

holdfast_harness::worker!(&[&Groups], MINIMAL.services);
