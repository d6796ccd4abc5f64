//! Tests of analysis, definitions and merging. The search scenario tests the store as a whole.

mod geo;
mod legacy;
mod merge;
mod source;
mod tokenizer;

fn seeded() -> proptest::test_runner::Config {
    use proptest::test_runner::{Config, RngSeed};
    Config {
        cases: 5000,
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        ..Config::default()
    }
}
