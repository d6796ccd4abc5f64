//! Error messages for configuration files, with the location of the error.

use holdfast_api::ConfigError;
use std::path::Path;

/// Adds the file, line and key to a TOML parser error, and suggests the key that was probably intended.
pub fn explain(text: &str, file: &Path, error: &toml::de::Error) -> ConfigError {
    let start = error.span().map(|span| span.start.min(text.len()));
    let before = start.and_then(|start| text.get(..start));
    let line = before.map(|before| before.matches('\n').count() + 1);
    let section = before.and_then(|before| {
        before
            .lines()
            .rev()
            .map(str::trim)
            // The text ends at the error, which may be in the middle of a section header.
            .find(|line| line.starts_with('[') && line.contains(']'))
            .map(str::to_owned)
    });
    let in_section = section.map_or(String::new(), |section| format!(" in {section}"));
    let quoted: Vec<&str> = error.message().split('`').skip(1).step_by(2).collect();
    let message = match quoted.split_first() {
        Some((key, known)) if error.message().starts_with("unknown field") => {
            let suggestion = nearest(key, known)
                .map_or(String::new(), |near| format!("; did you mean `{near}`?"));
            format!(
                "unknown key `{key}`{in_section}{suggestion} (valid keys: {})",
                known.join(", ")
            )
        }
        _ => {
            let key = line
                .and_then(|line| text.lines().nth(line - 1))
                .and_then(|line| line.split_once('='))
                .map(|(key, _)| format!("`{}`{in_section}: ", key.trim()));
            let written = line.and_then(|line| text.lines().nth(line - 1));
            let reason = written
                .and_then(common_mistake)
                .unwrap_or(error.message().trim());
            format!("{}{reason}", key.unwrap_or_default())
        }
    };
    ConfigError {
        file: Some(file.to_owned()),
        line,
        message: without_secrets(&message),
    }
}

/// Describes a common mistake in an unparsable line, for which the TOML parser would only report what it expected.
fn common_mistake(line: &str) -> Option<&'static str> {
    let line = line.trim();
    if line.parse::<toml::Table>().is_ok() {
        return None;
    }
    let value = line.split_once('=').map(|(_, value)| value.trim());
    let hint = if line.contains(['“', '”', '„', '‘', '’', '«', '»']) {
        "the line has curly quotes, as inserted by word processors and chat programs. Use straight quotes: \""
    } else if line.contains('\u{a0}') {
        "the line has a no-break space, as found in text copied from web pages. Use an ordinary space"
    } else if line.starts_with('[') && line.trim_matches(['[', ']', ' ']).is_empty() {
        "a section needs a name between its brackets, such as [node]"
    } else if line.starts_with("//") || line.starts_with(';') {
        "a comment begins with #"
    } else if value.is_some_and(|value| value.starts_with('"') && value.contains('\\')) {
        "a backslash in double quotes begins an escape sequence. Put the string in single quotes"
    } else if value == Some("") {
        "the value is missing"
    } else if value.is_some_and(|value| !value.contains(['"', '\'', '[', '{'])) {
        "strings, paths, addresses, sizes and durations need quotes, such as \"10s\"; true and false must be lower case"
    } else if value.is_none() && line.contains(':') && !line.contains(['"', '[']) {
        "the file must be TOML, not YAML: write [section] on its own line, and key = \"value\" below it"
    } else {
        return None;
    };
    Some(hint)
}

/// Redacts the secrets of any API keys in the text, keeping their IDs.
fn without_secrets(text: &str) -> String {
    let mut parts = text.split("hf_");
    let mut clean = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let is_of_key = |byte: &u8| byte.is_ascii_alphanumeric() || *byte == b'_';
        let length = part.bytes().take_while(|byte| is_of_key(byte)).count();
        let id = &part[..length.min(12)];
        let rest = &part[length..];
        clean += &format!("hf_{id}{}{rest}", if length > 12 { "_..." } else { "" });
    }
    clean
}

/// Returns the known word closest to `word`, if it is a likely typo.
fn nearest<'a>(word: &str, known: &[&'a str]) -> Option<&'a str> {
    known
        .iter()
        .map(|candidate| (strsim::damerau_levenshtein(word, candidate), *candidate))
        .filter(|(distance, candidate)| *distance <= candidate.len().max(3) / 3)
        .min()
        .map(|(_, candidate)| candidate)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::NodeSection;
    use std::collections::BTreeMap;

    #[test]
    fn common_toml_mistakes_get_specific_error_messages() {
        for (text, expected) in [
            ("[]\nid = 1", "a.toml:1: a section needs a name"),
            (
                "[node]\ndata = “x”",
                "a.toml:2: `data` in [node]: the line has curly quotes",
            ),
            ("[node]\ndata = ~/x", "need quotes"),
            ("[node]\nlame_duck = 1s", "need quotes"),
            ("[node]\nid\u{a0}= 1", "no-break space"),
            ("[node]\n// the number", "begins with #"),
            ("[node]\ndata = \"C:\\data\"", "single quotes"),
            ("[node]\nid =", "is missing"),
            ("node:\n  id: 1", "not YAML"),
            ("[node]\ndata = \"“x”\"\nid = \"1\"", "expected u64"),
        ] {
            let error = toml::from_str::<BTreeMap<String, NodeSection>>(text).expect_err(text);
            let message = explain(text, Path::new("a.toml"), &error).to_string();
            assert!(message.contains(expected), "{message}");
        }
    }

    #[test]
    fn secrets_are_redacted() {
        let text = r#"invalid type: string "hf_0123456789ab_secret1", expected a table; see hf_"#;
        let clean = r#"invalid type: string "hf_0123456789ab_...", expected a table; see hf_"#;
        assert_eq!(without_secrets(text), clean);
    }
}
