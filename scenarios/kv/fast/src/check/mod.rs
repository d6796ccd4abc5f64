//! The checkers of Raft and of the key-value store, for both lanes and for real processes.

mod display;
pub mod explained;
pub mod kv;
pub mod raft;
