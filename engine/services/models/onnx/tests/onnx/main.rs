//! Tests of the evaluator through its public interface.
#![allow(clippy::disallowed_methods, reason = "tests read files")]

mod bits;
mod cases;
mod corruption;
mod dense;
mod files;
mod references;
mod rows;
mod writer;
