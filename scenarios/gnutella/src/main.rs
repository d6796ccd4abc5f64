//! The worker of this crate's scenario.

use holdfast_gnutella_scenario::Gnutella;

holdfast_harness::worker!(&[&Gnutella], &[]);
