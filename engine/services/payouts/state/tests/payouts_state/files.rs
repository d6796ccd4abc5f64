//! The deadlines of payment files.

use holdfast_banking::TimeOfDay;
use holdfast_money::Date;
use holdfast_payouts_state::apply::is_late;

#[test]
fn a_file_is_late_after_the_local_end_of_its_date() {
    let monday = Date::new(2027, 1, 4).unwrap();
    let at = |hour, minute| (monday, TimeOfDay { hour, minute });
    let hours = |count: i64| count * 3_600;

    assert!(!is_late(at(10, 0), hours(38) - 1, monday.plus(1)));
    assert!(is_late(at(10, 0), hours(38), monday.plus(1)));
    assert!(is_late(at(10, 0), hours(14), monday));
    assert!(!is_late(at(23, 59), 120, monday));
    assert!(is_late(at(23, 59), hours(1), monday));
}
