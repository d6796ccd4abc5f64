//! The scenarios that need the column store or the search engine, whose libraries take long to compile.

pub mod columns;
pub mod experiments;
pub mod search;
