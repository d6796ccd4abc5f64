//! Human-readable durations and sizes.

pub use holdfast_units::{
    bytes, duration, format_bytes, format_duration, parse_bytes, parse_duration,
};
