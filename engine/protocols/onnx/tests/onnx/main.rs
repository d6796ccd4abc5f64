//! Tests of the evaluator through its public interface.
#![allow(clippy::disallowed_methods, reason = "tests read files")]

mod cases;
mod references;
