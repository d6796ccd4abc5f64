//! Business day calendars of payment systems.

use holdfast_money::Date;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

const MONDAY: i64 = 0;
const TUESDAY: i64 = 1;
const THURSDAY: i64 = 3;
const SATURDAY: i64 = 5;

/// The business day calendar of a payment system, under current rules.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Calendar {
    /// TARGET business days, on which SEPA transfers settle.
    Target,
    /// Federal Reserve business days, on which ACH and Fedwire settle.
    FederalReserve,
    /// Weekdays except the bank holidays of England and Wales.
    England,
    /// Monday to Friday.
    Weekdays,
    /// Every day, as for instant payments.
    EveryDay,
}

impl Calendar {
    /// Returns true for a banking day.
    pub fn is_open(self, date: Date) -> bool {
        let (year, month, day) = date.parts();
        // 1970 began on a Thursday.
        let weekday = (date.number() + THURSDAY).rem_euclid(7);
        let is_around_easter = || {
            matches!(
                (i64::from(month) - 3) * 31 + i64::from(day) - easter(year.into()),
                -2 | 1
            )
        };
        let is_closed = match self {
            Calendar::EveryDay => false,
            _ if weekday >= SATURDAY => true,
            Calendar::Weekdays => false,
            Calendar::Target => {
                matches!((month, day), (1 | 5, 1) | (12, 25 | 26)) || is_around_easter()
            }
            // A holiday on a Sunday moves to Monday. One on a Saturday does not move.
            Calendar::FederalReserve => matches!(
                (month, day, weekday),
                (1, 1, _)
                    | (6, 19, _)
                    | (7, 4, _)
                    | (11, 11, _)
                    | (12, 25, _)
                    | (1, 2, MONDAY)
                    | (6, 20, MONDAY)
                    | (7, 5, MONDAY)
                    | (11, 12, MONDAY)
                    | (12, 26, MONDAY)
                    | (1 | 2, 15..=21, MONDAY)
                    | (5, 25.., MONDAY)
                    | (9, ..=7, MONDAY)
                    | (10, 8..=14, MONDAY)
                    | (11, 22..=28, THURSDAY)
            ),
            // A holiday on a weekend moves to the next free weekday.
            Calendar::England => {
                matches!(
                    (month, day, weekday),
                    (1, 1, _)
                        | (12, 25 | 26, _)
                        | (1, 2 | 3, MONDAY)
                        | (12, 27 | 28, MONDAY | TUESDAY)
                        | (5, ..=7, MONDAY)
                        | (5 | 8, 25.., MONDAY)
                ) || is_around_easter()
            }
        };
        !is_closed
    }
}

/// Returns Easter Sunday as a day of March, so that 32 is 1 April. This is Lichtenberg's form of Gauss's formula.
fn easter(year: i64) -> i64 {
    let century = year / 100;
    let skipped_leap_days = (3 * century + 3) / 4;
    let moon = (19 * (year % 19) + 15 + skipped_leap_days - (8 * century + 13) / 25) % 30;
    let full_moon = 21 + moon - (moon + year % 19 / 11) / 29;
    let first_sunday = 7 - (year + year / 4 + 2 - skipped_leap_days) % 7;
    full_moon + 7 - (full_moon - first_sunday) % 7
}
