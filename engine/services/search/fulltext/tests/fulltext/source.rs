//! The selection of parts of a document.

use holdfast_fulltext::source::Selection;

#[test]
fn a_selection_descends_only_where_a_pattern_can_match() {
    let source = r#"{"a":{"b":[{"c":1},{"d":2}]},"ab":{"c":3},"e":4}"#;
    for (pattern, selected) in [
        ("e", r#"{"e":4}"#),
        ("a.b.c", r#"{"a":{"b":[{"c":1}]}}"#),
        ("a*c", r#"{"a":{"b":[{"c":1}]},"ab":{"c":3}}"#),
        ("a.*d", r#"{"a":{"b":[{"d":2}]}}"#),
        ("*.d", r#"{"a":{"b":[{"d":2}]}}"#),
        ("ab.c", r#"{"ab":{"c":3}}"#),
        ("a.c", "{}"),
    ] {
        let selection = Selection {
            includes: vec![pattern.to_owned()],
            excludes: Vec::new(),
        };
        assert_eq!(selection.of(source), selected, "{pattern}");
    }
}
