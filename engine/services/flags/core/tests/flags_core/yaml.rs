//! Tests of flag files in YAML.

use holdfast_flags::to_json;
use serde_json::Value;
use serde_json::json;

#[test]
fn yaml_to_json_preserves_line_numbers() {
    let yaml = "\
# Flags
---
flags:
  banner:
    state: ENABLED
    variants: &both
      on: true
      off: false
    defaultVariant: off
    targeting:
      if:
        - in: [{var: country}, [NL, BE]]
        - on
        - 'off'
  other: {variants: *both}
  text: |
    two
    lines
  7: 1.50
";
    let json = to_json(yaml).expect("it is YAML");
    let value: Value = serde_json::from_str(&json).expect("it is JSON");
    assert_eq!(value["flags"]["banner"]["defaultVariant"], "off");
    assert_eq!(
        value["flags"]["banner"]["variants"],
        json!({"on": true, "off": false})
    );
    assert_eq!(
        value["flags"]["other"]["variants"],
        json!({"on": true, "off": false})
    );
    assert_eq!(value["flags"]["text"], "two\nlines\n");
    assert_eq!(value["flags"]["7"], 1.5);
    for (name, expected) in [("\"banner\"", 4), ("\"NL\"", 12), ("\"other\"", 15)] {
        let before = json.split(name).next().expect("a part");
        assert_eq!(before.matches('\n').count() + 1, expected, "{name}: {json}");
    }
    assert_eq!(
        to_json(" {\"flags\": {}}").as_deref(),
        Ok(" {\"flags\": {}}")
    );
}

#[test]
fn yaml_without_a_json_equivalent_is_rejected_with_its_line() {
    for (yaml, line) in [
        ("flags:\n  a: &a [*a]", 2),
        ("flags: {}\n---\nflags: {}", 2),
        ("flags:\n  <<: {a: 1}", 2),
        ("flags:\n  ? [a]\n  : 1", 2),
        ("flags:\n\t- a: b: c", 2),
    ] {
        let fault = to_json(yaml).expect_err(yaml);
        assert_eq!(fault.line, line, "{yaml}: {fault}");
    }
    let mut bomb =
        "a0: &a0 aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa\n".to_owned();
    for n in 1..40 {
        let last = format!("*a{}", n - 1);
        bomb.push_str(&format!("a{n}: &a{n} [{last}, {last}, {last}]\n"));
    }
    assert!(
        to_json(&bomb)
            .expect_err("it is too long")
            .reason
            .contains("bytes of JSON")
    );
}
