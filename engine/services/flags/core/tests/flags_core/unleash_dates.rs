//! Tests of the dates in Unleash's constraints.

use holdfast_flags::unleash::constraint::date;

const NANOS_PER_SECOND: i128 = 1_000_000_000;

#[test]
fn dates_may_have_any_separator_and_leap_seconds() {
    let new_year = 1_483_228_800 * NANOS_PER_SECOND;
    for (text, nanos) in [
        ("2017-01-01", Some(new_year)),
        ("2017-01-01 01:00:00+01:00", Some(new_year)),
        ("2016-12-31T23:59:60.5Z", Some(new_year - 1)),
        ("2017-01-01T00:59:60+01:00", Some(new_year - 1)),
        (
            "9999-12-31T23:59:59Z",
            Some(253_402_300_799 * NANOS_PER_SECOND),
        ),
        ("2016-12-30T23:59:60Z", None),
        ("2017-01-01T00:00:00", None),
        ("2017-01-01é00:00:00Z", None),
    ] {
        assert_eq!(date(text), nanos, "{text}");
    }
}
