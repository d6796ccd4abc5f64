//! Integration tests of the ledger's rules.

mod differential;
mod long;
mod sessions;
mod state;
mod times;
