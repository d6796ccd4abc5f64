//! The [`Gnutella`] scenario. Its fast lane has up to tens of thousands of servents on one event heap.
//!
//! The servents run the production code and exchange real bytes. The model supplies connections, files, queries and
//! sessions. [`trial`] runs one seed with all checks; [`compare`] and [`hour`] take measurements.

mod adversaries;
mod catalog;
pub mod compare;
mod dht;
pub mod hour;
mod meter;
mod oracle;
mod scenario;
mod tap;
pub mod trial;
mod watch;
mod workload;
mod world;

pub use scenario::Gnutella;

use holdfast_gnutella::SECOND;

const MINUTE: u64 = 60 * SECOND;
const MILLISECOND: u64 = SECOND / 1_000;
