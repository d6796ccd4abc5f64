//! Rejects retired terms in identifiers, file names, messages, comments, manifests and Markdown.

mod retired;

use super::{
    Finding, files, read,
    tokens::{Token, literals, tokens},
};
use crate::XtaskError;
use retired::{EVERYWHERE, IN_FILE_NAMES, IN_MESSAGES, IN_NAMES, PHRASES, Terms};
use std::path::Path;

/// Programs that were written against other interfaces, generated code, and this check.
const EXEMPT: [&str; 4] = [
    "engine/services/crawl/proto",
    "fixtures/etcd-client",
    "scenarios/released",
    "xtask/src/lint/terms",
];

/// The names that cannot change, one on each line.
const FIXED_NAMES: &str = include_str!("fixed_names.txt");

/// Checks the workspace at `root`.
pub fn check(root: &Path) -> Result<Vec<Finding>, XtaskError> {
    let mut findings = Vec::new();
    for file in files(root, Path::new(""), &[".rs", ".md", "Cargo.toml"])? {
        let is_compat = file
            .iter()
            .any(|name| name == "compat" || name == "compat.rs");
        if is_compat || EXEMPT.iter().any(|path| file.starts_with(path)) {
            continue;
        }
        let text = read(root, &file)?;
        let found = match file.extension().and_then(|extension| extension.to_str()) {
            Some("rs") => [in_path(&file), in_rust(&text), in_messages(&text)].concat(),
            Some("toml") => in_manifest(&text),
            _ => in_prose((1..).zip(text.lines()), &[EVERYWHERE]),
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

fn in_path(file: &Path) -> Vec<Use<'_>> {
    let retired = [EVERYWHERE, IN_MESSAGES, IN_NAMES, IN_FILE_NAMES];
    file.iter()
        .filter_map(|component| component.to_str())
        .filter_map(|name| Some((1, name, in_name(name.trim_end_matches(".rs"), &retired)?)))
        .collect()
}

fn in_rust(source: &str) -> Vec<Use<'_>> {
    let tokens = tokens(source);
    let mut found = Vec::new();
    let mut brackets = Vec::new();
    for (index, token) in tokens.iter().enumerate() {
        match token.text {
            "(" | "[" | "{" => brackets.push(token.text),
            ")" | "]" | "}" => drop(brackets.pop()),
            name => {
                if let Some(standard) = in_name(name, &[EVERYWHERE, IN_MESSAGES, IN_NAMES])
                    && !is_fixed(&tokens, index, brackets.last() == Some(&"{"))
                {
                    found.push((token.line, name, standard));
                }
            }
        }
    }

    let lines = (1..).zip(source.lines().map(str::trim_start));
    let comments = lines.filter(|(_, line)| line.starts_with("//"));
    found.extend(in_prose(comments, &[EVERYWHERE]));
    found
}

/// Returns the standard term for the first retired word of an identifier.
fn in_name(name: &str, retired: &[Terms]) -> Option<&'static str> {
    let words = Vec::from_iter(words(name).filter(|word| *word != "_"));
    words.iter().enumerate().find_map(|(index, word)| {
        let standard = replacement(word, retired)?;
        let neighbours = &words[index.saturating_sub(1)..words.len().min(index + 2)];
        let is_phrase = |pair: &[&str]| PHRASES.contains(&pair.join("_").to_lowercase().as_str());
        (!neighbours.windows(2).any(is_phrase)).then_some(standard)
    })
}

/// Returns whether a token refers to a fixed name. A variable or a new type that only shares that name does not.
fn is_fixed(tokens: &[Token<'_>], index: usize, is_in_braces: bool) -> bool {
    let text = |index: usize| tokens.get(index).map_or("", |token| token.text);
    let name = text(index);
    let before = text(index.wrapping_sub(1));
    let is_listed = |entry: &str| FIXED_NAMES.lines().any(|line| line == entry);
    if ["struct", "enum", "trait", "fn"].contains(&before) {
        return is_listed(&format!("{before} {name}"));
    }
    let is_labelled =
        is_in_braces && text(index + 1) == ":" && !["let", "mut", "|"].contains(&before);
    let is_log_field = text(index + 1) == "=" && ["(", ","].contains(&before);
    let is_member = is_labelled || is_log_field || [".", "::"].contains(&before);
    is_listed(name) && (is_member || name.starts_with(char::is_uppercase))
}

/// Checks the string literals that are sentences. The others are keys, labels, configuration and test data.
fn in_messages(source: &str) -> Vec<Use<'_>> {
    let messages = literals(source).into_iter().filter(|literal| {
        let text = literal.text;
        text.starts_with('"') && text.split_whitespace().nth(2).is_some() && !text.contains(" = ")
    });
    let lines = messages.flat_map(|message| (message.line..).zip(message.text.lines()));
    // Only whole words count, so that placeholders, flags and configuration keys do not.
    let words = lines.flat_map(|(number, line)| {
        line.split_whitespace()
            .map(move |word| (number, word.trim_matches(['"', ',', '.', ':', ';'])))
    });
    words
        .filter_map(|(number, word)| {
            Some((number, word, replacement(word, &[EVERYWHERE, IN_MESSAGES])?))
        })
        .collect()
}

fn in_manifest(text: &str) -> Vec<Use<'_>> {
    let is_prose = |line: &str| {
        ["#", "description", "needed_for"]
            .iter()
            .any(|start| line.starts_with(start))
    };
    let lines = (1..).zip(text.lines()).filter(|(_, line)| is_prose(line));
    in_prose(lines, &[EVERYWHERE, IN_MESSAGES])
}

/// Checks lines of text outside code spans and code blocks, which may quote released names.
fn in_prose<'a>(lines: impl Iterator<Item = (usize, &'a str)>, retired: &[Terms]) -> Vec<Use<'a>> {
    let mut found = Vec::new();
    let mut is_code = false;
    for (number, line) in lines {
        is_code ^= line.contains("```");
        let prose = line.split('`').step_by(2).filter(|_| !is_code);
        for word in prose
            .flat_map(|text| text.split(|letter: char| !letter.is_alphanumeric() && letter != '_'))
        {
            found.extend(replacement(word, retired).map(|standard| (number, word, standard)));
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
fn replacement(word: &str, retired: &[Terms]) -> Option<&'static str> {
    let singular = word.strip_suffix(['s', 'S']).unwrap_or(word);
    let matches =
        |term: &str| word.eq_ignore_ascii_case(term) || singular.eq_ignore_ascii_case(term);
    retired
        .iter()
        .copied()
        .flatten()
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
            "let at_most = row.place + ErrorKind::ConnectionRefused;",
        ] {
            assert_eq!(rejected(source), [""; 0], "{source}");
        }
    }

    #[test]
    fn a_fixed_name_is_rejected_for_a_variable_or_a_new_type() {
        assert_eq!(rejected("let place = row.place;"), ["place"]);
        assert_eq!(rejected("struct Held(State::Held);"), ["Held"]);
        assert_eq!(rejected("fn most(at_most: u8) {}"), ["most"]);
    }

    #[test]
    fn retired_terms_are_found_in_paths_messages_and_manifests() {
        assert_eq!(in_path(Path::new("src/people/life.rs")).len(), 2);
        assert_eq!(in_path(Path::new("src/workload/lifecycle.rs")), []);

        let source = "f(\"folder\", \"set `folder` to a path\",\n\"the file is damaged\")";
        assert_eq!(in_messages(source), [(2, "damaged", "corrupt")]);

        let manifest = "# A rival in the benchmark.\nrivals = []";
        assert_eq!(in_manifest(manifest), [(1, "rival", "baseline")]);
    }
}
