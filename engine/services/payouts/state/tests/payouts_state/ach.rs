//! Dates in ACH files.

use holdfast_payouts_state::formats::closest_date;

#[test]
fn a_settlement_date_may_be_in_another_year_than_its_file() {
    let closest = |near: &str, day| {
        closest_date(near.parse().unwrap(), day)
            .unwrap()
            .to_string()
    };
    assert_eq!(closest("2027-01-04", 365), "2026-12-31");
    assert_eq!(closest("2026-12-31", 4), "2027-01-04");
    assert_eq!(closest("2028-03-02", 61), "2028-03-01");
}
