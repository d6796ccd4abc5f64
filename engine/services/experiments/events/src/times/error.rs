//! The errors of parsing a timestamp.

use crate::{cells::quote, evidence::Conflict};

/// The reason why a cell is not a timestamp.
#[derive(Debug, thiserror::Error)]
pub enum TimeError {
    #[error("the time is missing")]
    Missing,
    #[error("{} {kind}", quote(.cell))]
    Invalid { cell: String, kind: TimeErrorKind },
}

/// The defect of a timestamp. Its message follows the quoted cell.
#[derive(Debug, thiserror::Error)]
pub enum TimeErrorKind {
    #[error(
        "is a timestamp that was rounded by a spreadsheet: export the column as text, or with full precision"
    )]
    Rounded,
    #[error("is not a valid time of day, such as 14:05:06")]
    MalformedTimeOfDay,
    #[error("is not a valid timestamp, such as 2026-03-02T14:05:06Z")]
    Malformed,
    #[error(
        "is ambiguous, because the year could be first or last: use a four-digit year, or set `dates` to `dmy` or `mdy`"
    )]
    AmbiguousYear,
    #[error("is separated by dots but does not start with the day: set `dates` to `mdy`")]
    DottedMonthFirst,
    #[error("has a day/month order that contradicts {0}")]
    ConflictingOrder(Conflict),
    #[error(
        "is ambiguous, because the day or the month could be first: set `dates` to `dmy` or `mdy`"
    )]
    AmbiguousOrder,
    #[error("ends in {}, which is an unknown or ambiguous time zone: use an offset, or set `time_zone` to the zone \
                 that it abbreviates", quote(.zone))]
    UnknownZone { zone: String },
    #[error("has no time zone, and {} in the header is ambiguous: set `time_zone`", quote(.zone))]
    AmbiguousHeaderZone { zone: String },
    #[error("is outside the supported years, 1990 to 2200")]
    OutOfRange,
}

impl TimeErrorKind {
    #[cold]
    pub fn in_cell(self, cell: &str) -> TimeError {
        TimeError::Invalid {
            cell: cell.to_owned(),
            kind: self,
        }
    }
}
