//! The worker of this crate's scenarios.

use holdfast_money_scenario::{
    invoices::{Business, Invoices},
    payouts::Payouts,
};

holdfast_harness::worker!(&[&Invoices, &Business, &Payouts], holdfast_node::OFFERED);
