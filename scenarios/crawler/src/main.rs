//! The worker of this crate's scenario.

use holdfast_crawler_scenario::Crawler;

holdfast_harness::worker!(&[&Crawler], holdfast_node::OFFERED);
