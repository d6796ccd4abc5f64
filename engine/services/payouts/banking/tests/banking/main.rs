//! Tests of accounts, banking days and lists of payments.

mod accounts;
mod hours;
mod lists;

use proptest::test_runner::{Config, RngSeed};

/// Few cases from a fixed seed.
fn quick() -> Config {
    Config {
        cases: 500,
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        ..Config::default()
    }
}
