//! Checks the client [`history`] of any system for linearizability and isolation.

pub mod history;
