//! The text of dates in scripts, as Java formats them.

use holdfast_fulltext::date::{DateFormat, Zone};
use std::sync::LazyLock;

pub(super) const WEEKDAYS: [&str; 7] = [
    "MONDAY",
    "TUESDAY",
    "WEDNESDAY",
    "THURSDAY",
    "FRIDAY",
    "SATURDAY",
    "SUNDAY",
];

static ISO: LazyLock<DateFormat> = LazyLock::new(DateFormat::default);

pub(super) fn iso_text(date: i64) -> String {
    ISO.print(date, &Zone::UTC)
}

/// Formats a date as `ZonedDateTime` does, which omits trailing parts that are 0.
pub(super) fn short_text(date: i64) -> String {
    iso_text(date)
        .replace(":00.000Z", "Z")
        .replace(".000Z", "Z")
}
