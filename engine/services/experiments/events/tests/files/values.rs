//! The spellings of values.

use super::*;

fn file(values: &str) -> String {
    format!(
        "time;user;event;value\n@;a;b;{}\n",
        values.replace('|', "\n@;a;b;")
    )
}

#[test]
fn common_number_formats_are_parsed() {
    for (values, expected) in [
        (
            "39.7|-2|+3|.5|1e3|1.5E-3|0.30000000000000004|1e15",
            "39.7|-2|3|0.5|1000|0.0015|0.30000000000000004|1000000000000000",
        ),
        ("1.234|39,7", "1234|39.7"),
        ("1,234|39,7", "1.234|39.7"),
        ("1,234|39.7", "1234|39.7"),
        ("1,234|1,234,567", "1234|1234567"),
        ("$1,234.50|USD 3|($2.00)", "1234.5|3|-2"),
        ("1 234,50 €|1.234 €|3 EUR", "1234.5|1234|3"),
        ("TRUE|false", "1|0"),
    ] {
        assert_rows(
            &file(values),
            "{}",
            &format!("@ a b {}", expected.replace('|', "|@ a b ")),
        );
    }
    assert_rows(&file("1.234").replace(';', ","), "{}", "@ a b 1.234");
    assert_rows(&file("1.234"), r#"{"decimal":"comma"}"#, "@ a b 1234");
    assert_rows(&file("1,234"), r#"{"decimal":"point"}"#, "@ a b 1234");
}

#[test]
fn ambiguous_or_invalid_values_are_rejected() {
    for (values, expected) in [
        ("1,234", "`decimal`"),
        ("1.234|5", "`decimal`"),
        ("1.234 €", "`decimal`"),
        (
            "39.7|39,7",
            "line 3, column value: the decimal mark of `39,7` contradicts line 2",
        ),
        ("€5|$5", "two currencies"),
        ("5%", "not a valid number"),
        ("5k", "not a valid number"),
        ("inf", "not a valid number"),
        ("1.2.3", "not a valid number"),
        ("1e16", "out of range"),
        ("-1e999", "out of range"),
    ] {
        assert_rejected(&file(values), "{}", expected);
    }
    assert_rejected(
        "time,user,event,value,currency\n@,a,b,1,EUR\n@,a,b,1,USD\n",
        "{}",
        "line 3, column currency",
    );
}

#[test]
fn conflicting_decimal_mark_beyond_the_lookahead_is_rejected() {
    let text = file(&format!("1.234|{}39,7", "1|".repeat(200_000))).replace(';', "\t");
    assert_rejected(
        &text,
        "{}",
        "line 200003, column value: the decimal mark of `39,7` contradicts line 2",
    );
}
