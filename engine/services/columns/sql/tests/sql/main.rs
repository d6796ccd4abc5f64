//! Compares the SQL engine with PostgreSQL.
#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "tests read files and start PostgreSQL"
)]

mod differential;
mod executor;
mod functions;
mod generate;
mod inputs;
mod logic;
mod memory;
mod mutated;
mod order;
mod postgres;
mod scale;

/// The result of a query: the type OID of each column, and the values as text.
#[derive(Debug, Default)]
struct Rows {
    types: Vec<u32>,
    values: Vec<Vec<Option<String>>>,
}

trait Database {
    /// Runs one statement. An error is returned as its message.
    fn run(&mut self, sql: &str) -> Result<Rows, String>;
}

/// Returns whether two values are equal. Numbers may differ in trailing zeros, and beyond their twelfth digit if they
/// have more than eight decimal places.
fn is_same_value(left: &str, other: &str) -> bool {
    let decimals = |text: &str| {
        text.split_once('.')
            .map_or(0, |(_, decimals)| decimals.trim_end_matches('0').len())
    };
    let is_inexact = |text: &str| decimals(text) > 8;
    let trimmed = |text: &str| {
        if text.contains('.') {
            text.trim_end_matches('0').trim_end_matches('.').to_owned()
        } else {
            text.to_owned()
        }
    };
    let is_number = |text: &str| text.parse::<f64>().is_ok();
    left == other
        || is_number(left) && trimmed(left) == trimmed(other)
        || (is_inexact(left) || is_inexact(other)) && is_close(left, other)
}

fn is_close(left: &str, other: &str) -> bool {
    let numbers = left.parse::<f64>().ok().zip(other.parse::<f64>().ok());
    numbers.is_some_and(|(left, other)| (left - other).abs() <= 1e-12 * left.abs().max(1.0))
}
