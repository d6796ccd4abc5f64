//! Tests of the encodings and data structures. The column store's scenario tests the store as a whole.

mod details;
mod differences;
mod ids;
mod keys;
mod statement_memory;
