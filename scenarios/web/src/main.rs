//! The worker of this crate's scenarios.

use holdfast_web_scenario::{crawler::Crawler, links::BrokenLinks};

holdfast_harness::worker!(&[&BrokenLinks, &Crawler], holdfast_node::OFFERED);
