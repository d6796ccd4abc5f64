//! The tags that store the scale of a `numeric` without a precision.

use holdfast_sql::{SqlType, Type, Value};

fn power(exponent: u32) -> i128 {
    10i128.pow(exponent)
}

#[test]
fn a_tag_changes_the_text_of_a_number_but_not_its_value() {
    let largest = power(35) - 1;
    for (number, scale, text) in [
        (1_500_000_000, 2, "1.50"),
        (-1_500_000_000, 12, "-1.500000000000"),
        (1_250_000_000, 1, "1.25"),
        (0, 3, "0.000"),
        (0, 0, "0"),
        (largest, 10, "99999999999999999999999999.9999999990"),
        (power(37), 1, "10000000000000000000000000000"),
    ] {
        let tagged = Type::NUMERIC.tagged(number, scale);
        assert_eq!(Value::Int(tagged).untagged().int(), number);
        assert_eq!(SqlType::NUMERIC.show(&Value::Int(tagged)), text);
    }
}

#[test]
fn no_number_in_range_and_no_saturated_result_looks_tagged() {
    for number in [power(38) - 1, 1 - power(38), i128::MAX, i128::MIN] {
        assert_eq!(Value::Int(number).untagged().int(), number);
    }
}
