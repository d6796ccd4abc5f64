//! Integration tests of the ledger's rules.

mod long;
mod model;
mod sessions;
mod state;
mod times;
