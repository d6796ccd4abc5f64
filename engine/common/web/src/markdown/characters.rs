//! The Unicode character classes that GitHub's rules refer to.

use regex_syntax::hir::{Class, ClassUnicode, HirKind};
use std::sync::LazyLock;

static WORD: LazyLock<ClassUnicode> = LazyLock::new(|| class(r"[\p{Alphabetic}\p{M}\p{Nd}\p{Pc}]"));
static PUNCTUATION: LazyLock<ClassUnicode> = LazyLock::new(|| class(r"[[:punct:]\p{P}]"));

/// Returns whether a character is a letter, a mark, a decimal digit, or a connector such as `_`.
pub fn is_word(character: char) -> bool {
    contains(&WORD, character)
}

/// Returns whether a character is punctuation (GitHub Flavored Markdown, section 2.1).
pub fn is_punctuation(character: char) -> bool {
    contains(&PUNCTUATION, character)
}

fn class(pattern: &str) -> ClassUnicode {
    let parsed = regex_syntax::parse(pattern).expect("the pattern is valid");
    match parsed.into_kind() {
        HirKind::Class(Class::Unicode(class)) => class,
        _ => unreachable!("the pattern is a character class"),
    }
}

fn contains(class: &ClassUnicode, character: char) -> bool {
    let ranges = class.ranges();
    let index = ranges.partition_point(|range| range.end() < character);
    ranges
        .get(index)
        .is_some_and(|range| range.start() <= character)
}
