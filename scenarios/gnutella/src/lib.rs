//! Gnutella in the fast lane: up to tens of thousands of servents on one event heap.
//!
//! The servents are those that production runs, and they exchange real bytes. The model supplies connections, files, questions
//! and sessions. [`trial`] runs one seed under all checks; [`compare`] and [`hour`] measure.

mod adversaries;
mod catalog;
pub mod compare;
mod dht;
pub mod hour;
mod meter;
mod oracle;
mod society;
mod tap;
pub mod trial;
mod watch;
mod world;

use holdfast_gnutella::SECOND;

const MINUTE: u64 = 60 * SECOND;
const MILLISECOND: u64 = SECOND / 1_000;
