//! The scenarios of the services that handle money.

pub mod invoices;
pub mod payouts;
