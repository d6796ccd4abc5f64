//! The worker of this crate's scenarios.

use holdfast_data_scenario::{
    columns::{ColumnStore, publish::Publishing},
    experiments::Experiments,
    search::FullText,
};

holdfast_harness::worker!(
    &[&ColumnStore, &Publishing, &FullText, &Experiments],
    holdfast_node::OFFERED
);
