//! Integration tests of the link checker.

mod api;
mod report;
mod tables;
