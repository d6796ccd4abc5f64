//! Assertions that report a violation instead of panicking.

use holdfast_sim::check::Violation;
use std::fmt::{Debug, Display};

/// The result of a check.
pub type Checked<T = ()> = Result<T, Violation>;

/// Returns a violation of `property` unless the condition holds.
pub fn require(holds: bool, property: &'static str, message: impl FnOnce() -> String) -> Checked {
    if holds {
        Ok(())
    } else {
        Err(Violation::new(property, message()))
    }
}

/// Returns a violation of `property` that names both values, unless they are equal.
pub fn expect_equal<T: PartialEq + Debug>(
    property: &'static str,
    subject: impl Display,
    expected: T,
    actual: T,
) -> Checked {
    require(expected == actual, property, || {
        format!("{subject}: expected {expected:?}, got {actual:?}")
    })
}
