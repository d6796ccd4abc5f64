//! Runs fault plans, and shrinks and describes those that fail.
//!
//! `holdfast-testing` and scenario files are built on this crate; to test your own code, use one of those. A
//! [`Runner`](search::Runner) runs one plan, usually in a [`child`] process, and gets replaying, shrinking and a check
//! for determinism from its provided methods. The result of a search is a [`Found`].

pub mod child;
mod divergence;
mod found;
pub mod search;

pub use divergence::Divergence;
pub use found::Found;
