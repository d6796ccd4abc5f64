//! The worker of this crate's scenarios.

use holdfast_columns_scenario::{ColumnStore, Publishing};

holdfast_harness::worker!(&[&ColumnStore, &Publishing], holdfast_node::OFFERED);
