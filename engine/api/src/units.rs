//! Durations and sizes as people write them.

pub use holdfast_units::{
    bytes, duration, format_bytes, format_duration, parse_bytes, parse_duration,
};
