//! The shapes of JSON.

use super::*;

const A: &str = r#"{"time":"@","user":"a","event":"buy","value":1.5}"#;
const B: &str =
    r#"{"event": "see", "userId": "\u0062", "timestamp": 1772460306, "tags": [1, {"x": "]"}]}"#;

#[test]
fn common_json_layouts_are_parsed() {
    for shape in [
        "A\nB\n",
        "\u{FEFF}A\r\n\r\n\u{FEFF}B",
        "[A,B]",
        "[\n  A,\n  B\n]\n",
        "[A][B]",
        r#"{"events":[A,B]}"#,
        r#"{"id":"x","meta":{"a":[1]},"batch": [A, B], "count": 2}"#,
    ] {
        assert_rows(
            &shape.replace('A', A).replace('B', B),
            "{}",
            "@ a buy 1.5|@ b see",
        );
    }
}

#[test]
fn members_are_read_in_all_their_types() {
    for (members, expected) in [
        (
            r#""user":12345678901234567890123,"value":true,"id":7"#,
            "12345678901234567890123 e 1 7",
        ),
        (r#""user":123.0,"value":"1.234,5 €""#, "123 e 1234.5"),
        (r#""user":{"id":"a"},"value":null"#, "a e"),
        (
            r#""properties":{"distinct_id":"a","revenue":2e1,"id":"product","name":"x"}"#,
            "a e 20",
        ),
        (
            r#""user":"a","properties":{"$insert_id":"i","value":NaN}"#,
            "a e i",
        ),
    ] {
        assert_rows(
            &format!("{{\n\"time\":\"@\",\n\"event\":\"e\",{members}\n}}"),
            "{}",
            &format!("@ {expected}"),
        );
    }
    assert_rows(A, r#"{"decimal":"comma"}"#, "@ a buy 1.5");
}

#[test]
fn missing_unit_does_not_fall_back_to_a_lower_priority_key() {
    let both = r#"{"time":"@","event":"e","userId":"a","sessionId":"x","ms":1}"#;
    let lesser = r#"{"time":"@","event":"e","sessionId":"y","price":2}"#;
    let text = format!("{lesser}\n{both}");
    assert_rejected(&text, "{}", "line 1, column userId: the unit is missing");
    assert_rows(
        &text,
        r#"{"columns":{"unit":"sessionId","value":"ms"}}"#,
        "@ y e|@ x e 1",
    );
    assert_rejected(
        &format!("{A}\n{}", r#"{"time":"@","event":"e","id":"7"}"#),
        "{}",
        "line 2, column user: the unit is missing",
    );
}

#[test]
fn malformed_json_is_rejected_with_its_line_number() {
    for (shape, expected) in [
        ("[A,\nB", "line 2: unexpected end of JSON"),
        ("[A,\n{\"a\" 1}]", "line 2: invalid JSON"),
        ("[A,\n5]", "line 2: the row is not a JSON object"),
        ("A\n{\"time\":\nB", "line 2"),
        ("{\"events\":[A],\"exposures\":[B]}", "second list"),
        ("{\"time\":\"@\",\"event\":\"e\"}", "on_error"),
        (
            "{\"time\":\"@\",\"event\":\"e\",\"user\":\"a\",\"value\":{\"a\":1}}",
            "column value: the value is an object",
        ),
    ] {
        assert_rejected(&shape.replace('A', A).replace('B', B), "{}", expected);
    }
    let text = format!("{A}\n{{\"time\":\"20\nwarning\n{{\"time\":\n{B}\n{{\"ti");
    let (rows, summary) = events(&text, r#"{"on_error":"skip"}"#).unwrap();
    assert_eq!((rows.len(), summary.skipped), (2, 4));
}
