//! Integration tests of the link checker.

mod report;
mod tables;
