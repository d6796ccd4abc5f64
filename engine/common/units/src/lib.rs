//! Parses and formats durations, sizes and RFC 3339 timestamps. This crate never reads a clock.

mod quantity;
pub mod time;
mod timestamp;

pub use quantity::{
    bytes, duration, format_bytes, format_duration, parse_bytes, parse_duration, parse_seconds,
};
pub use timestamp::rfc3339_nanos;
