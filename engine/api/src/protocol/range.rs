//! The `Range` header (RFC 9110, section 14).

use http::{HeaderMap, header};

/// The requested part of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ByteRange {
    /// The whole file. Also used for multiple ranges and for units other than bytes.
    Whole,
    /// The start offset (inclusive) and end offset (exclusive).
    Part(u64, u64),
    /// The range is beyond the end of the file.
    Unsatisfiable,
}

impl ByteRange {
    /// Parses the `Range` header of a request for a file of `bytes` bytes.
    pub fn of(headers: &HeaderMap, bytes: u64) -> ByteRange {
        let Some((first, last)) = headers
            .get(header::RANGE)
            .and_then(|value| value.to_str().ok())
            .and_then(|text| text.strip_prefix("bytes="))
            .and_then(|range| range.split_once('-'))
        else {
            return ByteRange::Whole;
        };
        let number = |text: &str| {
            let is_number = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
            // A number that overflows is beyond the end of any file.
            is_number.then(|| text.parse::<u64>().unwrap_or(u64::MAX))
        };
        let (start, end) = match (first, last, number(first), number(last)) {
            ("", _, _, Some(last)) => (bytes.saturating_sub(last), bytes),
            (_, "", Some(first), _) => (first, bytes),
            (_, _, Some(first), Some(last)) if first <= last => {
                (first, last.saturating_add(1).min(bytes))
            }
            _ => return ByteRange::Whole,
        };
        if start < end {
            ByteRange::Part(start, end)
        } else {
            ByteRange::Unsatisfiable
        }
    }
}
