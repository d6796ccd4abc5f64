//! Integration tests of flag evaluation.

mod cases;
mod formats;
mod rules;
