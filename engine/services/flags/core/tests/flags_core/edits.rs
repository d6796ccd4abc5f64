//! Tests of edits to a flag file.

use holdfast_flags::switch;

#[test]
fn toggling_a_flag_preserves_the_rest_of_the_file() {
    let text = "{ \"flags\": {\n  \"a\": {\"variants\": {\"x\": 1}, \"state\" : \"ENABLED\" } , \"b\": { \"variants\":{\"x\":{}} }}}";
    let off = switch(text, "a", false).expect("it has the flag");
    assert_eq!(off, text.replace("ENABLED", "DISABLED"));
    assert_eq!(switch(&off, "a", true).as_deref(), Ok(text));
    let off = switch(text, "b", false).expect("it has the flag");
    let new = "\"b\": {\"state\": \"DISABLED\",  \"variants\"";
    assert_eq!(off, text.replace("\"b\": { \"variants\"", new));
    let list = r#"{"flags": [{"key": "a", "variants": {"x": 1}}]}"#;
    let off = switch(list, "a", false).expect("it has the flag");
    assert!(off.contains(r#"{"state": "DISABLED", "key""#), "{off}");
    assert!(switch(text, "c", false).is_err());
    let unleash = r#"{"features": [{"name": "a", "enabled": true, "strategies": []}]}"#;
    let off = switch(unleash, "a", false).expect("it has the flag");
    assert_eq!(off, unleash.replace("true", "false"));
    let growthbook = r#"{"features": {"a": {"defaultValue": 1}}}"#;
    let off = switch(growthbook, "a", false).expect("it has the flag");
    assert!(
        off.contains(r#"{"enabled": false, "defaultValue""#),
        "{off}"
    );
}
