//! Integration tests of the statistical functions.

mod boundaries;
mod cases;
mod properties;
