//! Runs plans, and shrinks those that fail.
//!
//! `holdfast-testing` and scenario files are built on this module; to test your own code, use one of those. A [`Runner`]
//! runs one plan, usually in a [`child`] process, and gets replaying, shrinking and a check for determinism from its
//! provided methods. The result of a search is a [`Counterexample`].

pub mod child;
mod counterexample;
mod divergence;
mod error;
mod run;
mod search;

pub use counterexample::Counterexample;
pub use divergence::Divergence;
pub use error::RunError;
pub use run::{Detail, Run};
pub use search::Runner;

/// Reads the real clock, for time limits only.
#[allow(clippy::disallowed_methods, reason = "time limits are in real time")]
fn now() -> std::time::Instant {
    std::time::Instant::now()
}
