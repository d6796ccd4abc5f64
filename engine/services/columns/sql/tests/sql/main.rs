//! Compares the SQL engine with PostgreSQL.
#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "tests read files and start PostgreSQL"
)]

mod differential;
mod executor;
mod generate;
mod inputs;
mod logic;
mod memory;
mod mutated;
mod postgres;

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
fn is_same_value(one: &str, other: &str) -> bool {
    let places = |text: &str| {
        text.split_once('.')
            .map_or(0, |(_, places)| places.trim_end_matches('0').len())
    };
    let is_inexact = |text: &str| places(text) > 8;
    let trimmed = |text: &str| match text.contains('.') {
        true => text.trim_end_matches('0').trim_end_matches('.').to_owned(),
        false => text.to_owned(),
    };
    let is_number = |text: &str| text.parse::<f64>().is_ok();
    one == other
        || is_number(one) && trimmed(one) == trimmed(other)
        || (is_inexact(one) || is_inexact(other)) && is_close(one, other)
}

fn is_close(one: &str, other: &str) -> bool {
    let numbers = one.parse::<f64>().ok().zip(other.parse::<f64>().ok());
    numbers.is_some_and(|(one, other)| (one - other).abs() <= 1e-12 * one.abs().max(1.0))
}
