//! Integration tests of flag evaluation.

mod audit;
mod cases;
mod formats;
mod rollouts;
mod rules;
