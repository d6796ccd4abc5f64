//! Causality tracking: the happened-before relation without synchronized clocks.
//!
//! - [`Clock`] is a vector clock. Two clocks are ordered, equal or concurrent.
//! - [`Siblings`] are the values of one key that no write has superseded. Each has a dot that identifies its write, so
//!   a write replaces exactly the values that its client read (dotted version vectors).
//! - [`Server`] is a replica of all keys. Replicas accept writes independently and synchronize in any order. Clocks are
//!   pruned only below a stable cut that all replicas have reached, never by size or age.
//! - [`token`] encodes a clock as an opaque causal context for clients.
//! - [`HybridClock`] issues timestamps that stay close to wall-clock time and respect causality.
//!
//! # Examples
//!
//! Concurrent writes become siblings. A write with the context of a read replaces the values that the read returned.
//!
//! ```
//! use holdfast_causality::{Clock, Server};
//! use rand_chacha::{ChaCha8Rng, rand_core::SeedableRng};
//!
//! let mut rng = ChaCha8Rng::seed_from_u64(1);
//! let mut east = Server::<&str, &str>::new(&mut rng);
//! let mut west = Server::<&str, &str>::new(&mut rng);
//!
//! east.put("cart", &Clock::default(), "milk");
//! west.put("cart", &Clock::default(), "eggs");
//! east.copy(&west);
//!
//! let (values, context) = east.get(&"cart");
//! assert_eq!(values, [&"milk", &"eggs"]);
//!
//! east.put("cart", &context, "milk, eggs");
//! west.copy(&east);
//! assert_eq!(west.get(&"cart").0, [&"milk, eggs"]);
//! ```

mod clock;
mod hybrid;
mod server;
mod siblings;
pub mod token;

pub use clock::Clock;
pub use hybrid::{HybridClock, HybridTime, TooFarAhead};
pub use server::Server;
pub use siblings::Siblings;
