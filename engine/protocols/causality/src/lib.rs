//! Causality tracking: the happened-before relation without synchronized clocks.
//!
//! - [`Clock`] is a vector clock. Two clocks are ordered, equal or concurrent.
//! - [`Siblings`] are the values of one key that no write has superseded. Each has a dot that identifies its write, so
//!   a write replaces exactly the values that its client read (dotted version vectors).
//! - [`Server`] is a replica of all keys. Replicas accept writes independently and synchronize in any order. Clocks are
//!   pruned only below a stable cut that all replicas have reached, never by size or age.
//! - [`token`] encodes a clock as an opaque causal context for clients.
//! - [`HybridClock`] issues timestamps that stay close to wall-clock time and respect causality.

mod clock;
mod hybrid;
mod server;
mod siblings;
pub mod token;

pub use clock::Clock;
pub use hybrid::{HybridClock, HybridTime, TooFarAhead};
pub use server::{Mutant, Server};
pub use siblings::Siblings;
