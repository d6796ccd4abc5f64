//! Rejects retired terms in Rust identifiers, comments and Markdown.

use super::{
    Finding, files, read,
    tokens::{Token, tokens},
};
use crate::XtaskError;
use std::path::Path;

/// Each retired noun, and the standard term for it.
const RETIRED: [(&str, &str); 21] = [
    ("agenda", "work queue"),
    ("annex", "metadata"),
    ("asker", "client"),
    ("chore", "background task"),
    ("clerk", "client"),
    ("dice", "rng"),
    ("door", "listener"),
    ("founder", "initial member"),
    ("liar", "Byzantine node"),
    ("luck", "seed offset"),
    ("newcomer", "joining member"),
    ("patience", "timeout"),
    ("platter", "durable state"),
    ("refusal", "error or rejection"),
    ("rival", "baseline"),
    ("shelf", "cache"),
    ("stranger", "unknown peer"),
    ("twist", "swarm option"),
    ("unfit", "invalid"),
    ("upkeep", "maintenance"),
    ("villain", "Byzantine node"),
];

/// Words that are retired only in identifiers, because they are ordinary English in a sentence.
const RETIRED_NAMES: [(&str, &str); 13] = [
    ("birth", "data id"),
    ("desk", "context"),
    ("doubts", "warnings"),
    ("founding", "bootstrap"),
    ("hands", "context"),
    ("kin", "same cluster"),
    ("lab", "handle"),
    ("mend", "repair"),
    ("rig", "test hooks"),
    ("spares", "pool"),
    ("trouble", "error"),
    ("wish", "request"),
    ("wishes", "requests"),
];

/// Released fields, which cannot be aliased. They are accepted only as fields.
const FIELDS: [&str; 19] = [
    "birth",
    "doubts",
    "download_patience",
    "founder",
    "founders",
    "is_stranger",
    "kin",
    "luck",
    "mends",
    "patience",
    "refusals",
    "rival",
    "rival_value",
    "spares",
    "trouble",
    "troubles",
    "twists",
    "upkeep",
    "wishes",
];

/// Released enum variants and associated types. They are accepted except as the name of a new type.
const VARIANTS: [&str; 8] = [
    "BirthNotTold",
    "Door",
    "FoundersInSnapshot",
    "Newcomer",
    "Refusal",
    "RefusalCounted",
    "RefusalForgotten",
    "Stranger",
];

/// Programs that were written against other interfaces, and this file.
const EXEMPT: [&str; 3] = ["fixtures/etcd-client", "scenarios/released", file!()];

/// Checks the workspace at `root`.
pub fn check(root: &Path) -> Result<Vec<Finding>, XtaskError> {
    let mut findings = Vec::new();
    for file in files(root, Path::new(""), &[".rs", ".md"])? {
        if file.ends_with("compat.rs") || EXEMPT.iter().any(|path| file.starts_with(path)) {
            continue;
        }
        let text = read(root, &file)?;
        let is_rust = file.extension().is_some_and(|extension| extension == "rs");
        let found = if is_rust {
            in_rust(&text)
        } else {
            in_markdown(&text)
        };
        findings.extend(found.into_iter().map(|(line, term, standard)| Finding {
            file: file.clone(),
            line,
            rule: "terms",
            problem: format!("`{term}` uses a retired term"),
            instead: format!("use the standard term, such as \"{standard}\""),
        }));
    }
    Ok(findings)
}

/// A line number, the offending word, and its replacement.
type Use<'a> = (usize, &'a str, &'static str);

