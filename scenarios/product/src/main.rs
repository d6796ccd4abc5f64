//! The worker of this crate's scenarios.

use holdfast_product_scenario::{
    discovery::Discovery, flags::Flags, models::Models, operations::Operations,
};

holdfast_harness::worker!(
    &[&Flags, &Models, &Operations, &Discovery],
    holdfast_node::OFFERED
);
