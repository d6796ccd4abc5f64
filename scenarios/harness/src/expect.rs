//! Assertions that report a violation instead of panicking.

use holdfast_sim::check::Violation;
use std::fmt::{Debug, Display};

pub type Checked<T = ()> = Result<T, Violation>;

pub fn require(holds: bool, property: &'static str, message: impl FnOnce() -> String) -> Checked {
    holds
        .then_some(())
        .ok_or_else(|| Violation::new(property, message()))
}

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