fn in_rust(source: &str) -> Vec<Use<'_>> {
    let tokens = tokens(source);
    let mut found = Vec::new();
    let mut brackets = Vec::new();
    for (index, token) in tokens.iter().enumerate() {
        match token.text {
            "(" | "[" | "{" => brackets.push(token.text),
            ")" | "]" | "}" => drop(brackets.pop()),
            name => {
                let standard = words(name).find_map(|word| {
                    replacement(word, &RETIRED).or_else(|| replacement(word, &RETIRED_NAMES))
                });
                if let Some(standard) = standard
                    && !is_released(&tokens, index, brackets.last() == Some(&"{"))
                {
                    found.push((token.line, name, standard));
                }
            }
        }
    }

    let lines = (1..).zip(source.lines().map(str::trim_start));
    found.extend(in_prose(lines.filter(|(_, line)| line.starts_with("//"))));
    found
}

fn is_released(tokens: &[Token<'_>], index: usize, is_in_braces: bool) -> bool {
    let text = |index: usize| tokens.get(index).map_or("", |token| token.text);
    let name = text(index);
    let before = text(index.wrapping_sub(1));
    if VARIANTS.contains(&name) {
        return !["struct", "enum", "trait"].contains(&before);
    }
    let is_labelled =
        is_in_braces && text(index + 1) == ":" && !["let", "mut", "|"].contains(&before);
    FIELDS.contains(&name) && (before == "." || is_labelled)
}

fn in_markdown(text: &str) -> Vec<Use<'_>> {
    in_prose((1..).zip(text.lines()))
}

/// Checks lines of text outside code spans and code blocks, which may quote released names.
fn in_prose<'a>(lines: impl Iterator<Item = (usize, &'a str)>) -> Vec<Use<'a>> {
    let mut found = Vec::new();
    let mut is_code = false;
    for (number, line) in lines {
        is_code ^= line.contains("```");
        let prose = line.split('`').step_by(2).filter(|_| !is_code);
        for word in prose
            .flat_map(|text| text.split(|letter: char| !letter.is_alphanumeric() && letter != '_'))
        {
            found.extend(replacement(word, &RETIRED).map(|standard| (number, word, standard)));
        }
    }
    found
}

/// Splits an identifier at underscores and at the capitals of camel case.
fn words(name: &str) -> impl Iterator<Item = &str> {
    let chunks = name.as_bytes().chunk_by(|left, right| {
        *left != b'_'
            && *right != b'_'
            && !(left.is_ascii_lowercase() && right.is_ascii_uppercase())
    });
    chunks.filter_map(|chunk| str::from_utf8(chunk).ok())
}

/// Returns the standard term if `word`, or its singular, is in `retired`.
fn replacement(word: &str, retired: &[(&str, &'static str)]) -> Option<&'static str> {
    let singular = word.strip_suffix(['s', 'S']).unwrap_or(word);
    let matches =
        |term: &str| word.eq_ignore_ascii_case(term) || singular.eq_ignore_ascii_case(term);
    retired
        .iter()
        .find(|(term, _)| matches(term))
        .map(|(_, standard)| *standard)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rejected(source: &str) -> Vec<&str> {
        in_rust(source)
            .into_iter()
            .map(|(_, term, _)| term)
            .collect()
    }

    #[test]
    fn retired_terms_are_found_in_identifiers_and_comments() {
        assert_eq!(rejected("const STOP_PATIENCE: u8 = 1;"), ["STOP_PATIENCE"]);
        assert_eq!(
            rejected("struct MemberDoors; enum Refusal {}"),
            ["MemberDoors", "Refusal"]
        );
        assert_eq!(
            rejected("fn f(patience: u8) { let luck: u8 = 0; }"),
            ["patience", "luck"]
        );
        assert_eq!(rejected("/// Turns strangers away."), ["strangers"]);
    }

    #[test]
    fn released_members_and_other_words_are_accepted() {
        for source in [
            "let settings = Settings { patience: plan.luck };",
            "impl Service for Links { type Refusal = LinksError; }",
            "let (label, outdoor, arrival) = (\"door\", kind, origin);",
            "/// Sets `patience`, and hands over.",
        ] {
            assert_eq!(rejected(source), [""; 0], "{source}");
        }
    }
}
