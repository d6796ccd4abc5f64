//! The worker of this crate's scenario.

use holdfast_kademlia_scenario::Kademlia;

holdfast_harness::worker!(&[&Kademlia], &[]);
