//! The things that Lucene does not have: the strict syntax, notes, corrections and bounds. The search service compares the rest with Lucene.

use holdfast_lucene::{
    Analysis, Case, Operator, ParseError, Parsed, Parser, Pattern, Syntax, TermSlot, Wording,
};
use proptest::test_runner::{Config, RngSeed};

struct Words;

impl Analysis for Words {
    fn slots(&self, text: &str) -> Vec<TermSlot> {
        let slot = |(position, word): (u32, &str)| TermSlot {
            position,
            wordings: vec![Wording {
                terms: vec![(0, word.to_owned())],
                slack: 0,
            }],
        };
        (0..).zip(text.split_whitespace()).map(slot).collect()
    }

    fn normalize(&self, text: &str) -> String {
        text.to_owned()
    }
}

fn parse(syntax: Syntax, text: &str) -> Result<Parsed, ParseError> {
    Parser {
        syntax,
        ..Parser::default()
    }
    .parse(text, &|field, leaf| {
        leaf.on(field.unwrap_or(""), &Words, Operator::Or)
    })
}

#[test]
fn the_strict_syntax_has_precedence() {
    for (text, canonical) in [
        ("a OR b AND c", "a (+b +c)"),
        ("a AND b OR c AND NOT d", "(+a +b) (+c -d)"),
        ("a OR NOT b", "a (-b *:*)"),
        ("a b AND c", "+(a b) +c"),
        ("f:(a OR b)^2 AND NOT (c AND d)", "+(f:a f:b)^2.0 -(+c +d)"),
    ] {
        assert_eq!(
            parse(Syntax::Strict, text).expect(text).query.canonical(""),
            canonical
        );
    }
}

#[test]
fn counterintuitive_queries_get_explanatory_notes() {
    for (text, note) in [
        ("a OR b AND c", "no precedence"),
        ("a OR NOT b", "without b"),
        ("-a", "only excludes"),
        ("a and b", "must be uppercase"),
        ("f:a b", "one word"),
    ] {
        assert!(
            parse(Syntax::Classic, text).expect(text).notes[0].contains(note),
            "{text}"
        );
    }
    assert_eq!(
        parse(Syntax::Classic, "f:a OR (b AND NOT c)").map(|parsed| parsed.notes),
        Ok(Vec::new())
    );
}

#[test]
fn syntax_errors_have_a_position_and_a_suggestion() {
    for (text, position, suggestion) in [
        ("((é b", 6, "((é b))"),
        ("a \"b c", 3, "a \"b c\""),
        ("a AND", 6, "a"),
        ("a OR AND b", 6, "a OR b"),
        ("n:[1 to 5", 6, "n:[1 TO 5]"),
        ("tcp/ip", 4, "tcp\\/ip"),
        ("at:12:30", 6, "at:12\\:30"),
        ("a[0]", 4, "a\\[0\\]"),
        ("*ing", 1, "ing"),
    ] {
        let error = parse(Syntax::Classic, text).expect_err(text);
        assert_eq!(
            (error.position, error.suggestion.as_deref()),
            (position, Some(suggestion)),
            "{text}"
        );
    }
}

#[test]
fn regular_expressions_have_the_classes_of_lucene_9() {
    let mut pattern = Pattern::regexp(r"\d+\W[\w.]", Case::Exact).expect("it is right");
    assert_eq!(
        ["12-a", "1é.", "1_a", "a-a"].map(|term| pattern.matches(term)),
        [true, true, false, false]
    );
}

#[test]
fn the_simple_syntax_skips_any_number_of_open_groups() {
    let parsed = parse(Syntax::Simple, &("(".repeat(60_000) + r"a + b\)) c"));
    assert_eq!(parsed.expect("one group").query.canonical(""), "(+a +b)) c");
}

#[test]
fn errors_identify_the_exceeded_limit() {
    for syntax in [Syntax::Classic, Syntax::Simple, Syntax::Strict] {
        for (text, bound) in [
            ("(".repeat(9000) + "a" + &")".repeat(9000), "64 groups"),
            ("a ".repeat(5000), "4096 clauses"),
            ("a".repeat(70_000), "65536 bytes"),
        ] {
            assert!(
                parse(syntax, &text)
                    .expect_err(bound)
                    .message
                    .contains(bound)
            );
        }
    }
    let mut pattern = Pattern::regexp(".*1.{30}", Case::Exact).expect("it is short");
    pattern.matches(
        &(0..20_000)
            .map(|number| format!("{number:b}"))
            .collect::<String>(),
    );
    assert!(
        pattern
            .check()
            .expect_err("each of 30 characters doubles the states")
            .contains("50000 states")
    );
}

proptest::proptest! {
    #![proptest_config(Config { cases: 20_000, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..Config::default() })]

    #[test]
    fn arbitrary_text_parses_or_fails_with_a_valid_position(text in r#"([-+|!(){}\[\]^"~*?:\\/ aué1<>]| AND | TO ){0,14}"#) {
        assert!(parse(Syntax::Simple, &text).is_ok());
        for syntax in [Syntax::Classic, Syntax::Strict] {
            assert!(parse(syntax, &text).err().is_none_or(|error| error.position <= text.chars().count() + 1));
        }
    }
}
