//! Integration tests of the blob store.

mod fetch;
mod store;
