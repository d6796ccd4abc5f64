//! This crate has no code and no dependents. Cargo unifies the features of all selected packages, so selecting this one
//! beside any other (`cargo test --tests -p holdfast-features -p holdfast-kv`) reuses what the whole workspace compiled.
//!
//! `cargo xtask lint` reports the features that its manifest lacks.

fn main() {}
