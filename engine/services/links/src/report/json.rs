//! JSON (RFC 8259) and JSON Lines reports. JSON is an object `{"job": ..., "results": [...]}` with one result per line,
//! and an optional `comparison` member before the results. JSON Lines contains only the results.
//!
//! The members are those of [`CheckJob`], [`Comparison`](super::Comparison) and [`LinkResult`]. Times are RFC 3339
//! strings. Result ids are 64-bit integers, which may exceed JavaScript's safe integer range.

use super::{Change, ReportOptions, Writer};
use crate::{CheckJob, LinkResult};
use serde::Serialize;

/// The JSON writer.
pub(super) struct Json {
    is_empty: bool,
}

impl Json {
    pub fn begin(job: &CheckJob, options: &ReportOptions, out: &mut String) -> Json {
        out.push_str("{\"job\":");
        encode(job, out);
        if let Some(comparison) = &options.comparison {
            out.push_str(",\"comparison\":");
            encode(comparison, out);
        }
        out.push_str(",\"results\":[");
        Json { is_empty: true }
    }
}

impl Writer for Json {
    fn push(&mut self, result: &LinkResult, _: Option<Change>, out: &mut String) {
        out.push_str(if self.is_empty { "\n" } else { ",\n" });
        self.is_empty = false;
        encode(result, out);
    }

    fn finish(&mut self, out: &mut String) {
        out.push_str("\n]}\n");
    }
}

/// The JSON Lines writer: one result per line.
pub(super) struct JsonLines;

impl Writer for JsonLines {
    fn push(&mut self, result: &LinkResult, _: Option<Change>, out: &mut String) {
        encode(result, out);
        out.push('\n');
    }

    fn finish(&mut self, _: &mut String) {}
}

/// Appends `value` as JSON on one line.
pub(super) fn encode(value: &impl Serialize, out: &mut String) {
    // Cannot fail: these types have no maps with non-string keys, and the output is in memory.
    out.push_str(&serde_json::to_string(value).expect("plain data encodes as JSON"));
}
